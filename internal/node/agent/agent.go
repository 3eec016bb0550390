package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/train/report"
)

// Config configures one node of a cluster. train.Config documents the exported fields.
type Config struct {
	Task      *step.Task // nil if FromPeers is set
	FromPeers *FromPeers
	// Accepted is called when the checkpoint directory is known to hold no other run than that of the task. It is optional.
	Accepted func(context.Context, *step.Task)
	// Reopen builds Task again for the initial state of a fork that has a different preprocessing. It is optional.
	Reopen func(context.Context, *checkpoint.Snapshot) (*step.Task, error)

	Gossip                    cluster.Config // if Incarnation is 0, Run chooses a random one
	GRPC, AdvertiseGRPC, Zone string
	TLS                       *tls.Config

	Dir, Checkpoints string
	Locked           bool // the caller has locked Dir
	Mirror           *mirror.Mirror
	// Sweeps reports whether the unfinished checkpoints that the node finds at its start are those of dead processes. If it is nil, file
	// locks decide that.
	Sweeps func() bool

	Threads, MinNodes, Expect int
	ExpectFor, WaitForState   time.Duration
	Stay, NoStandby           bool

	// Earlier is the last value that the previous process of this node passed to Met. Met is called periodically, on
	// its own goroutine, once there are other nodes. Both are optional.
	Earlier Peers
	Met     func(Peers)

	// Scoring makes the node take part in scoring the final model. It is called when the run is finished. It is optional.
	Scoring func(*Scoring)

	// Busy reports whether other programs need this node's CPUs: see replica.Node.Busy. It is optional, and must not block.
	Busy func() bool

	Flip *fault.Flip // fault to inject, for tests; optional
	Even bool        // split microbatches evenly regardless of speed, for benchmarks; must be the same on all nodes

	Line            func(report.Line)     // called on a goroutine of its own
	Epoch           func(step.EpochState) // likewise; see epochWatcher
	Status          func(*report.Status)  // called by the loop
	WithoutGradient bool
	AllLosses       bool
	HTTP            string
	Health          *Health
	Past            *Past // exchanges the history of the run with other nodes; nil means a new Past
	Log             *slog.Logger

	fs    checkpoint.FS // for tests; nil is the operating system's
	brake brake.Wait    // for tests; nil is none
	fork  *joinedFork   // set if this node was started for another run and now joins a fork

	quickHashBytes int64 // for tests; 0 is the constant
}

// Brake lets a test slow down a node.
func Brake(cfg *Config, f brake.File) (err error) {
	cfg.brake, err = f.For(cfg.Dir)
	return err
}

// withDefaults validates a Config and fills in the defaults.
func (cfg Config) withDefaults() (Config, error) {
	cfg.Threads = cmp.Or(cfg.Threads, cores.Threads())
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.quickHashBytes = cmp.Or(cfg.quickHashBytes, quickHashBytes)
	cfg.Past = cmp.Or(cfg.Past, NewPast())
	cfg.Health = cmp.Or(cfg.Health, NewHealth())
	cfg.Gossip.Incarnation = cmp.Or(cfg.Gossip.Incarnation, cluster.NewIncarnation())
	cfg.Gossip.Wait = true
	cfg.Gossip.Log = cfg.Log
	cfg.HTTP = cfg.pageOutside()
	if n := len(cfg.Gossip.Name); n == 0 || n > 64 || strings.ContainsAny(cfg.Gossip.Name, "#/ ") {
		return cfg, &run.ConfigError{Err: fmt.Errorf("node name %q: must have 1 to 64 characters, and no '#', '/' or spaces", cfg.Gossip.Name)}
	}
	if a := cluster.Bracket(cfg.GRPC); a != "" {
		cfg.GRPC = a
		if _, _, err := net.SplitHostPort(a); err != nil {
			return cfg, &run.ConfigError{Err: fmt.Errorf("invalid gRPC address %q: expected host:port", a)}
		}
	}
	if a := cfg.AdvertiseGRPC; a != "" {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return cfg, &run.ConfigError{Err: fmt.Errorf("invalid advertised gRPC address %q: expected host:port", a)}
		}
	}
	if (cfg.Task == nil) == (cfg.FromPeers == nil) {
		return cfg, &run.ConfigError{Err: errors.New("set exactly one of Job, Task and FromPeers")}
	}
	if cfg.Task != nil && cfg.Task.LacksWeights() {
		return cfg, &run.ConfigError{Err: step.ErrNoWeights}
	}
	if err := cfg.Gossip.Validate(); err != nil {
		return cfg, &run.ConfigError{Err: err}
	}
	return cfg.withTLS()
}

