package main

import (
	"context"
	"runtime/debug"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// withoutLedger is the warning for a run that has no ledger.
const withoutLedger = "warning: %s does not list the records that it was trained on; if some are among these, its scores are too optimistic"

// A rival is the model with which another one is compared.
type rival struct {
	name    string
	run     *predict.Run
	data    *predict.Labeled
	indices []int // in data, for each sample of the other model
}

// openSharing opens a model without its optimizer state. If it is a checkpoint, those of its tensors that equal known ones take no memory.
func (m *Main) openSharing(ctx context.Context, path string, known []checkpoint.Tensor) (*predict.Run, error) {
	o := m.opener()
	o.Embeddings = true
	o.Find = func(path string) (*locate.Checkpoints, error) {
		found, err := findRun(path)
		if err == nil {
			found.Store.Decoder.Known = known
		}
		return found, err
	}
	run, err := o.Model(ctx, path)
	if err == nil && run.Snapshot.State != nil {
		run.Snapshot.State = nil
		debug.FreeOSMemory()
	}
	return run, err
}

// openRival opens the model of --against, if there is one. It reduces data to the records that both models read and, unless the training
// set was asked for, that neither was trained on.
func (cmd *evalCommand) openRival(ctx context.Context, first *predict.Run, data *predict.Labeled) (r *rival, err error) {
	if cmd.against == "" {
		return nil, nil
	}
	r = &rival{name: cmd.against}
	if r.run, err = cmd.openSharing(ctx, cmd.against, slices.Concat(cmd.base, first.Snapshot.Model)); err != nil {
		return nil, err
	}
	if r.run.SameRun(first) && r.run.Snapshot.Step == 0 {
		r.name = "base"
	} else {
		cmd.noteUnfinished(r.run)
	}
	env := cmd.dataEnv()
	env.Dir = data.Dir
	if r.data, err = r.run.OpenLike(ctx, first, data, env); err != nil {
		return nil, err
	}
	known, err := r.run.Ledger()
	if err != nil {
		return nil, err
	}
	switch {
	case cmd.part == "train":
		cmd.notef("warning: the models are compared on training records, which favors a model that was trained on them")
	case r.run.SameRun(first):
	case known != nil:
		if err := r.data.RemoveTrained(ctx, known); err != nil {
			return nil, err
		}
	case r.run.Checkpoints != nil:
		cmd.notef(withoutLedger, r.name)
	}
	for _, n := range r.data.Notes {
		if n.Warning && !slices.Contains(data.Notes, n) {
			cmd.notef("warning: %s: %s", r.name, n.Text)
		}
	}
	if err := cmd.applyThreshold(r.data); err != nil {
		return nil, err
	}
	if own := data.SystemPrompt(); own != r.data.SystemPrompt() && (cmd.on != "" || own == "") { // a run's own chats have its prompt
		cmd.notef("the models have different default system prompts; in chats without a system message, each gets its own")
	}
	r.indices, err = data.Match(r.data)
	return r, err
}

// noteUnknownRecords says that a local model directory has no ledger, unless it is the base of the run with which it is compared.
func (cmd *evalCommand) noteUnknownRecords(ctx context.Context, path string, model, other *predict.Run) {
	if model.Checkpoints != nil || !files.Exists(path) {
		return
	}
	if other.Checkpoints != nil {
		if match, _ := locate.MatchBase(ctx, path, other.Snapshot.Job, cmd.dataEnv()); match != locate.Other && match != locate.Replaced {
			return
		}
	}
	cmd.notef("%s is not a run, so the records that it was trained on are unknown, and may be among these", path)
}
