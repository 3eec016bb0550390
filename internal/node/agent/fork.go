package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/train/report"
)

// A fork starts from a checkpoint that other machines may not have. A node that was started without it copies the initial state from the
// first node that it finds, and restarts as a node of the fork. That state includes the preprocessing, with which the node reads its data.

// marshalStart returns the initial state of a fork as the pieces of a blob, which share their memory with the task, or else nil.
func (a *agent) marshalStart() [][]byte {
	if start := a.task.ForkStart(); start != nil {
		return checkpoint.MarshalPieces(start)
	}
	return nil
}

// startPart returns a part of that blob, which is short at its end.
func (s *server) startPart(skip int64, length int) ([]byte, error) {
	pieces := s.start()
	if pieces == nil {
		return nil, fmt.Errorf("this run was not forked: %w", fs.ErrNotExist)
	}
	part := make([]byte, 0, length)
	for _, p := range pieces {
		n := min(skip, int64(len(p)))
		p, skip = p[n:], skip-n
		part = append(part, p[:min(len(p), length-len(part))]...)
	}
	return part, nil
}

// readStart copies the initial state in parts, so that neither side has it in memory twice. part fills dst from an offset of the blob.
func readStart(part func(offset int64, dst []byte) (int, error)) (*checkpoint.Snapshot, error) {
	return checkpoint.UnmarshalFrom(pull.NewReader(rpc.MaxPart/4, part), memlimit.Bytes())
}

// joinedFork is a fork that a node has to join.
type joinedFork struct {
	start      *checkpoint.Snapshot // starting state
	node, addr string               // that sent it
	run        [32]byte             // fingerprint of the run that this node was started for
	reread     bool                 // the fork has a different preprocessing than that run
}

// adoptFork copies the initial state of the fork that another node trains, if that is why this node stopped.
func (a *agent) adoptFork(ended error) {
	other := (*replica.IncompatibleError)(nil)
	if !errors.As(ended, &other) || !other.Fork {
		return
	}
	start, err := readStart(func(offset int64, dst []byte) (int, error) {
		b, err := pull.Start.Get(a.ctx, a.client, other.Addr, offset, len(dst))
		return copy(dst, b), err
	})
	if err != nil {
		a.log.Warn("cannot copy the initial state of the fork; pass the same checkpoint to this node with --fork", "from", other.Node, "error", err)
		return
	}
	a.fork = &joinedFork{start, other.Node, other.Addr, a.task.Trajectory, sha256.Sum256(start.Data) != a.task.Identity().Meaning}
}

// event reports the source of the initial state. Its Run field links the two runs in the node's journal.
func (f *joinedFork) event() report.Event {
	return report.Event{
		Time: time.Now(), Kind: string(report.EventFork), Node: f.node, Run: hex.EncodeToString(f.run[:]),
		Text: f.node + " trains a fork of a checkpoint; this node joins it with a copy of its initial state",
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

// CopyStart copies the initial state from a node of the run, for a job whose pretrained weights are not on this machine. others is the
// argument of [FromPeers.Open].
func CopyStart(ctx context.Context, others dataset.Source) (*checkpoint.Snapshot, error) {
	return readStart(func(offset int64, dst []byte) (int, error) {
		return others.Part(ctx, pull.Start.Name, offset, dst, func(int) error { return nil }) // the blob has its own digests
	})
}

// withPeersStart returns t with the initial state of the other nodes.
func withPeersStart(ctx context.Context, t *step.Task, others dataset.Source) (*step.Task, error) {
	start, err := CopyStart(ctx, others)
	if err != nil {
		return nil, err
	}
	return t.WithStart(start)
}

// watchedStart is a source that reports the progress of CopyStart, which takes minutes for a large model on a slow link.
type watchedStart struct {
	dataset.Source
	agent *agent
	began time.Time
	size  int64 // 0 if it is not known
}

// Part implements dataset.Source.
func (w *watchedStart) Part(ctx context.Context, name string, offset int64, dst []byte, check func(int) error) (int, error) {
	if name != pull.Start.Name {
		return w.Source.Part(ctx, name, offset, dst, check)
	}
	asked := time.Now()
	n, err := w.Source.Part(ctx, name, offset, dst, check)
	if offset == 0 {
		w.began = asked
		w.size, _ = checkpoint.BlobSize(dst[:n]) // the caller reports an invalid blob
	}
	if done := offset + int64(n); err == nil && w.size > int64(len(dst)) {
		p := report.Progress{Node: w.agent.self.ID, Activity: report.Activity{Doing: "loading the model"}}
		if done < w.size {
			p.Doing, p.Part = fmt.Sprintf("copying the model (%d MB)", w.size/1e6), float64(done)/float64(w.size)
			p.Left = time.Since(w.began).Seconds() * (1/p.Part - 1)
		}
		w.agent.server.status.Store(&report.Status{Ready: w.agent.ready(), Job: w.agent.cfg.FromPeers.Job.Name, State: "starting", Since: w.agent.started, Progress: p})
		w.agent.report.parent.send(report.Line{Progress: &p})
	}
	return n, err
}
