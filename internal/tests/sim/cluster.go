package sim

import (
	"encoding/binary"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sort"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// Cluster is a simulated cluster. Everything in it runs in the goroutine of Run.
type Cluster struct {
	opt      Options
	rnd      *rand.Rand
	now      time.Duration
	queue    []event // by descending time
	workload *Workload

	processes []*process // of all nodes, including those that have exited, in start order
	disks     map[string]*disk
	cuts      []*cut
	firewalls map[string]*firewall // by node
	linkRates map[string]linkRate  // by node
	shards    shardStore
	reader    epochReader
	writer    feedWriter
	healed    bool // the safety phase is over: no more faults are injected

	// With a second run: see outsiders.go.
	other        *Cluster          // the run on the same network; nil if there is none
	second       bool              // this is the second run
	inherited    map[string]string // the addresses of some nodes
	founder      string            // the node that was not told to join any other
	adoptions    int               // by nodes of either run
	breaksCopies bool              // no node of this run can copy the start of the other
	incarnations uint64            // those of this run are greater

	checks          checks
	trace           trace
	flipDue         bool             // the time of the planned bit flip has been reached
	faultsAfterFlip []func(*Cluster) // injected within 1.5 s after the bit flip
	flipDonor       bool             // the bit flips in a donor when its state is requested
	flippedVersions map[uint64]bool  // versions at which a bit of the sums has flipped
	restarting      int              // nodes that are about to restart
	events          int
	history         hash.Hash64 // hash of all event times and of the digests of all committed states
	recentFrames    []packet    // a sample of the frames sent, which strayFrame delivers to later groups

	// Set by directed schedules.
	hook func(p *process, e any) // observes each event and effect of a process: see hook.go
	base baseResults

	epochEnded func(step.EpochState) // as in replica.HostConfig

	replaceRead func(p *process, i int, id uint64) uint64 // replaces the ID of a sample that is read
	failRead    func(i int) error                         // returns the error of reading a sample, or nil
	unitTime    func(p *process) time.Duration            // compute time of one microbatch or virtual worker; overrides Options.Compute

	// extraTime returns what a computation takes in addition to its share.
	extraTime func(p *process, a *step.Attempt, r shard.Range) (spotChecks, compiling time.Duration)
}

// epoch is the time at which all clocks start, before their offsets.
var epoch = time.Unix(1_700_000_000, 0)

func newCluster(opt Options) *Cluster {
	c := &Cluster{opt: opt, rnd: newRand(opt.Seed, 0x5eed), workload: opt.Workload, disks: map[string]*disk{}, history: fnv.New64a()}
	c.linkRates, c.flippedVersions = map[string]linkRate{}, map[uint64]bool{}
	c.firewalls = map[string]*firewall{}
	c.shards = shardStore{missingUntil: map[int]time.Duration{}, readers: map[shardKey]*process{}}
	c.trace.on = opt.Trace
	c.checks = newChecks(c)
	c.gossipRound()
	return c
}

func newRand(seed, purpose uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, purpose)) }

// event is a call at a virtual time.
type event struct {
	at time.Duration
	do func()
}

// after schedules a call. Calls at the same time run in the order in which they were scheduled.
func (c *Cluster) after(d time.Duration, do func()) {
	at := c.now + max(0, d)
	i := sort.Search(len(c.queue), func(i int) bool { return c.queue[i].at <= at })
	c.queue = slices.Insert(c.queue, i, event{at, do})
}

// chance returns true with probability p.
func (c *Cluster) chance(p float64) bool { return p > 0 && c.rnd.Float64() < p }

// between returns a random duration in [lo, hi).
func (c *Cluster) between(lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	return lo + time.Duration(c.rnd.Int64N(int64(hi-lo)))
}

// latency returns a random packet delay.
func (c *Cluster) latency() time.Duration {
	f := &c.opt.Faults
	if !c.healed && c.chance(f.Tail) {
		return c.between(f.MaxDelay, f.TailDelay)
	}
	return c.between(f.MinDelay, f.MaxDelay)
}

// maxEvents bounds one schedule: more events mean that nodes exchange messages without progress.
const maxEvents = 4_000_000

// until runs events until the condition holds. It returns false if the bound is reached first.
func (c *Cluster) until(bound time.Duration, done func() bool) bool {
	end := c.now + bound
	for !done() {
		last := len(c.queue) - 1
		if last < 0 || c.queue[last].at > end {
			c.now = end
			return done()
		}
		e := c.queue[last]
		c.now, c.queue = e.at, slices.Delete(c.queue, last, last+1)
		c.addToHistory(uint64(c.now))
		if c.events++; c.events > maxEvents {
			c.checks.fail("livelock", "%d events in %s of virtual time", c.events, c.now)
		}
		e.do()
	}
	return true
}

// addToHistory adds a number to the hash of the history.
func (c *Cluster) addToHistory(n uint64) {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], n)
	_, _ = c.history.Write(b[:]) // a hash never fails
}

// run runs the events of the next d.
func (c *Cluster) run(d time.Duration) { c.until(d, func() bool { return false }) }

// running returns the live processes, and runningThat those of them that fulfil a condition.
func (c *Cluster) running() []*process { return c.runningThat(func(*process) bool { return true }) }

func (c *Cluster) runningThat(condition func(*process) bool) (ps []*process) {
	for _, p := range c.processes {
		if p.alive && condition(p) {
			ps = append(ps, p)
		}
	}
	return ps
}

