package step

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/exchange/weights"
	"github.com/dlnode/dlnode/exchange/weights/fit"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// A run whose job has weights is like a fork: it has a starting state of its own, by whose digest it is known, and which
// lies in its directory of checkpoints. So it goes on without the file, and nodes without the file get the state from others.

// ErrNoWeights is the error of training a task that lacks its starting state.
var ErrNoWeights = errors.New("the job starts from weights, which the task does not have yet (want that of LoadWeights)")

// LacksWeights reports whether the task has to get its starting state from the file that the job names, or from another node.
func (t *Task) LacksWeights() bool { return t.Job.Weights != nil && t.from == nil }

// PlanWeights opens a file with weights and finds out which layers take which tensors, by the rules of the job. The
// caller closes the file, if there is one: that and the plan are returned also with the error that the weights don't fit.
func (t *Task) PlanWeights(path string) (*weights.File, *fit.Plan, error) {
	f, err := weights.Open(path)
	if err != nil {
		return nil, nil, err
	}
	w := t.weightRules()
	o := fit.Options{Layers: w.Layers, SkipMismatch: w.SkipMismatch}
	for _, r := range w.Rename {
		o.Rename = append(o.Rename, fit.Rule(r))
	}
	for _, p := range t.Train.Info().Inputs {
		o.Inputs = append(o.Inputs, nn.Input{Name: p.Name, Shape: p.Shape})
	}
	plan, err := fit.New(t.Model, t.Train.Info().Input, f, o)
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return f, plan, err
}

// weightRules returns the job's section weights, and the default if it has none.
func (t *Task) weightRules() job.Weights {
	if t.Job.Weights == nil {
		return job.Weights{}
	}
	return *t.Job.Weights
}

// LoadWeights returns the task of the run that starts from the weights in a file, read by the rules of the job. Layers that take
// nothing have their initial values. [Task.Notes] says what was taken.
func (t *Task) LoadWeights(path string) (*Task, error) {
	if err := checkDigest(path, t.weightRules().SHA256); err != nil {
		return nil, t.Job.Blame("weights.sha256", err)
	}
	f, plan, err := t.PlanWeights(path)
	if err != nil {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
		return nil, t.Job.Blame("weights.from", err)
	}
	params := pages.Float32s(t.Model.NumParams())
	filled := plan.Filled()
	drawParams(t.Model.InitParts(t.Job.Seed, params, func(x nn.Tensor) bool { return filled[x.Name] }))
	if err := errors.Join(plan.Load(f, params), f.Close()); err != nil {
		return nil, t.Job.Blame("weights.from", fmt.Errorf("%s: %w", path, err))
	}
	start := Snapshot(t, t.start)
	start.Model = tensors(t.Model, "", params)
	loaded, err := t.WithStart(start)
	if err != nil {
		return nil, err
	}
	loaded.start.slots = NewState(loaded).slots // zeros that were never written take no memory
	loaded.from = loaded.ForkStart()            // which shares the vectors of the start, unlike the one above
	for _, line := range plan.Lines() {
		loaded.startNotes = append(loaded.startNotes, dataset.Note{Text: "weights: " + line})
	}
	return loaded, nil
}

// checkDigest compares the SHA-256 of a file with the one that it should have, if that is given.
func checkDigest(path, want string) error {
	if want == "" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return err
	}
	if got := fmt.Sprintf("%x", h.Sum(nil)); !strings.EqualFold(got, want) {
		return fmt.Errorf("%s has the SHA-256 %s: it is another file, or damaged", path, got)
	}
	return nil
}
