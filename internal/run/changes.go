package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// Changes describes how a job, its data and its base differ from those of a run, and which ways to continue have been found to work.
type Changes struct {
	Base    []string
	Fields  []string // of the job
	Classes []string
	Records []string // empty if nothing has changed, or if the run doesn't record enough to tell

	Samples int // in the data as it is now; 0 unless the job restarts

	Restarts bool // the job can be trained in another directory
	Misfits  bool // it can't, because its model doesn't fit the data
	Forks    bool // it can start from the weights of the run, and its changes then take effect
}

// NewestRun returns the run in a checkpoint directory that got furthest, or its current night, and its store.
// The run is nil if none can be read.
func NewestRun(dir string) (*checkpoint.Run, *checkpoint.Store) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return nil, nil
	}
	runs, err := store.Trajectories()
	if err != nil || len(runs) == 0 {
		return nil, nil
	}
	store.Decoder.Narrow = true
	if current := nights.Current(store, runs); current != nil {
		return current, store
	}
	return new(slices.MaxFunc(runs, func(a, b checkpoint.Run) int { return cmp.Compare(a.Newest.Transition, b.Newest.Transition) })), store
}

// Changes compares a job that could not be started with the run in its checkpoint directory, if there is one. It tests
// each way to continue the run by building the task, so an error only rules out that way. elsewhere is the canonical
// job of the run if its checkpoints are on other machines, and otherwise nil.
func (l Loader) Changes(ctx context.Context, j *job.Job, dir string, elsewhere []byte) (c Changes) {
	l.Notify = nil
	now, err := l.TaskWithoutWeights(ctx, new(*j), nil)
	defer closeData(now)
	c.Restarts = err == nil
	_, conflicts := errors.AsType[task.ConflictError](err)
	var data *dataset.Preprocessing
	if c.Restarts {
		data, c.Samples = preprocessingOf(now.Train), now.AllData.Len()
	} else if train, test, err := l.OpenData(ctx, new(*j)); err == nil {
		data, c.Misfits = preprocessingOf(train), !conflicts
		_ = dataset.Close(train, test) // they were only read
	}
	run, store := NewestRun(dir)
	if elsewhere != nil {
		run = &checkpoint.Run{Job: elsewhere}
	} else if run == nil {
		return c
	}
	c.Base, c.Fields = l.baseChanges(ctx, j, run.Job), l.fieldChanges(ctx, *j, run.Job)
	if c.Restarts {
		if c.Records, err = ledger.Changes(ctx, dir, now); err != nil {
			c.Records = []string{"data: its records can't be compared: " + err.Error()}
		}
	}
	if elsewhere != nil {
		return c
	}
	last, err := store.Load(run.Newest.Path)
	if err != nil {
		return c
	}
	var added []string
	if before, _ := dataset.DecodePreprocessing(last.Data); before != nil && data != nil { // otherwise the classes are unknown
		before = withDataLabels(before)
		if added = classesOnlyIn(data, before); added != nil {
			c.Classes = append(c.Classes, "data: new classes: "+diag.List(added))
		}
		if gone := classesOnlyIn(before, data); gone != nil {
			c.Classes = append(c.Classes, "data: classes that no longer occur: "+diag.List(gone))
		}
	}
	if c.Base == nil && added == nil {
		fork, _, err := l.begin(ctx, new(*j), Origin{From: last, Fork: dir})
		c.Forks = err == nil && !ignoresFields(fork, last)
		closeData(fork)
	}
	return c
}

// ignoresFields reports whether some data fields of a fork have no effect, because it keeps the preprocessing of a checkpoint.
func ignoresFields(fork *step.Task, from *checkpoint.Snapshot) bool {
	s, _ := sourceOf(fork.Job, from) // building the fork would have failed
	own := preprocessingOf(fork.Train)
	return s != nil && s.keepsInputs(own) && len(s.overridden(fork.Job, own)) > 0
}

func (l Loader) baseChanges(ctx context.Context, j *job.Job, run []byte) []string {
	if j.Pretrained == nil {
		return nil
	}
	switch match, name := locate.MatchBase(ctx, j.Pretrained.From, run, l.Env); match {
	case locate.Replaced:
		return []string{fmt.Sprintf("base: %s is no longer the model that the run started from", j.Pretrained.From)}
	case locate.Other:
		return []string{fmt.Sprintf("base: %s now, %s before", j.Pretrained.From, cmp.Or(name, "none"))}
	}
	return nil
}

// expandedFields matches the lines of job.Diff for the fields that a job gets from its base.
var expandedFields = regexp.MustCompile(`^(model|weights|pretrained(:|\.origin))`)

// fieldChanges lists the fields that the user has changed, except for those that only extend the run.
func (l Loader) fieldChanges(ctx context.Context, j job.Job, run []byte) (lines []string) {
	j.Resume(job.NumericsOf(run))
	j.Maths = locate.ExpandedAs(ctx, j.Maths, run, l.Env).EndingAs(run)
	for _, line := range job.Diff(j.Canonical(), run) {
		if j.Pretrained == nil || !expandedFields.MatchString(line) {
			lines = append(lines, inTime.Replace(line+"\n"))
		}
	}
	return lines
}

// inTime rewords a line of job.Diff, and removes the newline that marks its end.
var inTime = strings.NewReplacer(" only here\n", " is new", " only there\n", " was removed", " here, ", " now, ", " there\n", " before")

// classesOnlyIn lists the classes and labels that a has and b lacks.
func classesOnlyIn(a, b *dataset.Preprocessing) (only []string) {
	known := map[[2]string]bool{}
	for _, t := range targetsOf(b) {
		for _, class := range t.Names {
			known[[2]string{t.Name, class}] = true
		}
	}
	for _, t := range targetsOf(a) {
		for _, class := range t.Names {
			if !known[[2]string{t.Name, class}] {
				only = append(only, strings.TrimPrefix(t.Name+"="+class, "="))
			}
		}
	}
	return only
}
