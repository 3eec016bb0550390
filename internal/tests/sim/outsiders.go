package sim

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// A node that has trained must not be ended or stalled by one that has not joined its run. The outsiders here are
// joining nodes with a slow link or without the data, and the nodes of a second run.

// outsiderPause is Options.MaxPause of the random schedules. The members accept to lose 5 s by a joining node, which
// may measure its link for some seconds first, and a lost member costs a timeout.
const outsiderPause = 15 * time.Second

// onlyOutsiders makes outsiders the only incidents, in a run of about a minute.
func (o *Options) onlyOutsiders() {
	copyInView := o.Faults.CopyInView
	o.joinsAndLeavesOnly()
	o.NoFailures, o.MaxPause, o.SegmentBytes = false, outsiderPause, 4096
	f := &o.Faults
	f.First, f.Last, f.CopyInView, f.Weights = 4*time.Second, 30*time.Second+f.Last, copyInView, Weights{}
	o.Compute = 400 * time.Millisecond
	f.addOutsiders()
}

func (f *Faults) addOutsiders() {
	f.Weights["slow-joiner"], f.Weights["slow-data"], f.Weights["second-run"], f.Weights["wrong-job"] = 12, 3, 6, 2
}

func (p *process) hasTrained() bool { return len(p.commits) > 0 }

// trains reports whether the run has begun, and is not finished.
func (c *Cluster) trains() bool {
	return c.anyRunning(func(p *process) bool { return p.hasTrained() && p.state().Next != step.Done })
}

// weightOf returns the bytes of a frame that take time on a slow link. With a bound on the pause, these are only its
// elements and its rows of sparse tables: the rest is negligible in real models, but exceeds the gradient of these
// workloads.
func (c *Cluster) weightOf(pkt packet) int {
	if c.opt.MaxPause == 0 {
		return len(pkt.raw)
	}
	switch f := parse(c, pkt.raw); {
	case f.Kind == allreduce.Reduce, f.Kind == allreduce.Gather, f.Kind == allreduce.Share:
		return len(f.Payload)
	case f.Kind == allreduce.Header && f.Segment > 0: // a leading piece of a header, which only rows make so long
		return len(f.Payload)
	case f.Kind == allreduce.Header:
		return step.AttachedRowBytes(c.workload.Task, f.Payload)
	}
	return 0
}

// --- joining nodes ---

// everyNode makes a new node wait until it has found the members, and not only another new node.
const everyNode = 100

// joinSlowly starts a node over whose link the state takes between a third of a second and five minutes.
func (c *Cluster) joinSlowly() {
	if c.opt.MaxPause > 0 && !c.trains() {
		return
	}
	seconds := math.Pow(1000, c.rnd.Float64()) / 3
	rate := float64(c.workload.Task.StateBytes()) / seconds
	id := fmt.Sprintf("late-%d", len(c.processes)+1)
	c.limitLink(id, []linkRate{{rate, rate}, {up: rate}, {down: rate}}[c.rnd.IntN(3)])
	c.start(id, everyNode)
}

// joinWithoutData starts a node that computes nothing before it has copied the data.
func (c *Cluster) joinWithoutData() {
	if c.opt.MaxPause == 0 || !c.trains() { // with other faults, the members may need it
		return
	}
	if p := c.startWith(view.CopyingData, fmt.Sprintf("late-%d", len(c.processes)+1), everyNode); p.alive {
		p.dataStalls = true
		p.copyData(c.between(time.Second, time.Minute))
	}
}

// leftOut checks a node's report that its link is too slow.
func (k *checks) leftOut(p *process, text string) {
	if !p.wasLeftOut && p.generation > 0 { // the pause of another node may follow without a step in between
		k.progress.pausedAt = k.c.now
	}
	p.wasLeftOut, p.donorVersion = true, 0
	if o := &k.c.opt; (o.NoFailures || o.MaxPause > 0) && len(k.c.linkRates) == 0 && !k.c.healed {
		k.fail("left-out", "%s, although no link is slow: %s", p.name(), text)
	}
}

// --- a second run ---

const (
	lockstep        = 20 * time.Millisecond // by which the clock of the second run may lag
	wrongJobExitsIn = 10 * time.Second
)

// startSecondRun starts one or two nodes of another run, at the addresses of lost nodes if there are any. Their names
// come before, equal or follow those of the first run. Gossip joins the two runs at once or some seconds later.
func (c *Cluster) startSecondRun() {
	other := c.secondRun()
	if other == nil {
		return
	}
	members := c.runningThat((*process).hasTrained)
	isSlow := func(p *process) bool { return p.view() != nil && (p.copiesData || c.linkRates[p.id] != linkRate{}) }
	if len(members) > 1 && !c.anyRunning(isSlow) { // or else the others may have to copy the state from a slow member
		members[c.rnd.IntN(len(members))].kill(killed)
	}
	prefix := []string{"a", "node", "z"}[c.rnd.IntN(3)]
	other.founder = prefix + "-1"
	lost := slices.DeleteFunc(slices.Clone(c.processes), func(p *process) bool { return c.listenerAt(p.addr) != nil })
	for i, nodes := 0, 1+c.rnd.IntN(2); i < nodes; i++ {
		id := fmt.Sprintf("%s-%d", prefix, i+1)
		if i < len(lost) && !c.opt.Faults.FixedPorts {
			other.inherited[id] = lost[len(lost)-1-i].addr
		}
		other.start(id, nodes)
	}
	c.after(c.between(0, 5*time.Second)*time.Duration(c.rnd.IntN(2)), c.mergeGossip)
}

