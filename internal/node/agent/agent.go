package agent

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// Run trains until the run is finished, ctx is canceled (the node leaves after the current step), or this node fails, which is the error.
// The other nodes continue without it.
//
// Run restarts the node with a new incarnation if it adopts another run, if that run is gone before the node has its
// data, if its default name is taken, if it is behind its feed, or if it is expelled for incorrect results.
// replica.Restarts has the limits. It also restarts if one of several cards fails: see cards.
func Run(ctx context.Context, cfg Config) (report.Result, error) {
	if err := step.CheckArithmetic(); err != nil {
		return report.Result{}, err
	}
	checked, err := cfg.withDefaults()
	if err != nil {
		return report.Result{}, err
	}
	if cfg.cards, err = findCards(cfg); err != nil {
		return report.Result{}, err
	}
	if cfg.ReserveProc && checked.Threads >= runtime.GOMAXPROCS(0) {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(checked.Threads + 1))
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
	seeds, number := cfg.Gossip.Join, 1
	cfg.port = new(chosenPort)
	var restarts replica.Restarts
	for {
		a, err := newAgent(cfg, restarts)
		if err != nil {
			return report.Result{}, err
		}
		r, err := a.run(ctx)
		if !a.startsAgain {
			return r, err
		}
		if ctx.Err() != nil || a.server.stopped.Load() != nil {
			return cfg.abandonRestart(r, err)
		}
		restarts = a.restarts
		cfg.carryOver(a, err, seeds)
		if a.renames {
			number++
			cfg.Gossip.Name = rundir.Numbered(cfg.BaseName, number)
			checked.Log.Info("another node has the same name; restarting with a numbered name", "name", cfg.Gossip.Name)
		}
		var failed error
		if a.adopted != nil {
			failed = cfg.adopt(ctx, a.adopted)
		} else if errors.Is(err, errAdoptedRunGone) {
			failed = cfg.forgetPeerData()
		}
		if failed != nil {
			return cfg.abandonRestart(r, failed)
		}
	}
}

// carryOver changes the configuration to that of the incarnation after a. seeds is the first Gossip.Join.
func (cfg *Config) carryOver(a *agent, ended error, seeds []string) {
	cfg.Gossip.Incarnation = 0
	cfg.wasFounder = cfg.wasFounder || a.isFounder()
	if a.lastPeers != nil { // they may have joined this node, which then knows them by no seed
		cfg.Gossip.Join = slices.Concat(seeds, a.lastPeers)
	}
	if a.usesFallback { // the others depend on this node's data
		cfg.Task, cfg.FromPeers = cmp.Or(a.hostTask, a.task), nil
	}
	yields := errors.As(ended, new(*replica.AdoptError)) // even if the copy has failed, the others leave that run too
	if yields || errors.Is(ended, errAdoptedRunGone) {
		cfg.fork = nil
	}
}

// abandonRestart sends and returns the result that an incarnation has withheld because it expected a successor.
func (cfg Config) abandonRestart(r report.Result, err error) (report.Result, error) {
	r.Error = err.Error()
	if cfg.Line != nil {
		cfg.Line(report.Line{Result: &r})
	}
	return r, err
}

