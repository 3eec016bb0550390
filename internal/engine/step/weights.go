package step

import (
	"errors"

	"github.com/dlnode/dlnode/internal/engine/task"
)

// A run with pretrained weights is like a fork: its initial state is part of the run fingerprint and is stored with its checkpoints. So
// the run resumes without the weights file, and nodes without the file receive the state from their peers.

// ErrNoWeights is returned when training a task whose pretrained weights have not been loaded.
var ErrNoWeights = errors.New("the job starts from pretrained weights, which have not been loaded (train the task that LoadWeights returns)")

// LacksWeights reports whether the task still needs its initial state, from the job's weights file or from another node.
func (t *Task) LacksWeights() bool { return t.Job.Weights != nil && t.from == nil }

// LoadWeights returns a task that starts from the weights in a file, loaded as the job's weights section specifies. Layers without
// weights in the file are randomly initialized. [Task.Notes] reports what was loaded.
func (t *Task) LoadWeights(path string) (*Task, error) {
	all, notes, err := t.ReadWeights(path)
	if err != nil {
		return nil, err
	}
	start := Snapshot(t, t.initial())
	start.Model = all
	loaded, err := newTask(t.Job, t.AllData, t.Test, start, (*task.Task).TakeTensors)
	if err != nil {
		return nil, err
	}
	loaded.startNotes = notes
	return loaded, nil
}
