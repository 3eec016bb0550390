package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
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
	"github.com/dlnode/dlnode/internal/node/rundir"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/train/report"
)

// Config says how a node takes part in a run. Only Task determines the trained model.
type Config struct {
	Task      *step.Task // what to train; nil if FromPeers is set
	FromPeers *FromPeers // makes the task from the data of other nodes

	// Gossip has the node's name, its addresses and the nodes to join. If Incarnation is 0, Run chooses a random one.
	Gossip        cluster.Config
	GRPC          string // address on which the server listens; "" is the host of Gossip.Bind and any free port
	AdvertiseGRPC string // host:port under which other nodes reach the server; "" is the address on which it listens
	Zone          string // nodes of one zone are neighbours in the all-reduce

	// TLS protects the calls between nodes. It serves both ends, which must check each other. nil: certificates are made from
	// Gossip.Secret, if there is one. Processes of one user on one machine call each other without TLS.
	TLS *tls.Config

	Dir         string // run directory of this node, for its journal; no other process may use it
	Locked      bool   // the caller has locked Dir
	Checkpoints string // directory for checkpoints; training resumes from the newest
	Threads     int    // number of threads that compute; 0 is GOMAXPROCS
	MinNodes    int    // with fewer nodes, training waits; 0 is the value of the job
	Expect      int    // number of nodes to wait for before the first step of the run

	// ExpectFor is how long to wait for Expect nodes, and for one of Gossip.Join to answer, before training begins without
	// them. 0 is 10 s; but the first step of a run then waits for one of Gossip.Join without a limit, since their addresses
	// may be wrong.
	ExpectFor time.Duration

	// Mirror copies the checkpoints elsewhere, and back to this node if there are newer ones. nil is none. The caller closes it
	// after Run, which does not wait for the last copy.
	Mirror *mirror.Mirror

	// Stay keeps the node up when the run is finished, until the context of Run ends. It gives the final state to nodes that come
	// later, and answers calls for its Status. Otherwise Run returns when the run is finished.
	Stay bool

	// NoStandby makes all nodes train. Otherwise nodes that slow the others down go on standby: they leave the all-reduce, hold a
	// recent state, and take over when they are needed. A node with NoStandby never goes on standby, and sends no other node there.
	NoStandby bool

	Flip *fault.Flip // fault to inject, for tests; nil is none
	Even bool        // all nodes compute equally many microbatches, for measurements; must be the same on all nodes

	Health *Health // learns how the node is; nil is none

	// AllLosses makes the journal hold the loss of every step of the run. Those of the steps that this node did not take part in, as it
	// joined late or was away, come from the journals of the other nodes.
	AllLosses bool

	// Epoch gets each epoch of the run that has ended and, if the job validates, was evaluated: on every node and in order, with the
	// parameters at that moment and the last gradient. Epochs that this process was not there for have their results only, such as
	// those before a node joined or a run was resumed; so have some epochs that end while Epoch is still busy with others. After a
	// rollback, an epoch can come again. Calls have a goroutine of their own: training waits for a copy of the parameters, not for
	// Epoch, and Run returns after the last call. Gradient and copies take 12 bytes for each parameter, and 8 more while Epoch is busy
	// with another epoch. A panic in Epoch is logged, and training continues. nil is none.
	Epoch func(step.EpochState)
	// WithoutGradient says that Epoch needs no gradients. Then it takes a third of that memory.
	WithoutGradient bool

	// HTTP is the address of the node's live page, such as http://127.0.0.1:7001, which the node only reports. A host that stands for all
	// addresses of the machine is replaced by that of the gRPC server.
	HTTP string

	// Status gets each new Status, twenty times a second, on the goroutine that trains. It must return at once, and nobody may change
	// the Status. nil is none.
	Status func(*report.Status)

	// Past lets the caller tell other nodes, and ask them, what has happened in the run. nil is a new one.
	Past *Past

	Log  *slog.Logger // nil is no log
	Line func(Line)   // gets each report, always from the same goroutine; it may block. nil is none

	fs    checkpoint.FS // for tests; nil is the operating system's
	brake brake.Wait    // for tests; nil is none
	fork  *joinedFork   // that this node joins after it was started for another run; nil if it does not
}

// Brake lets a test slow down the node of a Config. It is no method, since programs would get that with train.Config.
func Brake(cfg *Config, f brake.File) (err error) {
	cfg.brake, err = f.For(cfg.Dir)
	return err
}

// ConfigError says what is wrong with a Config.
type ConfigError struct{ Err error }

func (e *ConfigError) Error() string { return e.Err.Error() }
func (e *ConfigError) Unwrap() error { return e.Err }

// withDefaults checks a Config and replaces zero values.
func (cfg Config) withDefaults() (Config, error) {
	if cfg.Threads == 0 {
		cfg.Threads = runtime.GOMAXPROCS(0)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Gossip.Incarnation == 0 {
		cfg.Gossip.Incarnation = cluster.NewIncarnation()
	}
	if cfg.Past == nil {
		cfg.Past = NewPast()
	}
	cfg.Gossip.Wait = true
	cfg.Gossip.Log = cfg.Log
	cfg.HTTP = cfg.pageOutside()
	if n := len(cfg.Gossip.Name); n == 0 || n > 64 || strings.ContainsAny(cfg.Gossip.Name, "#/ ") {
		return cfg, &ConfigError{fmt.Errorf("node name %q: want 1 to 64 characters, without '#', '/' and spaces", cfg.Gossip.Name)}
	}
	if a := cluster.Bracket(cfg.GRPC); a != "" {
		cfg.GRPC = a
		if _, _, err := net.SplitHostPort(a); err != nil {
			return cfg, &ConfigError{fmt.Errorf("address of the gRPC server %q: want host:port", a)}
		}
	}
	if a := cfg.AdvertiseGRPC; a != "" {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return cfg, &ConfigError{fmt.Errorf("advertised address of the gRPC server %q: want host:port", a)}
		}
	}
	if (cfg.Task == nil) == (cfg.FromPeers == nil) {
		return cfg, &ConfigError{errors.New("set either Task or FromPeers")}
	}
	if cfg.Task != nil && cfg.Task.LacksWeights() {
		return cfg, &ConfigError{step.ErrNoWeights}
	}
	if err := cfg.Gossip.Validate(); err != nil {
		return cfg, &ConfigError{err}
	}
	return cfg.protected()
}

