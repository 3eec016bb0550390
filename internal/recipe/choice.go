package recipe

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/pairs"
)

// A choice is a task that the user can ask for by name, since some data allows several.
type choice struct {
	needs    string // the model and the data, for a message
	planners []planner
}

// choices holds the values of --task.
var choices = map[string]choice{
	pairs.Retrieval:  {"a text encoder, and a table of queries and their documents", []planner{retrieval{}}},
	pairs.Similarity: {"a text encoder, and a table with two text columns and a score", []planner{similarity{}}},
	"classification": {"an image model or a text encoder, and one image or text with its classes in each sample", []planner{labels{}, classes{}}},
	"entities":       {"a text encoder, and words with tags or texts with spans", []planner{entities{}}},
	crossEncoderTask: {"a text encoder, and a table with two text columns and a score or a class", []planner{reranker{}}},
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