// anyRunning reports whether a live process fulfils a condition.
func (c *Cluster) anyRunning(condition func(*process) bool) bool {
	return c.latest(func(p *process) bool { return p.alive && condition(p) }) != nil
}

// latest returns the process that started last among those that fulfil a condition, or nil.
func (c *Cluster) latest(condition func(*process) bool) *process {
	for _, p := range slices.Backward(c.processes) {
		if condition(p) {
			return p
		}
	}
	return nil
}

// allExited reports whether no process is running or about to restart.
func (c *Cluster) allExited() bool { return len(c.running()) == 0 && c.restarting == 0 }

// process returns the running process of a node, or nil.
func (c *Cluster) process(id string) *process {
	return c.latest(func(p *process) bool { return p.alive && p.id == id })
}

// listenerAt returns the running process that listens at an address, or nil.
func (c *Cluster) listenerAt(addr string) *process {
	return c.latest(func(p *process) bool { return p.alive && p.addr == addr })
}

// lastAt returns the last process that has listened at an address, or nil.
func (c *Cluster) lastAt(addr string) *process {
	return c.latest(func(p *process) bool { return p.addr == addr })
}

// Result is the outcome of one schedule.
type Result struct {
	Seed     uint64
	Failure  *Failure      // nil if all checks passed
	Virtual  time.Duration // elapsed virtual time
	Formed   time.Duration // from the last fault until one view had all nodes; 0 if training ended earlier
	Ended    time.Duration // from the last fault until the last node exited
	Faults   []string      // kinds of the injected faults, in order
	Events   int
	History  uint64 // hash of all event times and of what each node committed; independent of texts
	Finished int    // nodes that exited with the final state
	Trace    []string

	Adoptions int // restarts of a node in another run
}

// Failure describes a failed check.
type Failure struct {
	Check string // name of the check, see checks
	Text  string
}

func (f *Failure) Error() string { return f.Check + ": " + f.Text }

// Run runs one schedule. In the first phase, nodes start, faults are injected, and the checks must hold (safety). In
// the second, nothing fails, and all nodes must form one view and finish within a time limit (liveness). With
// Options.Stay, a third phase follows in which late nodes must obtain the final state.
func Run(opt Options) *Result {
	return runScript(opt, func(c *Cluster) {
		c.startNodes()
		c.drawFaults()
		c.run(c.opt.Faults.Last)
	})
}

// runScript runs a schedule whose first phase is a function. The second phase is that of Run.
func runScript(opt Options, script func(*Cluster)) *Result {
	c := newCluster(opt)
	defer c.abandonPasses()
	r := &Result{Seed: opt.Seed}
	r.Failure = c.catch(func() {
		script(c)
		c.healAndFinish(r)
	})
	r.Virtual, r.Events, r.Trace, r.Faults, r.History = c.now, c.events, c.trace.lines, c.trace.faults, c.history.Sum64()
	r.Adoptions = c.adoptions
	return r
}

// catch calls do and returns the failed check or the panic that ended it, if any.
func (c *Cluster) catch(do func()) (f *Failure) {
	defer func() {
		switch caught := recover().(type) {
		case nil:
		case *Failure:
			f = caught
		default:
			f = &Failure{"panic", fmt.Sprintf("%v\n%s", caught, debug.Stack())}
		}
	}()
	do()
	return nil
}

// healAndFinish is the second phase.
func (c *Cluster) healAndFinish(r *Result) {
	c.heal()
	healed := c.now
	if !c.until(c.opt.FormBound, c.inOneView) {
		c.checks.fail("liveness", "no view of all nodes within %s after the last fault: %s", c.opt.FormBound, c.status())
	}
	if len(c.running()) > 0 {
		r.Formed = c.now - healed
	}
	c.speedUp()
	if !c.until(c.opt.EndBound, c.ended) {
		c.checks.fail("liveness", "training did not end within %s after the view of all nodes: %s", c.opt.EndBound, c.status())
	}
	if c.opt.Stay {
		c.joinFinishedRun()
	}
	if !c.until(endLimit, c.allExited) {
		c.checks.fail("liveness", "not all nodes have exited %s after the end of training: %s", endLimit, c.status())
	}
	r.Ended = c.now - healed
	r.Finished = c.checks.atTheEnd()
}

func (c *Cluster) startNodes() {
	for i := range c.opt.Nodes {
		id := fmt.Sprintf("node-%d", i+1)
		c.after(c.between(0, 300*time.Millisecond), func() { c.start(id, c.opt.Nodes) })
	}
	c.run(300 * time.Millisecond)
}

// inOneView reports whether one view consists of exactly the running nodes that don't stay outside, or all
// nodes have finished.
func (c *Cluster) inOneView() bool {
	living := c.running()
	if c.hasEnded() || len(living) == 0 {
		return c.ended()
	}
	if living = slices.DeleteFunc(living, (*process).staysOutside); len(living) == 0 {
		return false
	}
	first := living[0].view()
	return first != nil && first.World() == len(living) && !slices.ContainsFunc(living, func(p *process) bool { return !first.Equal(p.view()) })
}

// status describes the state of each running node.
func (c *Cluster) status() (s string) {
	for _, p := range c.running() {
		v := p.view()
		where := "in no view"
		if v != nil {
			where = "in " + viewText(v)
		} else if p.onStandby() {
			where = "on standby"
		}
		waits := p.host.Node().Waiting(p.now())
		s += fmt.Sprintf("\n  %s at version %d %s", p.name(), p.state().Transition, where)
		if waits != "" {
			s += ", waiting for " + waits
		}
	}
	return s
}