// agent is one incarnation of a node: a Host and its World. The goroutine of run owns it; see the package comment for the
// exceptions.
type agent struct {
	cfg     Config
	log     *slog.Logger
	task    *step.Task // nil on a node without data until it has found the dataset
	self    view.Fact  // name, incarnation and address; the Host has the rest
	started time.Time
	returns int // number of earlier incarnations of this node that were expelled

	host        *replica.Host
	turn        sync.Mutex // held by the goroutine that handles events: see finish
	queue       *queue     // functions for the loop
	group       *rpc.Group // of the running view; nil if there is none
	engine      *step.Engine
	pool        *step.Pool // the threads of engine
	saver       *saver
	reads       *retrier            // of samples
	inbox       *inbox.Inbox        // nil unless the task has a feed
	donor       replica.DonorLimits // see checkMemory
	lacksCopies bool                // it has no memory for the copies of a large state that standby needs
	heldUnits   int                 // that it has memory for: see step.Task.Room

	// For a node with a card.
	card       devices.Card
	device     device.Device // nil for the CPU
	hostTask   *step.Task    // task without the device, which ends with this incarnation; nil until load has set it
	localNodes int           // this one and its siblings
	siblings   *siblings     // nil until they are started

	// For a task with remote shards.
	lenders     atomic.Pointer[[]replica.Lender] // of the last computation
	localized   shard.Range                      // the shards for which the data cache is prepared
	wantedCache int64                            // the largest size of that cache that a warning has asked for
	room        cacheRoom

	epochEnded chan struct{} // see copyTestRows; nil unless the task reads a table in place

	schedule        allreduce.Algorithm // of the last update; Auto before the first
	scheduleIgnored bool                // the last group could not use Settings.AllReduce

	report        *reporter
	epochs        *epochWatcher // nil without Config.Epoch
	trained       bool          // this incarnation has taken part in a step
	losses        *losses
	batchLogs     []report.BatchLog // that are not sent yet
	batchLogBytes int               // of the results in these
	base          *base
	statusAt      time.Time // of the last Status
	progressAt    time.Time // of the last Progress line

	gossip     *cluster.Gossip
	ip         atomic.Pointer[netip.Addr] // at which other nodes reach this machine; nil until it is known
	unanswered string                     // the addresses at which no other node answers; empty if this node doesn't wait for that
	server     *server
	client     *rpc.Client
	peers      *peerData

	usesFallback bool // task is from FromPeers.Fallback or FromPeers.SharedFit

	ctx    context.Context // of calls and computations; ends in stop
	cancel context.CancelFunc
	calls  sync.WaitGroup // all goroutines that this package starts for ctx

	training  context.Context         // ends when the node has to leave or stop
	interrupt context.CancelCauseFunc // makes the node leave, from any goroutine
	runIsOver atomic.Bool             // a node has left the joined run with its final state
	stopCopy  *checkpoint.Snapshot    // see describeCopy

	offers   atomic.Int32                // the number of running offers: see epochOfferer
	fetching atomic.Bool                 // Fetch is copying a checkpoint
	memory   atomic.Pointer[view.Memory] // for Config.Met
	dataCopy atomic.Pointer[dataCopy]    // nil unless the node is copying the data
	scorers  []view.Fact                 // see noteScorers

	named    atomic.Bool   // see checkName
	overload atomic.Uint32 // see watchLoad

	assessed chan *report.Assessment // nil before startAssessment

	hashing       bool        // see hashModel
	endReported   bool        // see reportEnd
	faultInjected atomic.Bool // Config.Flip has flipped its bit
	runData       [32]byte    // data fingerprint of the run that openPeerData found; zero if it has not searched
	lastPeers     []string    // gossip addresses of the other nodes at the end

	// The results of planRestart.
	restarts    replica.Restarts
	startsAgain bool
	renames     bool
	adopted     *Adopted // nil if the node keeps its run
}

func newAgent(cfg Config, restarts replica.Restarts) (*agent, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	j, err := journal.OpenThrough(cfg.Dir, cfg.journalWriter)
	if err != nil {
		return nil, err
	}
	log := cfg.Log.With("node", cfg.Gossip.Name)
	a := &agent{
		cfg: cfg, log: log, task: cfg.Task, started: time.Now(), queue: newQueue(), base: &base{},
		returns: restarts.Returns, restarts: restarts, localNodes: 1,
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
	defer func() {
		a.report.close()
		if a.cfg.Unjournaled != nil {
			a.cfg.Unjournaled(a.report.journal.Unwritten())
		}
	}()
	defer a.closeCard()
	defer func() { a.epochs.close() }() // start sets it
	training, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	a.training, a.interrupt = training, interrupt
	if a.task == nil {
		if err := a.openPeerData(training); err != nil {
			return a.endWithoutData(ctx, err)
		}
	}
	if err := a.openCard(ctx); err != nil {
		a.stop()
		return report.Result{}, err
	}
	loaded := a.remindOf(func() string { return "the checkpoints in " + a.cfg.Checkpoints + " to be read" })
	state, err := a.load(ctx)
	loaded()
	if err == nil {
		err = a.start(state)
	}
	if err != nil {
		a.stop()
		a.startsAgain = a.survivesCard(err)
		return report.Result{}, err
	}
	defer a.cfg.Health.gone()
	a.loop(training, ctx)
	a.sendBatchLogs()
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
			a.startSiblings(parent)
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
	a.server.setPong(a.host, a.group)
	a.cfg.Health.turn(a.host.Node(), a.hasSourceOrCopy())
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
	a.announceHelp()
	a.host.Tick()
	a.sendBatchLogs()
	a.reportEnd(now)
	if a.statusDue(now) {
		a.updateStatus(now)
		if a.report.remind(now, a.remindableProgress()) {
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
