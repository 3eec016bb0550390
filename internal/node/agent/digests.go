package agent

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// A checkpoint with an indexed base is saved without the SHA-256 of its model (see checkpoint.Store.Complete). A node computes that once,
// when its final checkpoint is safe, and keeps serving other nodes meanwhile. A stop waits for it only if the model is small.

// quickHashBytes is the size of the largest model, in float32, whose SHA-256 a stop waits for. That takes about four seconds on a
// processor without SHA instructions.
const quickHashBytes = 1 << 30

// forModelHash is the Progress.Waiting of a node that hashes its final model.
const forModelHash = "the SHA-256 of the saved model"

// modelBytes returns the size of the model in float32.
func (a *agent) modelBytes() int64 { return 4 * int64(a.task.NumParams()) }

func (a *agent) hashesQuickly() bool { return a.modelBytes() <= a.cfg.quickHashBytes }

// hashModel adds the digests to the result of the final checkpoint, unless the node is stopped first, and then calls done.
func (a *agent) hashModel(r checkpoint.Result, done func(checkpoint.Result)) {
	ctx, cancel := context.WithCancel(a.ctx)
	unwatch := func() bool { return false }
	if !a.hashesQuickly() {
		unwatch = context.AfterFunc(a.training, cancel)
		if a.training.Err() != nil { // AfterFunc cancels on another goroutine, which may be late
			cancel()
		}
	}
	a.hashing = true
	hashed := func(whole checkpoint.Manifest, err error) {
		switch {
		case err == nil:
			r.Saved.ModelDigest, r.Saved.Digest = whole.ModelDigest(), whole.Digest()
		case ctx.Err() != nil:
			a.log.Info("the model is saved; its SHA-256 was skipped, and 'dlnode checkpoint ls' computes it")
		default:
			a.log.Warn("cannot compute the SHA-256 of the saved model", "error", err)
		}
		unwatch()
		cancel()
		a.hashing = false
		done(r)
	}
	call(a, hashed, func() (checkpoint.Manifest, error) {
		store := a.saver.store
		if _, known := store.Completed(store.Find(r.Snapshot.Trajectory, r.Snapshot.Transition)); !known && !a.hashesQuickly() && ctx.Err() == nil {
			a.log.Info(fmt.Sprintf("the model is saved; computing its SHA-256 over %.1f GB of float32 weights", float64(a.modelBytes())/1e9))
		}
		return store.Complete(ctx, r.Snapshot)
	})
}

// offerIdleCores lets the caller score the final model, if the node is still hashing it.
func (a *agent) offerIdleCores() {
	if a.cfg.Hashing == nil || !a.hashing || a.host.Exit() != nil {
		return
	}
	state := a.host.Node().State()
	if final := step.Snapshot(a.task, state); state.Lost() == nil {
		a.beginScoring()
		a.cfg.Hashing(a.hostTask, final)
	}
}

// digests returns the SHA-256 of the model and of the whole state, in hex. Both are empty if they would take long to
// compute, or if the state is lost.
func (a *agent) digests() (model, state string) {
	if !a.host.KnowsDigests() && !a.hashesQuickly() {
		return "", ""
	}
	m, s := a.host.Digests()
	if !a.host.KnowsDigests() && a.host.Node().State().Lost() != nil {
		return "", ""
	}
	return hex.EncodeToString(m[:]), hex.EncodeToString(s[:])
}
