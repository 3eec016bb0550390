package train

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/sys/bridge"
)

// Run trains as one node of a cluster, or alone if no other node joins. It writes checkpoints as the job specifies, and resumes from
// the latest one. A finished run returns at once, and continues if the job's epochs were increased.
// [report.Result.Warnings] names likely mistakes, such as a run of the same job in another directory.
//
// Canceling ctx after training has started is not an error: the node completes its step, saves a checkpoint and leaves, and
// [report.Result.Finished] is false. An error means that this node can't continue; the other nodes continue without it. Use errors.As to
// detect a [*ConfigError], [*OtherTrajectoryError], [*StrangerError], [*NameTakenError], [*ExpelledError] or [*FatalError]: retrying
// doesn't fix those.
func Run(ctx context.Context, cfg Config) (Result, error) {
	var known tasks
	node := cfg.node(&known)
	ofJob, err := cfg.complete(&node)
	if err != nil {
		return Result{}, &ConfigError{Err: err}
	}
	if node.Gossip, err = agent.WithLocalSecret(node.Gossip); err != nil {
		return Result{}, publicError(err)
	}
	var warnings []string
	collect := Observer{Warning: func(text string) { warnings = append(warnings, text) }}
	cfg.Observers = append(slices.Clip(cfg.Observers), collect)
	cfg.addObservers(&node, &known)
	for _, text := range ofJob {
		node.Warn(text)
		if node.Log != nil {
			node.Log.Warn(text)
		}
	}
	r, err := startup.Run(ctx, node)
	r.Warnings = warnings
	return r, publicError(err)
}

// complete checks what a node trains and fills in its defaults. It returns the warnings on the job.
func (c Config) complete(node *startup.Config) (warnings []string, err error) {
	switch ofCommand := bridge.Of(&c).Node; {
	case ofCommand != nil:
		*node = *ofCommand
	case c.Threads < 0:
		return nil, field.AtLeast("Threads", c.Threads, 0)
	case c.Job != nil && (c.Task != nil || c.FromPeers != nil): // package startup rejects this
	case c.Task != nil:
		return c.Task.Warnings(), c.Task.check()
	case c.FromPeers != nil && c.FromPeers.Open == nil:
		return nil, errors.New("FromPeers.Open is nil")
	case c.FromPeers != nil:
		node.FromPeers.Job, warnings, err = c.FromPeers.Job.Complete()
	case c.Job != nil:
		if c.Job.Checkpoint.Dir == "" {
			node.EarlierCheckpoints = c.Dir
		}
		node.Job, warnings, err = c.Job.Complete()
	}
	return warnings, err
}

// addObservers makes a node serve the observers of c.
func (c Config) addObservers(node *startup.Config, known *tasks) {
	node.AllLosses = c.AllLosses
	node.Past = cmp.Or(node.Past, agent.NewPast())
	for _, share := range bridge.Of(&c).SharePast {
		share(node.Past)
	}

	all := []Observer{{Line: c.Line, Epoch: c.Epoch, Gradients: !c.WithoutGradient, Status: c.Status}}
	all = append(all, c.Observers...)
	all = convert(all, func(o Observer) Observer { return o.contained(cmp.Or(node.Log, slog.Default())) })
	node.WithoutGradient = !slices.ContainsFunc(all, func(o Observer) bool { return o.Epoch != nil && o.Gradients })
	node.Line = fanOut(all, func(o Observer) func(Line) { return o.Line })
	node.Warn = fanOut(all, func(o Observer) func(string) { return o.Warning })
	node.Status = fanOut(all, func(o Observer) func(*Status) { return o.Status })
	if f := fanOut(all, func(o Observer) func(*Task) { return o.Task }); f != nil {
		ofCommand := node.Built
		node.Built = func(t *step.Task) {
			f(known.public(t))
			if ofCommand != nil {
				ofCommand(t)
			}
		}
	}
	if f := fanOut(all, func(o Observer) func(EpochState) { return o.Epoch }); f != nil {
		node.Epoch = func(e step.EpochState) { f(publicEpoch(e, known.public(e.Task))) }
	}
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
