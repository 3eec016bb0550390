package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/train/report"
)

var startIndex = pull.Start.Join(swarm.IndexName)

// cutStart returns the initial state of a fork in pieces, or else nil.
func (a *agent) cutStart() *swarm.State {
	if start := a.task.ForkStart(); start != nil {
		return swarm.Of(start)
	}
	return nil
}

// copyStart copies the initial state of a job, and serves its pieces meanwhile. It sets Get, Log and Progress of cfg.
func (a *agent) copyStart(ctx context.Context, cfg swarm.Config, job string) (*checkpoint.Snapshot, error) {
	began := time.Now()
	cfg.Progress = func(done, total int64) { a.reportCopy(job, done, total, time.Since(began)) }
	index, err := cfg.Index(ctx)
	if err != nil {
		return nil, err
	}
	state, err := swarm.Empty(index, memlimit.Bytes())
	if err != nil {
		return nil, fmt.Errorf("the initial state of the other nodes: %w", err)
	}
	a.server.copying.Store(state)
	defer a.server.copying.Store(nil) // the task keeps only what it needs
	cfg.Log, cfg.Get = a.log, func(ctx context.Context, addr, name string, i int64) ([]byte, error) {
		defer a.peers.request()()
		return pull.Start.Join(name).Get(ctx, a.client, addr, i, swarm.PieceBytes)
	}
	return state.Copy(ctx, cfg)
}

// copyStartFrom copies the initial state of a job from the node at an address.
func (a *agent) copyStartFrom(ctx context.Context, addr, job string) (*checkpoint.Snapshot, error) {
	return a.copyStart(ctx, swarm.Config{
		Index: func(ctx context.Context) ([]byte, error) { return startIndex.Get(ctx, a.client, addr, 0, 0) },
		Peers: func() []string { return []string{addr} },
	}, job)
}

// peerSource is the argument of [FromPeers.Open]. It reads the dataset from other nodes, and gives CopyStart the agent.
type peerSource struct {
	dataset.Source
	agent *agent
}

// CopyStart copies the initial state from the nodes of the run, for a job whose pretrained weights are not on this machine. others must be
// the argument of [FromPeers.Open].
func CopyStart(ctx context.Context, others dataset.Source) (*checkpoint.Snapshot, error) {
	a := others.(*peerSource).agent
	var cache swarm.Cache
	if j := a.cfg.Joined; j != nil {
		cache = j.Cache
	}
	return a.copyStart(ctx, swarm.Config{
		Index: func(ctx context.Context) ([]byte, error) {
			return others.Whole(ctx, startIndex.Name, startIndex.Limit, func([]byte) error { return nil }) // the run fingerprint covers it
		},
		Peers: func() (addrs []string) {
			for _, f := range a.peers.all() {
				if f.ID != a.cfg.Gossip.Name {
					addrs = append(addrs, f.Addr)
				}
			}
			return addrs
		},
		Cache: cache,
	}, a.cfg.FromPeers.Job.Name)
}

// withPeersStart returns t with the initial state of the other nodes.
func withPeersStart(ctx context.Context, t *step.Task, others dataset.Source) (*step.Task, error) {
	start, err := CopyStart(ctx, others)
	if err != nil {
		return nil, err
	}
	return t.WithStart(start)
}

// reportCopy reports the progress of copyStart, which takes minutes for a large model on a slow link.
func (a *agent) reportCopy(job string, done, total int64, took time.Duration) {
	if total <= swarm.PieceBytes {
		return
	}
	p := report.Progress{Node: a.self.ID, Activity: report.Activity{Doing: "loading the model"}}
	if done < total {
		p.Doing, p.Part = fmt.Sprintf("copying the model (%d MB)", total/1e6), float64(done)/float64(total)
		if done >= swarm.PieceBytes { // the first pieces may be tiny
			p.Left = took.Seconds() * (1/p.Part - 1)
		}
	}
	a.server.status.Store(&report.Status{Ready: a.ready(), Job: job, State: "starting", Since: a.started, Progress: p})
	a.report.parent.send(report.Line{Progress: &p})
}
