package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/train/report"
)

// A fork starts from a checkpoint that other machines may not have. A node that was started without it copies the initial state from the
// first node that it finds, and restarts as a node of the fork.

// forkStart is the name under which the server sends the initial state. Names of data files contain a slash or an extension.
const forkStart = "fork-start"

// encodedStart returns the starting state of this node's run for another node.
func (s *server) encodedStart() ([]byte, error) {
	start := s.agent.task.ForkStart()
	if start == nil {
		return nil, fmt.Errorf("this run was not forked: %w", fs.ErrNotExist)
	}
	return checkpoint.Marshal(start), nil
}

// joinedFork is a fork that a node has to join.
type joinedFork struct {
	start *checkpoint.Snapshot // starting state
	node  string               // that sent it
	run   [32]byte             // fingerprint of the run that this node was started for
}

// adoptFork copies the initial state of the fork that another node trains, if that is why this node stopped.
func (a *agent) adoptFork(ended error) {
	other := (*replica.IncompatibleError)(nil)
	if !errors.As(ended, &other) || !other.Fork {
		return
	}
	ctx, cancel := context.WithTimeout(a.ctx, wholeTimeout)
	defer cancel()
	blob, err := a.client.Part(ctx, other.Addr, rpc.PartRequest{Name: forkStart}, maxSharedFile, wholeTimeout)
	if err == nil {
		var start *checkpoint.Snapshot
		if start, err = checkpoint.Unmarshal(blob); err == nil {
			a.fork = &joinedFork{start, other.Node, a.task.Trajectory}
			return
		}
	}
	a.log.Warn("cannot copy the initial state of the fork; pass the same checkpoint to this node with --fork", "from", other.Node, "error", err)
}

// event reports the source of the initial state. Its Run field links the two runs in the node's journal.
func (f *joinedFork) event() report.Event {
	return report.Event{
		Time: time.Now(), Kind: string(report.EventFork), Node: f.node, Run: hex.EncodeToString(f.run[:]),
		Text: f.node + " trains a fork of a checkpoint; this node joins it with a copy of its initial state",
	}
}

// joining returns the configuration with which this node joins a fork.
func (cfg Config) joining(fork *joinedFork) (Config, error) {
	cfg.fork = fork
	if cfg.Task != nil {
		t, err := cfg.Task.WithStart(fork.start)
		cfg.Task = t
		return cfg, err
	}
	from, open := *cfg.FromPeers, cfg.FromPeers.Open
	from.Open = func(ctx context.Context, others dataset.Source) (*step.Task, error) {
		t, err := open(ctx, others)
		if err != nil {
			return nil, err
		}
		return t.WithStart(fork.start)
	}
	cfg.FromPeers = &from
	return cfg, nil
}

// copyStart copies the initial state from a node of the run, for a job whose pretrained weights are not on this machine.
func (a *agent) copyStart(ctx context.Context, t *step.Task) (started *step.Task, err error) {
	_, err = a.peers.Whole(ctx, forkStart, maxSharedFile, func(blob []byte) error {
		start, err := checkpoint.Unmarshal(blob)
		if err == nil {
			started, err = t.WithStart(start)
		}
		return err
	})
	return started, err
}
