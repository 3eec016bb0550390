package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// meter measures the updates of a view, for the cost model of package speedup. Every member has one; that of the coordinator
// decides which nodes train.
type meter struct {
	warm    bool       // the first update is over, which includes connecting and copying
	window  timing     // the updates since the last choice
	all     timing     // those before, older ones with less weight
	waited  float64    // for data, by sample, in the last whole window
	costs   [][]uint16 // the costs of the units in the last few updates, if they are unequal
	choice  speedup.Choice
	windows int           // that have ended
	before  price         // of the view before, if that ended because members went on standby; else zero
	rested  []view.Node   // these members
	loading time.Duration // the waits for data that were taken for the loading of new shards
}

// A window has at least windowUpdates updates and lasts at least windowTime. Two windows in a row must agree on a change.
const (
	windowTime      = time.Second
	windowUpdates   = 2
	undoWindows     = 4   // number of windows in which a view is compared with the one whose members it put on standby
	longWaits       = 0.1 // the fraction of the updates' time from which waits for data extend that comparison
	undoneDecisions = 200 // a reverted choice is not repeated for the duration of this many decisions
	keptCosts       = 8   // the number of updates whose costs are kept
	windowWeight    = 0.9 // of all earlier windows in a report, when another one is added

	// longCompilation is the time from which a compilation keeps an update from being measured. The other members would
	// take their wait for a slow network.
	longCompilation = windowTime / 20

	// loadTime is how long the members of a new view may wait for their shards, before such waits count.
	loadTime = 10 * time.Second
)

// timing holds sums over updates, in seconds. It keeps sums, not medians, since stalls reduce throughput: those of a link that has used up
// its burst, or of a process that has used up its CPU quota.
type timing struct {
	updates, steps, samples float64
	units                   int     // of the largest update
	took                    float64 // from one commit to the next, without waits for data
	waited                  float64 // for data, in addition
	update                  float64 // from a commit to the next computation
	slowest                 float64 // computing, on the slowest rank of each update
	lockstep                float64 // what the exchanges add to that
	ranks                   []rankTiming
}

type rankTiming struct {
	took    float64 // computing
	samples float64 // that one of its threads computed meanwhile
	threads int
}

// measured is what a node remembers of the speed of its cluster.
type measured struct {
	report  *report.Speedup // nil before the first update, and for a single node
	own     view.Reserve    // this node's speed and link in its last view
	alone   price           // when it last trained alone; zero if it has not
	windows int             // since it last returned from standby
	undone  undoneRest      // the last one of this node as the coordinator
	whole   wholeRun

	lockstep lockstepMemory

	uncached map[string]reportedRoom // see uncachedBy

	hasReportedIdleDevice bool
}

// undoneRest is a choice that was reverted because the members were slower without some nodes.
type undoneRest struct {
	rested []view.Node
	price  price     // without them
	waited bool      // for data, which would be the same without other nodes
	until  time.Time // when this expires
}

// Speedup compares the cluster with its fastest node. It returns nil if there is only one node, or nothing is measured yet.
// Once the run is finished, it covers all steps that this node has taken part in.
func (n *Node) Speedup() *report.Speedup {
	if w := n.measured.whole; n.state.Next == step.Done && w.last != nil && w.to == n.state.Step {
		return w.report()
	}
	return n.measured.report
}

