package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/train/report"
)

// A fork starts from a checkpoint that other machines may not have. A node that was started without it copies the initial state from the
// first node that it finds, and restarts as a node of the fork. That state includes the preprocessing, with which the node reads its data.

// joinedFork is a fork that a node has to join.
type joinedFork struct {
	start      *checkpoint.Snapshot // starting state
	node, addr string               // that sent it
	run        [32]byte             // fingerprint of the run that this node was started for
	reread     bool                 // the fork has another preprocessing or other parts than that run
	isNight    bool                 // the fork is another night of a job with periods
}

// adoptFork copies the initial state of the fork that another node trains, if that is why this node stopped.
func (a *agent) adoptFork(ended error) {
	other := (*replica.IncompatibleError)(nil)
	if !errors.As(ended, &other) || !other.Fork {
		return
	}
	start, err := a.copyStartFrom(a.ctx, other.Addr, a.task.Job.Name)
	if err != nil && a.task.HasPeriods() { // package startup tries again
		a.log.Info("cannot copy the initial state of the other node's run", "from", other.Node, "error", err)
		return
	}
	if err != nil {
		a.log.Warn("cannot copy the initial state of the fork; pass the same checkpoint to this node with --fork", "from", other.Node, "error", err)
		return
	}
	reread := a.task.HasPeriods() || sha256.Sum256(start.Data) != a.task.Identity().Meaning
	a.fork = &joinedFork{start, other.Node, other.Addr, a.task.Trajectory, reread, a.task.HasPeriods()}
}

// event reports the source of the initial state. Its Run field links the two runs in the node's journal.
func (f *joinedFork) event() report.Event {
	does := " trains a fork of a checkpoint"
	if f.isNight {
		does = " continues the job from another checkpoint, or with other parts"
	}
	return report.Event{
		Time: time.Now(), Kind: string(report.EventFork), Node: f.node, Run: hex.EncodeToString(f.run[:]),
		Text: f.node + does + "; this node joins it with a copy of its initial state",
	}
}

// joining returns the configuration with which this node joins a fork.
func (cfg Config) joining(ctx context.Context, fork *joinedFork) (_ Config, err error) {
	cfg.fork = fork
	if cfg.Task != nil {
		if fork.reread && cfg.Reopen != nil {
			cfg.Task, err = fork.check(cfg.Reopen(ctx, fork.start))
		} else {
			cfg.Task, err = fork.check(cfg.Task.WithStart(fork.start))
		}
		return cfg, err
	}
	from, open := *cfg.FromPeers, cfg.FromPeers.Open
	if fork.reread && from.Forget != nil {
		from.Kept, err = false, from.Forget()
	}
	from.Open = func(ctx context.Context, others dataset.Source) (*step.Task, error) {
		t, err := open(ctx, others)
		if err != nil {
			return nil, err
		}
		return fork.check(t.WithStart(fork.start))
	}
	cfg.FromPeers = &from
	return cfg, err
}

// check passes on the result of building a task, unless the task is not that of the fork.
func (f *joinedFork) check(t *step.Task, err error) (*step.Task, error) {
	if err == nil && t.Trajectory != f.start.Trajectory {
		return nil, &replica.IncompatibleError{Node: f.node, Addr: f.addr, Differences: []string{
			"data: it trains a fork, and the samples of this node differ from those of the fork (use the same files, or --data peers)"}}
	}
	return t, err
}