// Run trains until the run is finished, ctx is canceled (the node leaves after the current step), or this node fails, which is the error.
// The other nodes continue without it.
//
// If the node is expelled for incorrect results, Run restarts it with a new incarnation and the state of the other nodes. After
// view.MaxReturns restarts it fails with a *replica.ExpelledError. Run also restarts a node that finds a fork of its run: see adoptFork.
func Run(ctx context.Context, cfg Config) (report.Result, error) {
	if err := step.CheckArithmetic(); err != nil {
		return report.Result{}, err
	}
	if _, err := cfg.withDefaults(); err != nil {
		return report.Result{}, err
	}
	if !cfg.Locked {
		lock, err := rundir.Acquire(cfg.Dir, "node "+cfg.Gossip.Name)
		if errors.As(err, new(*rundir.InUseError)) {
			return report.Result{}, &run.ConfigError{Err: err}
		}
		if err != nil {
			return report.Result{}, err
		}
		defer lock.Release() // the process releases it in any case
	}
	seeds := cfg.Gossip.Join
	for returns := 0; ; {
		a, err := newAgent(cfg, returns)
		if err != nil {
			return report.Result{}, err
		}
		r, err := a.run(ctx)
		if a.usesFallback { // the others depend on this node's data
			cfg.Task, cfg.FromPeers = a.task, nil
		}
		switch {
		case ctx.Err() != nil, a.server.stopped.Load() != nil:
			return r, err
		case a.fork != nil:
			if cfg, err = cfg.joining(ctx, a.fork); err != nil {
				return r, err
			}
		case replica.Returns(err, returns):
			returns++
			cfg.fork = nil
		default:
			return r, err
		}
		cfg.Gossip.Incarnation, cfg.Gossip.Join = 0, slices.Concat(seeds, a.lastPeers)
	}
}

// agent is one incarnation of a node: a Host and its World. The goroutine of run owns it; see the package comment for the
// exceptions.
type agent struct {
	cfg     Config
	log     *slog.Logger
	task    *step.Task // nil on a node without data until it has found the dataset
	self    view.Fact  // name, incarnation and address; the Host has the rest
	started time.Time
	returns int // number of earlier incarnations of this node, all expelled

	host   *replica.Host
	turn   sync.Mutex // held by the goroutine that handles events: see finish
	queue  *queue     // functions for the loop
	group  *rpc.Group // of the running view; nil if there is none
	engine *step.Engine
	pool   *step.Pool // the threads of engine
	saver  *saver
	donor  replica.DonorLimits // see checkMemory

	report     *reporter
	epochs     *epochWatcher // nil without Config.Epoch
	trained    bool          // this incarnation has taken part in a step
	losses     *losses
	base       *base
	statusAt   time.Time // of the last Status
	progressAt time.Time // of the last Progress line

	gossip     *cluster.Gossip
	ip         atomic.Pointer[netip.Addr] // at which other nodes reach this machine; nil until it is known
	unanswered string                     // the addresses at which no other node answers; empty if this node doesn't wait for that
	server     *server
	client     *rpc.Client
	peers      *peerData

	usesFallback bool // task is from FromPeers.Fallback

	ctx    context.Context // of calls and computations; ends in stop
	cancel context.CancelFunc
	calls  sync.WaitGroup // all goroutines that this package starts for ctx

	training  context.Context         // ends when the node has to leave or stop
	interrupt context.CancelCauseFunc // makes the node leave, from any goroutine
	runIsOver atomic.Bool             // a node has left the joined run with its final state
	stopCopy  *checkpoint.Snapshot    // see describeCopy

	fetching atomic.Bool                 // Fetch is copying a checkpoint
	memory   atomic.Pointer[view.Memory] // for Config.Met
	scorers  []view.Fact                 // see noteScorers

	named    atomic.Bool   // see checkName
	overload atomic.Uint32 // see watchLoad

	assessed chan *report.Assessment // nil before startAssessment

	hashing       bool        // see hashModel
	endReported   bool        // see reportEnd
	faultInjected atomic.Bool // Config.Flip has flipped its bit
	runData       [32]byte    // data fingerprint of the run that openPeerData found; zero if it has not searched
	lastPeers     []string    // gossip addresses of the other nodes at the end
	fork          *joinedFork // that this node has to join; nil if there is none
}