// measure records the times of a committed attempt, and lets the coordinator choose at the end of a window.
func (n *Node) measure(now time.Time, vd *step.Verdict) {
	g, m := n.gen, &n.gen.meter
	n.measured.whole.commit(g.attempt, g.started, now, n.state.Step)
	if g.attempt.Kind != step.Update || g.attempt.Retries > 0 || vd.Compiled {
		return
	}
	if !m.warm {
		m.warm = true
		return
	}
	units := step.Microbatches(n.task, g.attempt)
	m.window.grow(len(vd.Work))
	m.window.observe(g, vd.Work, float64(vd.Count)/float64(units))
	m.window.lockstep += g.lockstepTime(vd).Seconds()
	if costs := g.costs.of(g.attempt); costs != nil && len(costs) == step.MostUnits(n.task) {
		m.costs = append(m.costs[max(0, len(m.costs)+1-keptCosts):], costs)
	}
	took := max(g.tookWithoutWaits(now, vd), 1)
	waited := max(now.Sub(g.started)-took, 0)
	if m.loading < loadTime {
		m.loading, waited = m.loading+waited, 0
	}
	m.window.add(timing{
		updates: 1, steps: float64(n.state.Step - g.attempt.Step), samples: float64(vd.Count), units: units,
		took: took.Seconds(), waited: waited.Seconds(), update: max(g.updated.Sub(g.started), 0).Seconds(),
	}, 1)
	if !m.window.isWhole() {
		return
	}
	n.measured.windows++
	m.windows++
	if coordinator, _ := n.views.Status(now); coordinator == n.views.Self() && !vd.Stop && !n.views.IsBusy() {
		n.choose(now)
	}
	n.assess(g)
	n.reportIdleDevice(now)
}

// assess ends the window and updates the reported speedup.
func (n *Node) assess(g *generation) {
	m := &g.meter
	if m.window.updates == 0 {
		return
	}
	whole := &n.measured.whole
	window, _ := n.model(g, &m.window)
	whole.perStep, whole.factor = window.Alone(g.rank)/window.Steps, window.Alone(g.rank)/window.Took
	whole.price()
	m.all.add(m.window, windowWeight)
	if m.window.isWhole() { // waits come in bursts, so the last steps of a view say little
		m.waited = m.window.waited / m.window.samples
	}
	m.window = timing{}
	if g.view.World() == 1 {
		n.measured.alone = m.all.price()
	}
	model, _ := n.model(g, &m.all)
	own := model.Nodes[g.rank]
	if g.view.World() > 1 {
		n.measured.lockstep = lockstepMemory{model.Lockstep, g.started.Add(n.undoneTime())}
	}
	n.measured.report = model.Report()
	if r := n.measured.report; r != nil {
		whole.last, whole.fastest = r, r.Factor*model.Took/model.Alone(g.rank)
	}
	n.measured.own = view.Reserve{
		SampleTime: float32(own.Speed.Wave / m.all.unitSamples()), Threads: uint16(own.Speed.Threads), LinkTime: float32(own.Link),
	}
}

// choose sends members to standby, or calls nodes from there.
func (n *Node) choose(now time.Time) {
	m := &n.gen.meter
	if !n.views.AllMayStandBy() {
		var all []view.Node
		for _, f := range n.views.Standbys() {
			all = append(all, f.Node())
		}
		const reason = "a member requires all nodes to train (--no-standby), or lacks the memory for standby"
		n.views.Call(now, all, reason)
		return
	}
	steps := stepsAhead(n.task, n.state.Step)
	model, nodes := n.model(n.gen, m.window.stretched(steps))
	for i, node := range model.Nodes {
		if u := n.measured.undone; now.Before(u.until) && (u.waited || slices.Contains(u.rested, nodes[node.Name])) {
			model.Nodes[i].Without = u.price.of(m.window.stretched(steps))
		}
	}
	before, c := m.choice, model.Choose()
	if steps*m.window.updates > m.window.steps {
		c.Reason += fmt.Sprintf(" (times are for the upcoming rounds, of %.0f steps on average)", steps)
	}
	m.choice = c
	named := func(names []string) (all []view.Node) {
		for _, name := range names {
			all = append(all, nodes[name])
		}
		return all
	}
	switch {
	case c.Rest != nil && before.Rest != nil:
		n.views.Rest(now, named(c.Rest), c.Reason)
	case c.Call != nil && before.Call != nil && !n.views.Joining():
		// A bad call costs copies and two view changes, and a call is seldom urgent, so the longer measurement must agree.
		if longer, _ := n.model(n.gen, m.all.stretched(steps)); longer.Choose().Call != nil {
			n.views.Call(now, named(c.Call), c.Reason)
			if c.Undo {
				until := now.Add(n.undoneTime())
				n.measured.undone = undoneRest{m.rested, m.window.priceWithWaits(), m.window.hasLongWaits(), until}
			}
		}
	}
}

