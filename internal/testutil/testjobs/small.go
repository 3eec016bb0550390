package testjobs

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// Small returns a job with its data: a two-layer network with dropout, on 200 samples.
// The caller sets the batch and the number of epochs.
func Small() (j *job.Job, train, test dataset.Dataset, err error) {
	spec := &dataset.Synthetic{Samples: 200, TestSamples: 20, Features: 6, Classes: 3, Seed: 5}
	if train, test, err = spec.Generate(); err != nil {
		return nil, nil, nil, err
	}
	j = job.Default()
	j.Numerics = numerics.V2 // the version of the recorded final states
	j.Seed, j.Loss, j.Metrics, j.Data = 7, "sparse_categorical_crossentropy", []string{"accuracy"}, spec
	j.Model = []job.Section{nn.NewDense(16, "relu"), nn.NewDropout(0.2), nn.NewDense(3, "softmax")}
	j.Optimizer, _ = optim.NewSpec("adam")
	return j, train, test, nil
}

// Stopping returns Small with validation, and early stopping that restores the best weights.
func Stopping() (j *job.Job, train, test dataset.Dataset, err error) {
	j, train, test, err = Small()
	if err != nil {
		return nil, nil, nil, err
	}
	j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 8}, 14
	j.Validation = &job.Validation{Split: 0.2}
	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Patience: 4, Mode: "auto", RestoreBest: true}
	return j, train, test, nil
}
