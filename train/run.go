package train

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/bridge"
)

// Run trains as one node of a cluster, or alone if no other node joins. It writes checkpoints as the job specifies, and resumes from
// the latest one. A finished run returns at once, and continues if the job's epochs were increased.
//
// Canceling ctx after training has started is not an error: the node completes its step, saves a checkpoint and leaves, and
// [report.Result.Finished] is false. An error means that this node can't continue; the other nodes continue without it. Use errors.As to
// detect a [*ConfigError], [*OtherTrajectoryError], [*StrangerError], [*NameTakenError], [*ExpelledError] or [*FatalError]: retrying
// doesn't fix those.
func Run(ctx context.Context, cfg Config) (Result, error) {
	node, err := cfg.internal().With(*bridge.Of(&cfg))
	if err != nil {
		return Result{}, err
	}
	r, err := startup.Run(ctx, node)
	return r, publicError(err)
}

// internal converts a Config to the form that package startup takes.
func (c Config) internal() startup.Config {
	var known tasks
	node := startup.Config{
		Config: agent.Config{
			Task: known.engine(c.Task), Dir: c.Dir, Checkpoints: c.Checkpoints, Mirror: c.Mirror, Threads: c.Threads,
			Gossip: c.Gossip, GRPC: c.GRPC, AdvertiseGRPC: c.AdvertiseGRPC, Zone: c.Zone, TLS: c.TLS,
			MinNodes: c.MinNodes, Expect: c.Expect, ExpectFor: c.ExpectFor, WaitForState: c.WaitForState, NoStandby: c.NoStandby, Stay: c.Stay,
			Log: c.Log, HTTP: c.HTTP, AllLosses: c.AllLosses, Past: cmp.Or(c.Past, agent.NewPast()), Flip: c.Flip, Even: c.Even, Locked: c.Locked,
		},
		Loader: run.Loader{Env: c.Data}, Fork: c.Fork, DataFromPeers: c.DataFromPeers, ReserveProc: c.ReserveProc,
	}
	if c.Job != nil {
		node.Job = new(*c.Job)
	}
	if c.Health != nil {
		node.Health = c.Health.get()
	}
	if p := c.FromPeers; p != nil {
		open := func(ctx context.Context, others dataset.Source) (*step.Task, error) {
			t, err := p.Open(ctx, others)
			return known.engine(t), err
		}
		node.FromPeers = &agent.FromPeers{Job: p.Job, Kept: p.Kept, Open: open, Forget: p.Forget, OwnData: p.OwnData}
	}

	all := append([]Observer{{Line: c.Line, Epoch: c.Epoch, Gradients: !c.WithoutGradient, Status: c.Status}}, c.Observers...)
	all = convert(all, func(o Observer) Observer { return o.contained(cmp.Or(c.Log, slog.Default())) })
	node.WithoutGradient = !slices.ContainsFunc(all, func(o Observer) bool { return o.Epoch != nil && o.Gradients })
	node.Line = fanOut(all, func(o Observer) func(Line) { return o.Line })
	node.Status = fanOut(all, func(o Observer) func(*Status) { return o.Status })
	if f := fanOut(all, func(o Observer) func(*Task) { return o.Task }); f != nil {
		node.Built = func(t *step.Task) { f(known.public(t)) }
	}
	if f := fanOut(all, func(o Observer) func(EpochState) { return o.Epoch }); f != nil {
		node.Epoch = func(e step.EpochState) { f(publicEpoch(e, known.public(e.Task))) }
	}
	return node
}

// tasks maps the internal tasks of a run to public ones, so that observers can compare them as pointers.
type tasks struct{ byEngine sync.Map }

func (m *tasks) engine(t *Task) *step.Task {
	e := t.engine()
	m.byEngine.Store(e, t)
	return e
}

func (m *tasks) public(e *step.Task) *Task {
	t, _ := m.byEngine.LoadOrStore(e, publicTask(e))
	return t.(*Task)
}