// decisionTime returns about how long a view takes to come to a choice.
func (n *Node) decisionTime() time.Duration {
	return min(max(3*windowTime, 3*windowUpdates*n.health.stepTime), maxHold)
}

// undoneTime returns for how long a choice that has turned out slower is not tried again.
func (n *Node) undoneTime() time.Duration { return min(undoneDecisions*n.decisionTime(), maxHold) }

// model returns the cost model of the members, by rank, and of the nodes on standby; and the process of each name.
func (n *Node) model(g *generation, t *timing) (*speedup.Model, map[string]view.Node) {
	m := &speedup.Model{
		Job: jobCosts(n.task), Step: n.state.Step,
		Costs: g.meter.costs, Units: t.units, Steps: t.steps / t.updates, Took: t.took / t.updates, Update: t.update / t.updates,
		Wait: t.waited / t.updates, Lockstep: n.measured.lockstep.at(g.started),
	}
	exchange, link := max(0, t.took-t.update-t.slowest-t.lockstep)/t.updates, 0.0
	if world := g.view.World(); world > 1 {
		link, m.Lockstep = speedup.LinkOf(exchange, world), speedup.LinkOf(t.lockstep/t.updates, world)
	} else {
		m.Update += exchange // computing and distributing the mean
	}
	var longest, slowest float64
	for _, r := range t.ranks {
		longest = max(longest, r.took)
		if r.samples > 0 {
			slowest = max(slowest, r.took/r.samples)
		}
	}
	if g.meter.windows <= undoWindows || t.hasLongWaits() {
		m.Before = g.meter.before.of(t)
	}
	m.Jitter = max(0, t.slowest-longest) / t.updates
	nodes := map[string]view.Node{}
	add := func(who view.Node, node speedup.Node, sampleTime float64, threads int) {
		if _, taken := nodes[who.ID]; taken { // by another process of that node
			node.Name = who.String()
		} else {
			node.Name = who.ID
		}
		node.Uncached = n.uncachedBy(who.ID)
		node.Speed = shard.Speed{Wave: max(sampleTime*t.unitSamples(), 1e-9), Threads: max(1, threads)}
		nodes[node.Name], m.Nodes = who, append(m.Nodes, node)
	}
	for rank, r := range t.ranks {
		sampleTime := slowest // for a rank without work
		if r.samples > 0 {
			sampleTime = r.took / r.samples
		}
		add(g.view.Members[rank].Node(), speedup.Node{Link: link}, sampleTime, r.threads)
	}
	if m.Costs != nil { // the wait for the longest texts is a part of the prediction
		m.Jitter = max(0, t.slowest/t.updates-m.Makespan(m.Nodes))
	}
	m.Nodes[g.rank].Alone = n.measured.alone.of(t)
	for _, f := range n.views.Standbys() {
		if r := f.Reserve; r.SampleTime > 0 && g.view.Rank(f.Node()) < 0 {
			node := speedup.Node{Link: float64(r.LinkTime), Standby: true, Ready: r.Ready, JustRested: slices.Contains(g.meter.rested, f.Node())}
			add(f.Node(), node, float64(r.SampleTime), int(r.Threads))
		}
	}
	return m, nodes
}

func jobCosts(t *step.Task) speedup.Job {
	j := speedup.Job{Params: step.ExchangedLen(t), Rounds: t.Job.Optimizer != nil && slices.Contains([]string{"adam", "adamw"}, t.Job.Optimizer.Kind())}
	j.Exchanges, j.IsPooled = t.Exchanges(), t.Job.Batch.Pooled > 0
	if s := t.Job.Sync; s != nil {
		j.LocalSteps, j.ExtraBits = max(1, s.LocalSteps), s.Precision()-job.LeastBits
	}
	if t.Job.Lora != nil && j.LocalSteps <= 1 { // its learning rate may be too high for rounds
		j.Rounds = false
	}
	if len(t.Trained.SparseTables()) > 0 { // rounds don't support them
		j.Rounds = false
	}
	return j
}

