package view

import (
	"container/heap"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// testCluster is a cluster of real machines in one goroutine and virtual time, from one seed. Simulated around them are
//
//   - a network: 0.2 to 2 ms from node to node; a node sends one message after another at 1 Gbit/s, each as large as
//     Msg.Encode makes it. Some are lost or come twice if loss is set. A dead process refuses connections.
//   - gossip: each node hears of each joining node after 0.2 to 2 s, and of each death after 3 to 5 s
//   - training: a ring of links and steps of 50 to 300 ms. A group ends after a step once a member asks for that, and at
//     once when a link breaks, from neighbour to neighbour. Copying states takes no time.
type testCluster struct {
	rnd    *rand.Rand
	now    time.Duration
	nodes  []*testNode
	living int
	queue  eventQueue
	events int
	news   map[time.Duration][]news
	groups map[Name]*group
	loss   int  // percent of the messages
	decode bool // messages are encoded and decoded on their way
	logs   bool
	log    []string // of effects
	failed error

	cost cost          // since reset
	full time.Duration // when all living nodes began to train in one view; 0 if they have not
}

// cost is what changes of views took.
type cost struct {
	messages, pings int
	bytes           int
	views           map[Name]bool
}

type testNode struct {
	m     *Machine
	id    int
	alive bool
	skew  time.Duration // of its clock
	free  time.Duration // when it can send again
	sent  int           // bytes
	state uint64        // version
	said  Fact          // as last announced
	group *group
	rank  int
}

// group is the all-reduce group of a view.
type group struct {
	nodes   []*testNode
	opened  []bool  // by rank
	ended   []bool  // by rank
	broken  []Cause // by rank, for a member that has not opened the group yet
	missing int     // members that have not opened it
	step    time.Duration
	started time.Duration // of the first step
	asked   bool          // to end after a step
	orderly bool          // it has ended so
	state   uint64
}

// news is what gossip brings to a node.
type news struct {
	to, about int32
	dead      bool
}

type event struct {
	at    time.Duration
	order int
	do    func()
}

type eventQueue []event

func (q eventQueue) Len() int { return len(q) }
func (q eventQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].order < q[j].order
}
func (q eventQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *eventQueue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *eventQueue) Pop() any {
	old := *q
	last := old[len(old)-1]
	old[len(old)-1] = event{}
	*q = old[:len(old)-1]
	return last
}

func newCluster(seed uint64, nodes int) *testCluster {
	c := &testCluster{rnd: rand.New(rand.NewPCG(seed, 11)), news: map[time.Duration][]news{}, groups: map[Name]*group{}}
	c.reset()
	c.join(nodes, 0)
	return c
}

// reset restarts the cost counters.
func (c *testCluster) reset() {
	c.cost, c.full = cost{views: map[Name]bool{}}, 0
	for _, n := range c.nodes {
		n.sent = 0
	}
}

// clock returns the time that n's clock shows.
func (c *testCluster) clock(n *testNode) time.Time { return time.Unix(1e9, 0).Add(c.now + n.skew) }

func (c *testCluster) after(d time.Duration, do func()) {
	c.events++
	heap.Push(&c.queue, event{c.now + d, c.events, do})
}

func (c *testCluster) between(a, b time.Duration) time.Duration {
	return a + time.Duration(c.rnd.Int64N(int64(b-a)))
}

func (c *testCluster) latency() time.Duration {
	return c.between(200*time.Microsecond, 2*time.Millisecond)
}

// run lets time pass until then, or until done reports true.
func (c *testCluster) run(until time.Duration, done func() bool) {
	for len(c.queue) > 0 && c.queue[0].at <= until {
		if done != nil && done() {
			return
		}
		e := heap.Pop(&c.queue).(event)
		c.now = e.at
		e.do()
	}
	c.now = until
}

// happen passes an event to a living node and performs what it wants then.
func (c *testCluster) happen(n *testNode, event func(m *Machine, now time.Time)) {
	if !n.alive {
		return
	}
	event(n.m, c.clock(n))
	for _, e := range n.m.Take() {
		if c.logs {
			c.log = append(c.log, fmt.Sprintf("%s %s %s", c.now, n.m.self.ID, describe(e)))
		}
		c.perform(n, e)
	}
}

