package train

import (
	"cmp"
	"context"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Fit trains a task in this process, without network or files, on the given number of threads (0 means one for each physical core). If epoch is not
// nil, it is called after each epoch. The model is the same as with [Run], which also writes checkpoints and resumes from them.
func Fit(ctx context.Context, t *Task, threads int, epoch func(Epoch)) (*Fitted, error) {
	if err := cmp.Or(t.check(), field.AtLeast("threads", threads, 0)); err != nil {
		return nil, err
	}
	return publicFitted(step.Fit(ctx, t.engine(), threads, epoch))
}

// FitStates is like [Fit], but the callback also receives the parameters and the gradient.
func FitStates(ctx context.Context, t *Task, threads int, epoch func(EpochState)) (*Fitted, error) {
	if epoch == nil {
		return Fit(ctx, t, threads, nil)
	}
	if err := cmp.Or(t.check(), field.AtLeast("threads", threads, 0)); err != nil {
		return nil, err
	}
	return publicFitted(step.FitStates(ctx, t.engine(), threads, func(e step.EpochState) { epoch(publicEpoch(e, t)) }))
}

// Fitted is the result of [Fit].
type Fitted struct {
	Params  []float32 // all parameters, at the offsets of nn.Model.Tensors
	History []Epoch   // the results of each epoch
	Steps   uint64    // number of completed optimizer steps
	Model   [32]byte  // SHA-256 of model.safetensors in the final checkpoint
	State   [32]byte  // SHA-256 of the whole training state

	snapshot *checkpoint.Snapshot
}

// Snapshot returns the final training state, for [checkpoint.Store.Save] or infer.FromSnapshot. It must not be modified.
func (f *Fitted) Snapshot() *checkpoint.Snapshot { return f.snapshot.Widened() }

func publicFitted(f *step.Fitted, err error) (*Fitted, error) {
	if err != nil {
		return nil, publicError(err)
	}
	return &Fitted{f.Params, f.History, f.Steps, f.Model, f.State, f.Snapshot()}, nil
}