// Run takes part in training until the run is finished, ctx ends (the node leaves after the current step), or this node can't
// continue, which is the error. The other nodes continue without it.
//
// If the others expel the node because it computed wrongly, Run starts it again, with a new incarnation and the state of the
// others. After view.MaxReturns returns it ends with a *replica.ExpelledError. Run also starts a node again that finds a fork of
// its run: see adoptFork.
func Run(ctx context.Context, cfg Config) (Result, error) {
	if err := step.CheckArithmetic(); err != nil {
		return Result{}, err
	}
	if _, err := cfg.withDefaults(); err != nil {
		return Result{}, err
	}
	if !cfg.Locked {
		lock, err := rundir.Acquire(cfg.Dir, "node "+cfg.Gossip.Name)
		if errors.As(err, new(*rundir.InUseError)) {
			return Result{}, &ConfigError{err}
		}
		if err != nil {
			return Result{}, err
		}
		defer lock.Release() // the process releases it in any case
	}
	seeds := cfg.Gossip.Join
	for returns := 0; ; {
		a, err := newAgent(cfg, returns)
		if err != nil {
			return Result{}, err
		}
		r, err := a.run(ctx)
		switch {
		case ctx.Err() != nil:
			return r, err
		case a.fork != nil:
			if cfg, err = cfg.joining(a.fork); err != nil {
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
	task    *step.Task // nil on a node without data until it has found them
	self    view.Fact  // name, incarnation and address; the Host has the rest
	started time.Time
	returns int // number of earlier incarnations of this node, all expelled

	host   *replica.Host
	queue  *queue     // functions for the loop
	group  *rpc.Group // of the running view; nil if there is none
	engine *step.Engine
	pool   *step.Pool // the threads of engine
	saver  *saver

	report     *reporter
	epochs     *epochWatcher // nil without Config.Epoch
	trained    bool          // this incarnation has taken part in a step
	losses     *losses
	speed      speed
	progressAt time.Time // of the last Progress line

	gossip     *cluster.Gossip
	ip         atomic.Pointer[netip.Addr] // under which others reach this machine; nil until that is known
	unanswered string                     // the addresses at which no other node answers; empty if this node doesn't wait for that
	server     *server
	client     *rpc.Client
	peers      *peerData

	ctx    context.Context // of calls and computations; ends in stop
	cancel context.CancelFunc
	calls  sync.WaitGroup // all goroutines that this package starts for ctx

	named atomic.Bool // see checkName

	endReported   bool        // see reportEnd
	faultInjected atomic.Bool // Config.Flip has flipped its bit
	runData       [32]byte    // fingerprint of the data of the run that openPeerData has found; zero if it has not looked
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
		cfg: cfg, log: log, task: cfg.Task, started: time.Now(), returns: returns, queue: newQueue(),
		report: &reporter{node: cfg.Gossip.Name, log: log, journal: j, parent: newLineSender(cfg.Line), epochs: map[int]bool{}},
	}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	a.losses = newLosses(filepath.Join(cfg.Dir, journal.FileName), j)
	cfg.Past.Tell(pastLosses, a.losses.encode)
	a.server = newServer(a)
	return a, nil
}

// run is one incarnation from start to end.
func (a *agent) run(ctx context.Context) (Result, error) {
	defer a.report.close()
	defer func() { a.epochs.close() }() // start sets it
	if a.task == nil {
		if err := a.openPeerData(ctx); err != nil {
			return a.endWithoutData(err)
		}
	}
	state, err := a.load(ctx)
	if err == nil {
		err = a.start(state)
	}
	if err != nil {
		a.stop()
		return Result{}, err
	}
	defer a.cfg.Health.gone()
	a.loop(ctx)
	return a.end()
}

// tickInterval is the time between two calls of Host.Tick.
const tickInterval = 50 * time.Millisecond

// loop passes events to the Host until it exits. When ctx ends, the node leaves after the current step.
func (a *agent) loop(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	defer a.cfg.Health.loopEnded()
	var events []func()
	leave := ctx.Done()
	a.host.Begin()
	for a.host.Exit() == nil {
		select {
		case <-a.queue.filled:
			events = a.queue.take(events)
			for _, f := range events {
				f()
			}
		case now := <-tick.C:
			a.tick(now)
		case <-leave:
			leave = nil
			a.host.Leave()
		}
		a.server.setPong(a.host.Pong(), a.group)
		a.cfg.Health.turn(a.host.Node())
		if now := time.Now(); now.Sub(a.progressAt) >= progressInterval && !a.endReported {
			a.sendProgress(now)
		}
	}
}

func (a *agent) tick(now time.Time) {
	a.host.Tick()
	a.reportEnd(now)
	a.updateStatus(now)
	if a.trained || a.host.Node().Ended() { // before, there may be no other node yet for Config.Epoch to ask
		a.epochs.catchUp(step.CompleteEpochs(a.host.Node().State()))
	}
	if a.speed.due() {
		a.host.Measured(float32(a.speed.ofNode()))
	}
	a.report.flushJournal()
}