// describe returns all that an effect says.
func describe(e Effect) string {
	switch e := e.(type) {
	case Send:
		return fmt.Sprintf("send to %s at %s: %q", e.To, e.Addr, e.Msg.Encode())
	case Install:
		return fmt.Sprintf("install %s rank %d %+v", e.View.Name(), e.Rank, e.Start)
	}
	return fmt.Sprintf("%T%+v", e, e)
}

// join starts n processes at once.
func (c *testCluster) join(n, expect int) {
	old := c.nodes
	for range n {
		id := len(c.nodes)
		cfg := DefaultConfig(Fact{ID: fmt.Sprintf("node-%04d", id), Incarnation: c.rnd.Uint64(), Addr: fmt.Sprintf("10.7.%d.%d:7946", id/250, id%250), Trajectory: [32]byte{1}})
		cfg.Expect, cfg.StateWait = expect, 10*time.Second // a killed node never returns
		c.nodes = append(c.nodes, &testNode{m: New(cfg, StateVersion{}, time.Unix(1e9, 0).Add(c.now)), id: id, alive: true})
	}
	c.living += n
	for _, b := range c.nodes[len(old):] {
		for _, o := range old {
			if o.alive {
				c.spread(o.id, b.id, false, 200*time.Millisecond, 2*time.Second)
			}
		}
		c.happen(b, func(*Machine, time.Time) {})
		c.every(50*time.Millisecond, c.between(0, 50*time.Millisecond), b, (*Machine).Tick)
		c.every(time.Second, c.between(time.Second, 2*time.Second), b, func(m *Machine, _ time.Time) { m.Measured(100) })
		c.after(c.between(300*time.Millisecond, time.Second), func() { c.happen(b, (*Machine).Ready) })
	}
}

func (c *testCluster) every(period, first time.Duration, n *testNode, event func(*Machine, time.Time)) {
	c.after(first, func() {
		if n.alive {
			c.happen(n, event)
			c.every(period, period, n, event)
		}
	})
}

// kill ends a process: the links to its neighbours break, and gossip notices later.
func (c *testCluster) kill(n *testNode) {
	n.alive = false
	c.living--
	for _, o := range c.nodes {
		if o.alive {
			c.spread(n.id, o.id, true, 3*time.Second, 5*time.Second)
		}
	}
	if g := n.group; g != nil && !g.orderly {
		g.ended[n.rank] = true
		for _, r := range g.neighbours(n.rank) {
			c.after(c.between(time.Millisecond, 5*time.Millisecond), func() {
				c.breakAt(g, r, Cause{Blame: n.m.Self(), By: g.nodes[r].m.Self(), Reason: "stream reset"})
			})
		}
	}
}

// spread brings news of a node to another one between a and b from now. What arrives within 10 ms is one event.
func (c *testCluster) spread(about, to int, dead bool, a, b time.Duration) {
	const tick = 10 * time.Millisecond
	at := (c.now + c.between(a, b)).Truncate(tick) + tick
	if c.news[at] == nil {
		c.after(at-c.now, func() {
			for _, r := range c.news[at] {
				c.hear(r)
			}
			delete(c.news, at)
		})
	}
	c.news[at] = append(c.news[at], news{int32(to), int32(about), dead})
}

func (c *testCluster) hear(r news) {
	about := c.nodes[r.about]
	switch {
	case r.dead:
		c.happen(c.nodes[r.to], func(m *Machine, now time.Time) { m.Down(now, about.m.Fact(), false) })
	case about.alive:
		c.happen(c.nodes[r.to], func(m *Machine, now time.Time) { m.Up(now, about.m.Fact()) })
	}
}

func (c *testCluster) perform(n *testNode, e Effect) {
	switch e := e.(type) {
	case Send:
		for copies := 1 + c.drawn(c.loss); copies > 0; copies-- {
			if c.drawn(c.loss) == 0 {
				c.send(n, e)
			}
		}
	case Ping:
		c.ping(n, e)
	case Announce:
		if e.Fact == n.said { // gossip spreads only changes
			return
		}
		n.said = e.Fact
		for _, o := range c.nodes {
			if o != n && o.alive {
				c.spread(n.id, o.id, false, 200*time.Millisecond, 2*time.Second)
			}
		}
	case Boundary:
		n.group.asked = true
		c.endAfterStep(n.group)
	case Halt:
		g, r := n.group, n.rank
		c.after(500*time.Microsecond, func() { c.breakAt(g, r, e.Cause) })
	case Install:
		c.open(n, e)
	case Fail:
		c.failed = e.Err
	}
}

