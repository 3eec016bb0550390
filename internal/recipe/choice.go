package recipe

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/pairs"
)

// A choice is a task that the user can ask for by name, since some data allows several.
type choice struct {
	needs     string // the model and the data, for a message
	planners  []planner
	needsBase bool // the task can't be learned from scratch
}

// choices holds the values of --task.
var choices = map[string]choice{
	pairs.Retrieval:  {"a text encoder, and a table of queries and their documents", []planner{retrieval{}}, true},
	pairs.Similarity: {"a text encoder, and a table with two text columns and a score", []planner{similarity{}}, true},
	"entities":       {"a text encoder, and words with tags or texts with spans", []planner{entities{}}, true},
	crossEncoderTask: {"a text encoder, and a table with two text columns and a score or a class", []planner{reranker{}}, true},
	guess.Classification: {
		needs:    "samples with classes; a published model must read one image or text in each",
		planners: []planner{labels{}, classes{}},
	},
	guess.Regression: {
		needs:    "a table or arrays with a numeric target; a published model must read one image or text in each row",
		planners: []planner{regression{}},
	},
}

// NeedsBase reports whether one of the Tasks can be learned only by a published model.
func NeedsBase(task string) bool { return choices[task].needsBase }

// CheckTask returns an error unless a model can learn a task from some data, starting from scratch. task may be "".
func CheckTask(task string, d Data) error {
	if task == "" {
		return nil
	}
	targets := []Data{d}
	if len(d.Info.Labels) > 0 {
		targets = nil
	}
	for _, l := range d.Info.Labels {
		targets = append(targets, Data{Info: dataset.Info{Target: l.Len, Classes: l.Classes}})
	}
	for _, target := range targets {
		suits := func(p planner) bool { return p.suits(target, nil) }
		if isLanguage(d.Spec) || !slices.ContainsFunc(choices[task].planners, suits) {
			return unsuited(task)
		}
	}
	return nil
}

func unsuited(task string) error {
	return fmt.Errorf("the data does not suit --task %s, which needs %s", task, Needs(task))
}

// Tasks returns the names that Base.Task can have.
func Tasks() []string { return slices.Sorted(maps.Keys(choices)) }

// Needs describes the model and the data of one of the Tasks.
func Needs(task string) string { return choices[task].needs }

// candidates returns the tasks that the model may get. b may be nil.
func (b *Base) candidates() []planner {
	if b == nil || b.Task == "" {
		return planners
	}
	return choices[b.Task].planners
}
