package run

import (
	"context"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/rundir"
)

// Saved describes the model that a node saves. It refers to the weights, but not to the rest of the training's memory, which an
// evaluation needs.
type Saved struct {
	Dir         rundir.Dir
	Checkpoints string
	Fingerprint [32]byte
	HeldOut     string // the split on which to score the model; "" if there is none
	Chats       bool   // the model is scored by the answers that it generates

	Base  *checkpoint.Snapshot // the initial weights, if they are trained ones
	final *checkpoint.Snapshot // nil before Keep
}

// SavedBy describes the model of a task.
func SavedBy(t *step.Task, dir rundir.Dir, checkpoints string) *Saved {
	s := &Saved{Dir: dir, Checkpoints: checkpoints, Fingerprint: t.Trajectory, HeldOut: t.ScoredSplit()}
	if outputs := t.Outputs(); outputs != nil {
		s.Chats = outputs[0].Kind == recipe.Chat
	}
	if t.StartsTrained() {
		s.Base = weightsOf(t.ForkStart())
	}
	return s
}

// weightsOf returns a snapshot without the optimizer state.
func weightsOf(snap *checkpoint.Snapshot) *checkpoint.Snapshot {
	weights := *snap
	weights.State = nil
	return &weights
}

// Keep keeps the weights of the final checkpoint in memory. Reading and verifying a large base again would take longer than scoring it.
func (s *Saved) Keep(final *checkpoint.Snapshot) { s.final = weightsOf(final) }

// InitialState returns the path of the checkpoint from before the first step, which only a run with a Base has.
func (s *Saved) InitialState() string { return s.path(0) }

func (s *Saved) path(version uint64) string {
	return filepath.Join(s.Checkpoints, checkpoint.Name(s.Fingerprint, version))
}

// OpenSaved returns the final model of a run, and its base if it has a base. It reads weights only if other machines
// have trained the model.
func (l Loader) OpenSaved(ctx context.Context, s *Saved) (model, base *Run, err error) {
	dir := filepath.Dir(s.InitialState())
	switch {
	case s.final != nil:
		model = &Run{Name: dir, Path: s.path(s.final.Transition), Snapshot: s.final}
		model.Checkpoints, err = l.find(dir)
	case s.Base != nil:
		l.BaseIndex = s.Base.BaseIndex
		model, err = l.OpenToEvaluate(ctx, dir, s.Base.Model)
	default:
		model, err = l.OpenToEvaluate(ctx, dir, nil)
	}
	if err != nil || s.Base == nil {
		return model, nil, err
	}
	return model, &Run{s.InitialState(), s.InitialState(), s.Base, model.Checkpoints}, nil
}
