package task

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

// ReadWeights returns the parameters of the whole model from a weights file, read by the rules of the job, and notes on what was
// loaded. Layers without weights in the file are initialized randomly.
func (t *Task) ReadWeights(path string) (params []float32, notes []dataset.Note, err error) {
	if err := checkDigest(path, t.weightRules().SHA256); err != nil {
		return nil, nil, t.Job.Blame("weights.sha256", err)
	}
	f, plan, err := t.PlanWeights(path)
	if err != nil {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
		return nil, nil, t.Job.Blame("weights.from", err)
	}
	params = pages.Float32s(t.Model.NumParams())
	filled := plan.Filled()
	drawParams(t.Model.InitParts(t.Job.Seed, params, func(x nn.Tensor) bool { return filled[x.Name] }))
	if err := errors.Join(plan.Load(f, params), f.Close()); err != nil {
		return nil, nil, t.Job.Blame("weights.from", fmt.Errorf("%s: %w", path, err))
	}
	for _, line := range plan.Lines() {
		notes = append(notes, dataset.Note{Text: "weights: " + line})
	}
	return params, notes, nil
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