// drawn returns 1 in so many of 100 cases, else 0.
func (c *testCluster) drawn(percent int) int {
	if percent > 0 && c.rnd.IntN(100) < percent {
		return 1
	}
	return 0
}

// transmit puts bytes on n's wire and returns when the last of them has arrived.
func (c *testCluster) transmit(n *testNode, bytes int) time.Duration {
	n.free = max(n.free, c.now) + time.Duration(bytes)*8 // 1 Gbit/s is 8 ns a byte
	n.sent += bytes
	c.cost.bytes += bytes
	c.cost.messages++
	return n.free - c.now + c.latency()
}

func (c *testCluster) find(addr string) *testNode {
	var a, b int
	if _, err := fmt.Sscanf(addr, "10.7.%d.%d:", &a, &b); err != nil {
		panic(err)
	}
	return c.nodes[a*250+b]
}

func (c *testCluster) send(n *testNode, e Send) {
	wire, msg, to := e.Msg.Encode(), e.Msg, c.find(e.Addr)
	if c.decode {
		var err error
		if msg, err = DecodeMsg(wire); err != nil {
			panic(err)
		}
	}
	c.after(c.transmit(n, len(wire)), func() {
		if to.alive {
			c.happen(to, func(m *Machine, now time.Time) { m.Receive(now, msg) })
			return
		}
		c.after(c.latency(), func() { c.happen(n, func(m *Machine, now time.Time) { m.Undelivered(now, e.To) }) })
	})
}

func (c *testCluster) ping(n *testNode, e Ping) {
	fails := func(in time.Duration, certain bool, reason string) {
		c.after(in, func() {
			c.happen(n, func(m *Machine, now time.Time) { m.PingFailed(now, e, certain, reason) })
		})
	}
	c.cost.pings++
	if c.drawn(c.loss) == 1 {
		fails(e.Timeout, false, "no answer")
		return
	}
	to := c.find(e.Addr)
	c.after(c.transmit(n, 100), func() {
		if !to.alive || to.m.Self() != e.To {
			fails(c.latency(), true, "refused")
			return
		}
		coordinator, _ := to.m.Status(c.clock(to))
		p := Pong{Fact: to.m.Fact(), Generation: to.m.Generation(), Coordinator: coordinator}
		c.after(c.transmit(to, pongBytes), func() {
			c.happen(n, func(m *Machine, now time.Time) { m.Ponged(now, e.To, p) })
		})
	})
}

// pongBytes is the size of an answer to a ping.
var pongBytes = func() int {
	b, _ := json.Marshal(Pong{Fact: Fact{ID: "node-0000", Incarnation: 1 << 63, Addr: "10.7.10.100:7946"}, Coordinator: Node{"node-0000", 1 << 63}, Sent: []uint64{0}})
	return len(b)
}()

// --- training ---

func (c *testCluster) open(n *testNode, e Install) {
	name := e.View.Name()
	g := c.groups[name]
	if g == nil {
		world := e.View.World()
		g = &group{opened: make([]bool, world), ended: make([]bool, world), broken: make([]Cause, world), missing: world, step: c.between(50*time.Millisecond, 300*time.Millisecond)}
		for _, w := range e.View.Members {
			g.nodes = append(g.nodes, c.find(w.Addr))
		}
		c.groups[name] = g
		c.cost.views[name] = true
	}
	n.group, n.rank, n.state = g, e.Rank, e.Start.Transition
	g.opened[e.Rank], g.state = true, e.Start.Transition
	g.missing--
	if cause := g.broken[e.Rank]; cause != (Cause{}) {
		c.after(time.Millisecond, func() { c.breakAt(g, e.Rank, cause) })
		return
	}
	if g.missing == 0 {
		c.begin(g)
	}
	c.after(3*time.Second, func() {
		for _, r := range g.neighbours(e.Rank) {
			if !g.opened[r] {
				c.breakAt(g, e.Rank, Cause{Blame: g.nodes[r].m.Self(), By: n.m.Self(), Reason: "no stream"})
			}
		}
	})
}

// neighbours returns the ranks before and behind one in the ring.
func (g *group) neighbours(rank int) [2]int {
	n := len(g.nodes)
	return [2]int{(rank + 1) % n, (rank + n - 1) % n}
}