// joinWithWrongJob starts a new node of another run that is told to join this one. It must exit.
func (c *Cluster) joinWithWrongJob() {
	if c.opt.MaxPause == 0 || !c.trains() || c.secondRun() == nil {
		return
	}
	p := c.other.start([]string{"a", "z"}[c.rnd.IntN(2)], 2)
	c.mergeGossip()
	c.after(wrongJobExitsIn, func() {
		if p.exit == nil && !c.healed && c.anyRunning((*process).hasTrained) {
			c.checks.fail("error", "%s has the wrong job, and has not exited after %s", p.name(), wrongJobExitsIn)
		}
	})
}

// secondRun returns a new cluster without faults on the network of c. It returns nil if there is one already.
func (c *Cluster) secondRun() *Cluster {
	if c.other != nil || c.opt.OtherWorkload == nil {
		return nil
	}
	c.other = newCluster(Options{
		Seed: c.opt.Seed, Workload: c.opt.OtherWorkload, Compute: max(c.opt.Compute, 400*time.Millisecond),
		Faults: LatencyOnly(), SegmentBytes: 4096, MaxPause: c.opt.MaxPause,
	})
	c.other.other, c.other.second, c.other.incarnations, c.other.inherited = c, true, 1000, map[string]string{}
	var advance func()
	advance = func() {
		c.other.run(lockstep)
		if !c.healed && (len(c.other.running()) > 0 || c.hasRelative()) {
			c.after(lockstep, advance)
		}
	}
	c.after(lockstep, advance)
	return c.other
}

// foreignListenerAt returns the process of the other run that listens at an address, or nil.
func (c *Cluster) foreignListenerAt(addr string) *process {
	if c.other == nil || c.healed {
		return nil
	}
	return c.other.listenerAt(addr)
}

// mergeGossip tells the nodes of each run about those of the other, once a second until the faults end.
func (c *Cluster) mergeGossip() {
	if c.healed {
		return
	}
	c.hearOf(c.other)
	c.other.hearOf(c)
	c.after(time.Second, c.mergeGossip)
}

// hearOf gives the nodes of c the facts of another run. A node gets these from the nodes of its own run, if it has any.
func (c *Cluster) hearOf(other *Cluster) {
	for _, p := range c.running() {
		for _, o := range p.others() {
			if c.gossipReaches(o, p) {
				p.learn(o, o.fact, o.facts)
			}
		}
		for _, o := range other.processes {
			switch belief := p.beliefAbout(o); {
			case o.alive:
				p.learn(o, o.fact, o.facts)
			case belief.up:
				belief.up = false
				p.handle(func() { p.host.Down(o.fact, o.exit != nil) })
			}
		}
	}
}

// explainsOutsider reports whether an outsider may exit with an error: a node that was left out until the end of the
// run, or a new one that has found another run and no node that has begun its own, or adopts a relative.
func (k *checks) explainsOutsider(p *process, err error) bool {
	if errors.Is(err, replica.ErrTooLate) {
		return p.wasLeftOut
	}
	if k.c.hasRelative() && isAdoption(err) { // Cluster.restart checks what follows
		return p.state().Transition == 0 // see adoption.HasTrained
	}
	isNew := p.state().Transition == 0 && p.generation == 0 && !p.fact.Founder
	mayBeAlone := k.c.opt.MaxPause == 0 || !k.c.anyRunning((*process).hasTrained)
	if k.c.second {
		mayBeAlone = k.c.founder == ""
	}
	return errors.As(err, new(*replica.IncompatibleError)) && isNew && mayBeAlone
}

// --- the members' pause ---

// progress is the greatest version that any node has committed, and when that was.
type progress struct {
	version  uint64
	at       time.Duration
	pausedAt time.Duration // when the current pause began: at that commit, or when a joining node was left out
}

// standbyWait is the documented time for which members wait while a node on standby copies the final state.
const standbyWait = 10 * time.Minute

// pausesInARow bounds the sum of the pauses between two steps, in units of Options.MaxPause.
const pausesInARow = 2

func (g *progress) advance(now time.Duration, version uint64) {
	if version > g.version {
		*g = progress{version, now, now}
	}
}

// pauses checks Options.MaxPause. It is called once a second.
func (k *checks) pauses() {
	c, limit := k.c, k.c.opt.MaxPause
	if limit == 0 || c.healed {
		return
	}
	// A node on standby is no outsider, and the members wait for its copy of the final state.
	standbyLacksEnd := c.anyRunning(func(p *process) bool {
		return p.hasTrained() && p.fact.Standby && p.state().Next != step.Done
	})
	for _, p := range c.runningThat((*process).hasTrained) {
		isLate := c.now-k.progress.pausedAt > limit || c.now-k.progress.at > pausesInARow*limit
		if p.state().Next != step.Done && p.version == k.progress.version && isLate {
			k.fail("pause", "no step for %s: %s", c.now-k.progress.at, c.status())
		}
		if p.state().Next == step.Done && p.endedAt == 0 {
			p.endedAt = c.now
		}
		if standbyLacksEnd {
			p.standbyAt = c.now
		}
		exitBy := min(max(p.endedAt, p.standbyAt), p.endedAt+standbyWait) + limit
		if p.endedAt > 0 && c.now > exitBy && !c.opt.Stay {
			k.fail("pause", "%s has not exited %s after its last step: %s", p.name(), c.now-p.endedAt, c.status())
		}
	}
}
