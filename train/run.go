package train

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/bridge"
	"github.com/dlnode/dlnode/internal/node/startup"
)

// Run trains as one node of a cluster, or alone if no other node joins. It writes checkpoints as the job specifies, and resumes from
// the latest one. A finished run returns at once, and continues if the job's epochs were increased.
//
// Canceling ctx after training has started is not an error: the node completes its step, saves a checkpoint and leaves, and
// [Result.Finished] is false. An error means that this node can't continue; the other nodes continue without it. Use errors.As to
// detect a [*ConfigError], [*OtherTrajectoryError], [*StrangerError], [*NameTakenError], [*ExpelledError] or [*FatalError]: retrying
// doesn't fix those.
func Run(ctx context.Context, cfg Config) (Result, error) {
	node := cfg.internal()
	for _, option := range *bridge.Of(&cfg) {
		if err := option(&node); err != nil {
			return Result{}, err
		}
	}
	r, err := startup.Run(ctx, node)
	return *publicResult(&r), publicError(err)
}

// Result describes how a node's run ended.
type Result struct {
	Node        string      `json:"node"`                  // name of the node
	Finished    bool        `json:"finished"`              // whether training is complete; false if the node stopped earlier
	Reason      string      `json:"reason"`                // why the node stopped, such as "finished" or "left"
	Error       string      `json:"error,omitempty"`       // the error that stopped it, if any
	Transition  uint64      `json:"transition"`            // version of the final state
	Step        uint64      `json:"step"`                  // number of completed steps
	ModelSHA256 string      `json:"model_sha256"`          // SHA-256 of model.safetensors, in hex
	StateSHA256 string      `json:"state_sha256"`          // SHA-256 of the whole training state, in hex
	Checkpoint  string      `json:"checkpoint,omitempty"`  // path of the latest checkpoint that this process wrote
	Scalars     []string    `json:"scalars"`               // names of the loss and the metrics in History, in order
	History     []Epoch     `json:"history"`               // results of all completed epochs, including those before resuming
	ClassNames  []string    `json:"class_names,omitempty"` // labels of the rows and columns of the confusion matrices
	Repeats     uint64      `json:"repeated_attempts"`     // number of retries of steps in the whole run
	Phases      PhaseMillis `json:"phases_ms"`             // mean time per step in this process, by phase
	Speedup     *Speedup    `json:"speedup,omitempty"`     // the last measurement; nil for a single node
	SavedEpoch  int         `json:"saved_epoch,omitempty"` // the epoch whose weights the final model has; 0 if the run is not finished

	// PositiveClass names the positive class of metrics such as recall, as in "fraud (precision, recall)". It is empty if there are none.
	PositiveClass string `json:"positive_class,omitempty"`

	// Assessment compares the final model with a trivial baseline. It is nil if the run is not finished, if the node was stopped
	// meanwhile, and if the node reads its data from other nodes.
	Assessment *Assessment `json:"assessment,omitempty"`

	snapshot *checkpoint.Snapshot
}

// Snapshot returns the node's final training state, for [checkpoint.Store.Save] or infer.FromSnapshot. It must not be modified. It is
// nil if the node had no state yet, and in a Result that was decoded from JSON.
func (r Result) Snapshot() *checkpoint.Snapshot { return r.snapshot }

func publicResult(r *agent.Result) *Result {
	if r == nil {
		return nil
	}
	return &Result{
		r.Node, r.Finished, r.Reason, r.Error, r.Transition, r.Step, r.ModelSHA256, r.StateSHA256, r.Checkpoint,
		r.Scalars, r.History, r.ClassNames, r.Repeats, r.Phases, r.Speedup, r.SavedEpoch, r.PositiveClass, r.Assessment, r.Snapshot,
	}
}

// internal converts a Config to the form that package startup takes.
func (c Config) internal() startup.Config {
	var known tasks
	node := startup.Config{
		Config: agent.Config{
			Task: known.engine(c.Task), Dir: c.Dir, Checkpoints: c.Checkpoints, Mirror: c.Mirror, Threads: c.Threads,
			Gossip: c.Gossip, GRPC: c.GRPC, AdvertiseGRPC: c.AdvertiseGRPC, Zone: c.Zone, TLS: c.TLS,
			MinNodes: c.MinNodes, Expect: c.Expect, ExpectFor: c.ExpectFor, NoStandby: c.NoStandby, Stay: c.Stay,
			Log: c.Log, HTTP: c.HTTP, AllLosses: c.AllLosses, Past: cmp.Or(c.Past, agent.NewPast()), Flip: c.Flip, Even: c.Even, Locked: c.Locked,
		},
		Loader: startup.Loader{Env: c.Data}, Fork: c.Fork, DataFromPeers: c.DataFromPeers, ReserveProc: c.ReserveProc,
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
	node.Status = fanOut(all, func(o Observer) func(*Status) { return o.Status })
	if f := fanOut(all, func(o Observer) func(*Task) { return o.Task }); f != nil {
		node.Built = func(t *step.Task) { f(known.public(t)) }
	}
	if f := fanOut(all, func(o Observer) func(EpochState) { return o.Epoch }); f != nil {
		node.Epoch = func(e step.EpochState) { f(publicEpoch(e, known.public(e.Task))) }
	}
	if f := fanOut(all, func(o Observer) func(Line) { return o.Line }); f != nil {
		node.Line = func(l agent.Line) { f(Line{l.Ready, l.Progress, l.Epoch, l.Event, publicResult(l.Result)}) }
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
