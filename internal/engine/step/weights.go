package step

import (
	"errors"

	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// A run whose job has weights is like a fork: it has a starting state of its own, by whose digest it is known, and which
// lies in its directory of checkpoints. So it goes on without the file, and nodes without the file get the state from others.

// ErrNoWeights is the error of training a task that lacks its starting state.
var ErrNoWeights = errors.New("the job starts from weights, which the task does not have yet (want that of LoadWeights)")

// LacksWeights reports whether the task has to get its starting state from the file that the job names, or from another node.
func (t *Task) LacksWeights() bool { return t.Job.Weights != nil && t.from == nil }

// LoadWeights returns the task of the run that starts from the weights in a file, read by the rules of the job. Layers that take
// nothing have their initial values. [Task.Notes] says what was taken.
func (t *Task) LoadWeights(path string) (*Task, error) {
	params, notes, err := t.ReadWeights(path)
	if err != nil {
		return nil, err
	}
	start := Snapshot(t, t.start)
	start.Model = tensors.Of(t.Model, "", params)
	loaded, err := t.WithStart(start)
	if err != nil {
		return nil, err
	}
	loaded.start.slots = NewState(loaded).slots // zeros that were never written take no memory
	loaded.from = loaded.ForkStart()            // which shares the vectors of the start, unlike the one above
	loaded.startNotes = notes
	return loaded, nil
}
