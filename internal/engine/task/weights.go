package task

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/interop/weights/fit"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// PlanWeights opens a weights file and matches its tensors to the model's layers, as the job's weights section specifies. If the weights
// don't fit the model, it returns the file and the plan along with the error. The caller closes the file unless it is nil.
func (t *Task) PlanWeights(path string) (*weights.File, *fit.Plan, error) {
	if t.Job.Pretrained != nil {
		return nil, nil, t.Job.Blame("pretrained", errors.New("the job loads its published model, and no other weights (dlnode job show reports what it loads)"))
	}
	if err := t.CheckIsModel(); err != nil {
		return nil, nil, err
	}
	f, err := weights.Open(path)
	if err != nil {
		return nil, nil, err
	}
	w := t.weightRules()
	o := fit.Options{Layers: w.Layers, SkipMismatch: w.SkipMismatch, StatePrefix: slotPrefix}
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

// weightRules returns the job's weights section, or the defaults.
func (t *Task) weightRules() *job.Weights { return cmp.Or(t.Job.Weights, &job.Weights{}) }

// ReadWeights loads the tensors of the whole model from a weights file, as the job's weights section specifies. Layers without weights
// in the file are randomly initialized. The notes report what was loaded.
func (t *Task) ReadWeights(path string) (all []checkpoint.Tensor, notes []dataset.Note, err error) {
	if t.Job.Pretrained != nil {
		all, notes, err = t.readPretrained(path)
		return all, notes, t.Job.Blame("pretrained", err)
	}
	if err := t.CheckWeightsDigest(path); err != nil {
		return nil, nil, err
	}
	f, plan, err := t.PlanWeights(path)
	if err != nil {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
		return nil, nil, t.Job.Blame("weights.from", err)
	}
	params := pages.Float32s(t.Model.NumParams())
	filled := plan.Filled()
	drawParams(t.Model.InitParts(t.Job.Seed, params, func(x nn.Tensor) bool { return filled[x.Name] }))
	if err := errors.Join(plan.Load(f, params), f.Close()); err != nil {
		return nil, nil, t.Job.Blame("weights.from", fmt.Errorf("%s: %w", path, err))
	}
	for _, line := range plan.Lines() {
		notes = append(notes, dataset.Note{Text: "weights: " + line})
	}
	return tensors.Of(t.Model, "", params), notes, nil
}

// CheckWeightsDigest returns an error if the job's weights section has another SHA-256 than a file.
func (t *Task) CheckWeightsDigest(path string) error {
	return t.Job.Blame("weights.sha256", checkDigest(path, t.weightRules().SHA256))
}

// checkDigest returns an error unless want is empty or the SHA-256 of the weights.
func checkDigest(path, want string) error {
	if want == "" {
		return nil
	}
	got, err := digestOf(path)
	if err == nil && !strings.EqualFold(got.String(), want) {
		return fmt.Errorf("checksum mismatch: %s has SHA-256 %s; it is corrupt or a different file", path, got)
	}
	return err
}

// digestOf returns the SHA-256 of a file. For the trained tensors of a checkpoint, it is that of the whole model, as the run prints it.
func digestOf(path string) (checkpoint.Hash, error) {
	if filepath.Base(path) == "trained.safetensors" {
		if found, err := locate.Find(filepath.Dir(path)); err == nil && found.Single {
			return found.Entries[0].Manifest.ModelDigest(), found.Store.Verify(found.Entries[0].Path)
		}
	}
	f, err := files.OpenRegular(path)
	if err != nil {
		return checkpoint.Hash{}, err
	}
	defer f.Close() // read-only
	h := sha256.New()
	_, err = io.Copy(h, f)
	return checkpoint.Hash(h.Sum(nil)), err
}