// stepsAhead returns the mean number of steps per update after a step. The first rounds of a run are short, so their exchange weighs more
// than that of later ones.
func stepsAhead(t *step.Task, from uint64) float64 {
	const horizon = 4096 // updates; far more than the short ones
	at, updates := from, 0
	for ; at < t.TotalSteps() && updates < horizon; updates++ {
		at += step.UpdateSteps(t, at)
	}
	return float64(at-from) / float64(max(updates, 1))
}

// stretched extrapolates the measurement to updates of at least the given number of steps: more computing, and the same exchange.
func (t *timing) stretched(steps float64) *timing {
	s, k := *t, max(1, steps*t.updates/max(t.steps, 1))
	s.steps, s.samples, s.slowest, s.took = k*t.steps, k*t.samples, k*t.slowest, t.took+float64((k-1)*t.slowest)
	s.waited, s.ranks = k*t.waited, nil
	for _, r := range t.ranks {
		s.ranks = append(s.ranks, rankTiming{k * r.took, k * r.samples, r.threads})
	}
	return &s
}

// price is the time of an update in seconds, in a form that scales to updates of any length.
type price struct{ fixed, perSample float64 }

// price returns zero if there was no update.
func (t *timing) price() price {
	return price{(t.took - t.slowest) / max(t.updates, 1), t.slowest / max(t.samples, 1)}
}

func (t *timing) hasLongWaits() bool { return t.waited > longWaits*t.took }

// priceWithWaits is like price, but includes the waits for data.
func (t *timing) priceWithWaits() price {
	p := t.price()
	p.perSample += t.waited / max(t.samples, 1)
	return p
}

// recentPrice returns the price of the view, with only the latest waits for data. Earlier ones may have filled caches.
func (m *meter) recentPrice() price {
	p := m.all.price()
	p.perSample += m.waited
	return p
}

// of returns the time of an update with as many samples as those of t.
func (p price) of(t *timing) float64 { return p.fixed + p.perSample*t.samples/t.updates }

// isWhole reports whether t is long enough for a window.
func (t *timing) isWhole() bool {
	return t.took+t.waited >= windowTime.Seconds() && t.updates >= windowUpdates
}

// unitSamples returns the mean number of samples in a unit of work.
func (t *timing) unitSamples() float64 { return t.samples / t.updates / float64(t.units) }

func (t *timing) grow(world int) {
	if len(t.ranks) < world {
		t.ranks = make([]rankTiming, world)
	}
}

// observe adds what the ranks computed in an update, given the number of samples in a unit.
func (t *timing) observe(g *generation, work []shard.Work, unitSamples float64) {
	slowest, ranges := 0.0, g.ranges
	if costs := g.costs.of(g.attempt); costs != nil { // weight the samples by their cost relative to this update's mean
		unitSamples *= g.costs.usual / meanCost(costs)
	}
	for rank, w := range work {
		r, took := &t.ranks[rank], max(time.Duration(w.Nanos), 0).Seconds()
		r.threads = max(1, w.Threads)
		if ranges[rank].Len() > 0 {
			r.took += took
			r.samples += float64(waves(ranges[rank].Len(), r.threads) * unitSamples * g.weight(rank))
			slowest = max(slowest, took)
		}
	}
	t.slowest += slowest
}

// waves returns the time for the given units and threads, as a multiple of shard.Speed.Wave.
func waves(units, threads int) float64 { return shard.Speed{Wave: 1, Threads: threads}.Takes(units) }

// add multiplies the sums by a weight, and adds others.
func (t *timing) add(o timing, weight float64) {
	sum := func(to *float64, x float64) { *to = float64(*to*weight) + x }
	sum(&t.updates, o.updates)
	sum(&t.steps, o.steps)
	sum(&t.samples, o.samples)
	sum(&t.took, o.took)
	sum(&t.waited, o.waited)
	sum(&t.update, o.update)
	sum(&t.slowest, o.slowest)
	sum(&t.lockstep, o.lockstep)
	t.units = max(t.units, o.units)
	t.grow(len(o.ranks))
	for rank, r := range o.ranks {
		sum(&t.ranks[rank].took, r.took)
		sum(&t.ranks[rank].samples, r.samples)
		t.ranks[rank].threads = r.threads
	}
}