func newAgent(cfg Config, returns int) (*agent, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	j, err := journal.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	log := cfg.Log.With("node", cfg.Gossip.Name)
	a := &agent{
		cfg: cfg, log: log, task: cfg.Task, started: time.Now(), returns: returns, queue: newQueue(), base: &base{},
		report: &reporter{node: cfg.Gossip.Name, log: log, journal: j, parent: newLineSender(cfg.Line), epochs: map[int]bool{}},
	}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.losses = newLosses(rundir.Dir(cfg.Dir).Journal(), j)
	cfg.Past.Tell(pastLosses, a.losses.encode)
	a.server = newServer(a)
	return a, nil
}

// run is one incarnation from start to end.
func (a *agent) run(ctx context.Context) (report.Result, error) {
	defer a.report.close()
	defer func() { a.epochs.close() }() // start sets it
	training, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	a.training, a.interrupt = training, interrupt
	if a.task == nil {
		if err := a.openPeerData(training); err != nil {
			return a.endWithoutData(err)
		}
	}
	loaded := a.remindOf(func() string { return "the checkpoints in " + a.cfg.Checkpoints + " to be read" })
	state, err := a.load(ctx)
	loaded()
	if err == nil {
		err = a.start(state)
	}
	if err != nil {
		a.stop()
		return report.Result{}, err
	}
	defer a.cfg.Health.gone()
	a.loop(training, ctx)
	if context.Cause(training) == errRunStopped || a.host.Node().Stopping() != nil {
		a.completeStop(ctx)
	}
	if exit := a.host.Exit(); context.Cause(training) == ErrTooLate && !exit.Finished {
		exit.Err = errors.Join(exit.Err, ErrTooLate)
	}
	return a.end(ctx)
}

// tickInterval is the time between two calls of Host.Tick.
const tickInterval = 50 * time.Millisecond

// loop passes events to the Host until it exits. When ctx ends, the node leaves after the current step, or stops with its run.
// When its parent ends during such a stop, the node no longer waits for the others.
func (a *agent) loop(ctx, parent context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	defer a.cfg.Health.loopEnded()
	var events []func()
	leave := ctx.Done()
	a.turn.Lock() // and it stays locked after the loop
	a.host.Begin()
	a.calls.Go(func() { a.watchLoad(a.ctx) })
	for a.host.Exit() == nil {
		a.turn.Unlock()
		select {
		case <-a.queue.filled:
			a.turn.Lock()
			events = a.queue.take(events)
			for _, f := range events {
				f()
			}
		case now := <-tick.C:
			a.turn.Lock()
			a.tick(now)
			if a.endReported || a.hashing && a.host.Node().Ended() {
				a.startAssessment(ctx)
			}
		case <-leave:
			a.turn.Lock()
			if leave != parent.Done() && context.Cause(ctx) == errRunStopped {
				leave = parent.Done()
				a.host.Stop()
			} else {
				leave = nil
				a.host.Leave()
			}
		}
		a.endTurn()
	}
}

// endTurn publishes what the last events have changed.
func (a *agent) endTurn() {
	a.server.setPong(a.host.Pong(), a.group)
	a.cfg.Health.turn(a.host.Node())
	a.noteScorers()
	if now := time.Now(); now.Sub(a.progressAt) >= progressInterval && !a.endReported {
		a.sendProgress(now)
	}
}

// finish handles the end of a computation of a node that trains alone. If the loop is idle, the computing goroutine takes its turn, which
// applies the step and starts the next. Waking the loop and then that goroutine again would take as long as a small step.
func (a *agent) finish(computed func()) {
	if !a.turn.TryLock() {
		a.queue.post(computed)
		return
	}
	defer a.turn.Unlock()
	a.queue.drain(computed)
	a.endTurn()
	if a.host.Exit() != nil {
		a.queue.post(func() {}) // so that the loop ends
	}
}

func (a *agent) tick(now time.Time) {
	if was := a.host.Node().Views().IsBusy(); a.cfg.Busy != nil && a.cfg.Busy() != was {
		a.host.Busy(!was)
	}
	a.host.Tick()
	a.reportEnd(now)
	if a.statusDue(now) {
		a.updateStatus(now)
		if a.report.remind(now, a.server.status.Load().Progress) {
			a.diagnoseNetwork()
		}
	}
	if a.trained || a.host.Node().Ended() { // before that, Config.Epoch may have no other node to ask
		a.epochs.catchUp(step.CompleteEpochs(a.host.Node().State()))
	}
	if c := &a.report.activity; now.Sub(c.measured) >= time.Second {
		c.measured = now
		if a.cfg.Met != nil {
			a.memory.Store(new(a.host.Node().Views().Memory()))
		}
		a.host.Measured(float32(c.share * c.forecast.Rate()))
	}
	a.report.flushJournal()
}