// begin starts the steps of a group that all members have opened.
func (c *testCluster) begin(g *group) {
	g.started = c.now
	alive := true
	for _, n := range g.nodes {
		alive = alive && n.alive
	}
	if alive && len(g.nodes) == c.living {
		c.full = c.now
	}
	c.after(g.step, func() {
		for r, n := range g.nodes {
			if n.alive && !g.ended[r] {
				n.state = g.state + 1
				n.m.Progress(n.state)
			}
		}
	})
	c.endAfterStep(g)
}

// endAfterStep ends a group that was asked to end, on all its members.
func (c *testCluster) endAfterStep(g *group) {
	if !g.asked || g.started == 0 {
		return
	}
	rest := g.step - (c.now-g.started)%g.step
	c.after(rest, func() {
		if g.orderly {
			return
		}
		for r := range g.nodes {
			if g.ended[r] {
				return // it broke before
			}
		}
		g.orderly = true
		for _, n := range g.nodes {
			c.after(c.latency(), func() { c.quiet(g, n, Cause{}) })
		}
	})
}

func (c *testCluster) quiet(g *group, n *testNode, cause Cause) {
	if n.alive {
		g.ended[n.rank], n.group = true, nil
		c.happen(n, func(m *Machine, now time.Time) { m.Quiet(now, StateVersion{Transition: n.state}, cause, nil) })
	}
}

// breakAt ends a group at one member, and then at its neighbours.
func (c *testCluster) breakAt(g *group, rank int, cause Cause) {
	n := g.nodes[rank]
	switch {
	case !n.alive || g.ended[rank] || g.orderly:
		return
	case !g.opened[rank]:
		g.broken[rank] = cause
		return
	}
	c.quiet(g, n, cause)
	for _, r := range g.neighbours(rank) {
		c.after(c.latency(), func() { c.breakAt(g, r, cause) })
	}
}

// --- for tests ---

// settled reports whether all living nodes train in one view of exactly these.
func (c *testCluster) settled() bool {
	var g *group
	for _, n := range c.nodes {
		switch {
		case !n.alive:
		case n.group == nil || g != nil && n.group != g:
			return false
		default:
			g = n.group
		}
	}
	return len(g.nodes) == c.living && g.missing == 0 && !g.asked && g.broken[0] == (Cause{})
}

// settle runs the cluster until it is settled and returns how long that took.
func (c *testCluster) settle(t testing.TB, bound time.Duration) time.Duration {
	t.Helper()
	started := c.now
	c.run(started+bound, c.settled)
	if !c.settled() {
		t.Fatalf("no common view after %s (failure %v)\n%s", bound, c.failed, c.why())
	}
	return c.now - started
}

// why describes what some of the nodes are waiting for.
func (c *testCluster) why() (text string) {
	for _, n := range c.nodes[max(0, len(c.nodes)-12):] {
		if n.alive {
			coordinator, waits := n.m.Status(c.clock(n))
			text += fmt.Sprintf("%s is %s in generation %d, coordinator %s, waiting for %q\n", n.m.self.ID, n.m.phase, n.m.generation, coordinator.ID, waits)
		}
	}
	return text
}

// coordinator returns the living node that takes itself for the coordinator.
func (c *testCluster) coordinator() *testNode {
	for _, n := range c.nodes {
		if n.alive && n.m.peers.coordinator() == n.m.Self() {
			return n
		}
	}
	panic("no node coordinates")
}

// disturb starts or kills a node, or has gossip bring unusual news.
func (c *testCluster) disturb() {
	n := c.nodes[c.rnd.IntN(len(c.nodes))]
	f := Fact{ID: fmt.Sprint("x", c.rnd.IntN(9)), Incarnation: 1 + c.rnd.Uint64N(4), Addr: "10.7.0.0:1", Trajectory: [32]byte{1}}
	switch c.rnd.IntN(5) {
	case 0:
		f.Trajectory = [32]byte{2}
		c.happen(n, func(m *Machine, now time.Time) { m.Up(now, f) })
	case 1:
		f.Finished = true
		c.happen(n, func(m *Machine, now time.Time) { m.Down(now, f, true) })
	case 2:
		c.join(1, 0)
	default:
		if n.alive && c.living > 2 {
			c.kill(n)
		}
	}
}
