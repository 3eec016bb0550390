package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// Options describes one schedule.
type Options struct {
	Seed            uint64
	Workload        *Workload
	OtherWorkload   *Workload     // of a second run on the same network; nil if there can be none
	Zones           int           // number of zones that the nodes are spread over; 0 means one
	Nodes           int           // initial number of nodes
	MinNodes        int           // 0 means 1
	ShortOfMemory   bool          // most nodes can hold only their share among MinNodes, and none is told that number
	Compute         time.Duration // maximum compute time of a third of a step, in the first phase
	Faults          Faults
	NoFailures      bool // nodes join and leave, and nothing fails
	OnlyUnreachable bool // the only incidents are joining nodes that cannot be called
	Flip            bool // a bit flips in the memory of one of three or more nodes; nothing else fails in that node

	Algorithm    allreduce.Algorithm // used by every all-reduce; Auto picks a random one for each
	Preferences  bool                // instead, each process prefers a random algorithm, as with --all-reduce
	SegmentBytes int                 // used by every group; 0 picks a random size

	Stay       bool // finished nodes keep running and serve the final state
	Standby    bool // nodes may go on standby
	Large      bool // nodes treat the state as large, and keep no copy of it
	Base       bool // the run begins by validating its initial state
	FailOthers bool // with Flip: other nodes fail within 1.5 s after the flip

	Devices float64 // the probability that a process has a device; the workload must then have a program

	EpochReader time.Duration // the longest time to write an epoch's state, and to take it; 0 means no epoch states

	StateWait time.Duration // how long nodes wait for a later state; 0 means stateWait
	MaxPause  time.Duration // time limit of one pause in the first phase; 0 means none
	FormBound time.Duration // time limit from the last fault to a view of all nodes
	EndBound  time.Duration // time limit from that view to the exit of the last node
	Trace     bool          // record Result.Trace
}

// Faults is the fault model: everything that can fail, and how often it does. It applies to the first phase of a
// schedule; in the second, only latency remains.
type Faults struct {
	// Messages. A packet takes MinDelay to MaxDelay; the fraction Tail of them takes up to TailDelay. Calls may be
	// reordered; a stream preserves order.
	MinDelay, MaxDelay, TailDelay time.Duration
	Tail                          float64
	Drop                          float64 // fraction of calls that are lost; the caller gets a delayed error
	HalfDone                      float64 // fraction of calls that are served, but return an error to the caller
	Duplicate                     float64 // fraction of messages that are delivered twice, up to 3 s apart
	Reset                         float64 // probability per frame that a stream is reset

	// Gossip.
	LateGossip  float64 // fraction of updates that take 1 to 8 s
	MissedDeath float64 // fraction of crashes that take eight times longer to detect, and of graceful exits that are missed

	// Machines.
	Layer      time.Duration       // maximum time until a canceled computation stops
	Disk       time.Duration       // maximum time to write a checkpoint
	Transfer   time.Duration       // maximum time to copy a state
	StatePiece time.Duration       // transfer time of a piece of a state; 0 means up to Transfer/8, as for other pieces
	Donors     replica.DonorLimits // limits on what donors retain for learners
	CopyInView bool                // joining nodes copy the state in their first view, not in the background
	ClockRate  float64             // maximum relative clock drift; if positive, clocks also have random offsets
	FixedPorts bool                // a restarted node listens on the same address
	SharedDisk bool                // all nodes write to one directory

	DevicesFail bool // most devices fail at a random wait: see devices.go

	// Incidents, each injected at a random time between First and Last.
	First, Last time.Duration
	Incidents   int
	Restart     float64 // probability that a dead node restarts within 3 s
	Weights     Weights
}

// Weights holds the relative frequency of kinds of incidents, by name.
type Weights map[string]int

// incident is a kind of fault.
type incident struct {
	name   string
	weight int // in AllFaults
	inject func(*Cluster)
}

// incidents returns all kinds, in a fixed order. Temporary faults last 0.2 to 12 s.
func incidents() []incident {
	return []incident{
		{"kill", 6, func(c *Cluster) { c.killOne(killed) }},                                       // kill -9 of a process; its disk stays
		{"power-loss", 3, func(c *Cluster) { c.killOne(powerLoss) }},                              // a machine loses power: unsynced writes are lost or torn, and calls time out
		{"lose-disk", 2, func(c *Cluster) { c.killOne(diskLost) }},                                // a machine is lost together with its disk
		{"kill-in-write", 4, (*Cluster).killInWrite},                                              // a process or machine dies during a file operation of the next checkpoint
		{"kill-several", 2, func(c *Cluster) { c.killMany(1) }},                                   // two or more nodes die at once, but not all
		{"kill-all", 1, func(c *Cluster) { c.killMany(0) }},                                       // all nodes die at once
		{"freeze", 4, (*Cluster).freezeOne},                                                       // SIGSTOP, later SIGCONT
		{"slow", 2, (*Cluster).slowOne},                                                           // a node computes 2 to 40 times slower
		{"leave", 3, (*Cluster).leaveOne},                                                         // SIGTERM
		{"join", 4, (*Cluster).join},                                                              // a new node
		{"partition", 3, (*Cluster).partition},                                                    // the network splits into two or three parts
		{"one-way", 2, (*Cluster).oneWay},                                                         // packets from some nodes to others are lost
		{"cut-pair", 3, (*Cluster).cutPair},                                                       // one link fails, in one or both directions
		{"mute", 2, (*Cluster).mute},                                                              // all packets from one node or to one node are lost
		{"reset-streams", 2, (*Cluster).resetStreams},                                             // all streams are reset at once, as when a switch restarts
		{"false-death", 3, (*Cluster).falseDeath},                                                 // gossip reports a running node dead
		{"clock-jump", 2, (*Cluster).clockJump},                                                   // forward by up to 2 minutes, or back by up to 5 s
		{"full-disk", 2, func(c *Cluster) { c.breakDisk(func(d *disk) { d.fill(c) }) }},           // a disk has little or no free space
		{"failing-disk", 2, func(c *Cluster) { c.breakDisk(func(d *disk) { d.failing = true }) }}, // some file operations fail
		{"rot", 2, (*Cluster).corruptOne},                                                         // a bit of a file flips
		{"stray", 1, (*Cluster).strayFrame},                                                       // a frame of an earlier group arrives on a stream of the current one
		{"flip-sum", 2, (*Cluster).flipSum},                                                       // a bit flips in the sums that a node contributes to an all-reduce
		{"slow-link", 0, (*Cluster).slowLinkOfOne},                                                // a node's link makes an all-reduce slower than computing a step, permanently or temporarily
		{"firewall", 3, (*Cluster).firewallOne},                                                   // some or all nodes cannot call a node, which can call them
		{"unreachable", 2, (*Cluster).joinUnreachable},                                            // a new node has such a firewall until the faults end
		{"donor-gone", 0, (*Cluster).loseDonor},                                                   // a node joins, and its donor fails or leaves during the copy
		{"stop", 0, (*Cluster).stopRun},                                                           // dlnode stop, while the disk of one node may hang
		{"lose-shard", 0, (*Cluster).loseShard},                                                   // no node can read a shard
		{"new-address", 3, (*Cluster).readdressOne},                                               // the address of a node changes

		// See shards.go.
		{"lose-source", 0, (*Cluster).loseSource},
		{"fill-cache", 0, (*Cluster).fillCache},

		// See feed.go.
		{"stall-feed", 0, (*Cluster).stallFeed}, // the program that writes the feed is gone for a while

		// See outsiders.go.
		{"slow-joiner", 0, (*Cluster).joinSlowly},
		{"slow-data", 0, (*Cluster).joinWithoutData},
		{"second-run", 0, (*Cluster).startSecondRun},
		{"wrong-job", 0, (*Cluster).joinWithWrongJob},

		// See adoption.go.
		{"relative", 0, (*Cluster).joinAsRelative},
	}
}

// AllFaults returns a fault model in which every fault occurs.
func AllFaults() Faults {
	weights := Weights{}
	for _, kind := range incidents() {
		weights[kind.name] = kind.weight
	}
	return Faults{
		MinDelay: 200 * time.Microsecond, MaxDelay: 4 * time.Millisecond, TailDelay: 900 * time.Millisecond,
		Tail: 0.02, Drop: 0.02, HalfDone: 0.02, Duplicate: 0.05, Reset: 0.0005,
		LateGossip: 0.1, MissedDeath: 0.1,
		Layer: 20 * time.Millisecond, Disk: 400 * time.Millisecond, Transfer: 60 * time.Millisecond, ClockRate: 0.1,
		Donors: replica.DonorLimits{PieceElements: 175},
		First:  400 * time.Millisecond, Last: 8 * time.Second, Incidents: 5, Restart: 0.6,
		Weights: weights,
	}
}

// LatencyOnly returns a fault model with network and disk latency, but no faults.
func LatencyOnly() Faults {
	return Faults{
		MinDelay: 200 * time.Microsecond, MaxDelay: 4 * time.Millisecond, Layer: 5 * time.Millisecond,
		Disk: 30 * time.Millisecond, Transfer: 20 * time.Millisecond, Donors: replica.DonorLimits{PieceElements: 175},
	}
}

// Draw returns the options of the random schedule for a seed: its workload, number of nodes and faults.
func Draw(seed uint64, loads []*Workload) Options {
	o := Options{Seed: seed, Workload: loads[seed%uint64(len(loads))], FormBound: 15 * time.Second, EndBound: time.Minute}
	c := &Cluster{rnd: newRand(seed, 0xd7a3)}
	o.Faults = AllFaults()
	f := &o.Faults
	o.Nodes = 1 + c.rnd.IntN(6)
	f.Incidents = 1 + c.rnd.IntN(7)
	f.Last = c.between(2*time.Second, 15*time.Second)
	o.Compute = f.Last / 40
	if c.chance(0.2) {
		o.Compute = f.Last / 400 // some nodes finish while others are unreachable
	}
	switch newRand(seed, 0x1e4d).IntN(10) {
	case 0, 1, 2:
		f.Donors.EntryBytes = max(6500, 10*step.SumLen(o.Workload.Task)) // two or three log entries: some are dropped before every learner has them
	case 3:
		f.CopyInView = true
	}
	o.Stay = newRand(seed, 0x57a7).IntN(3) == 0
	f.FixedPorts = c.chance(0.5)
	f.SharedDisk = c.chance(0.2)
	if c.chance(0.3) {
		f.Tail, f.Drop, f.HalfDone, f.Duplicate, f.Reset = 0, 0, 0, 0, 0
	}
	if c.chance(0.2) {
		f.Layer = time.Second
	}
	if c.chance(0.2) {
		f.Transfer = 5 * time.Second
		o.FormBound += 2 * f.Transfer // two joining nodes that don't catch up copy in two views, while all wait
	}
	if c.chance(0.2) {
		f.Disk = 3 * time.Second
	}
	if c.chance(0.3) {
		o.Zones = 2 + c.rnd.IntN(2)
	}
	if o.Nodes > 2 && c.chance(0.15) {
		o.MinNodes = 2
	}
	switch c.rnd.IntN(20) {
	case 0:
		o.joinsAndLeavesOnly()
	case 1, 2:
		o.joinsAndLeavesOnly()
		o.NoFailures, o.Flip = false, true
		o.Nodes = 3 + c.rnd.IntN(3)
		if newRand(seed, 0xf11b).IntN(2) == 0 {
			o.failuresAroundFlip()
		}
	case 3:
		o.onlyUnreachable()
	case 4, 5, 6:
		o.onlyOutsiders()
	}
	if !o.Flip && !o.OnlyUnreachable && newRand(seed, 0x57b1).IntN(3) == 0 { // a flip in a node that trains alone may escape its spot checks
		o.withStandby()
	}
	o.Large = newRand(seed, 0x1a26).IntN(4) == 0
	canValidateBase := o.Workload.Task.ScoredSplit() != "" && o.Workload.Task.Validation != nil
	o.Base = canValidateBase && newRand(seed, 0xba5e).IntN(3) == 0
	o.sometimesSlow()
	o.FormBound += stateWait
	if o.Faults.Weights["kill-all"] > 0 && newRand(seed, 0x570b).IntN(4) == 0 { // the schedule has faults of all kinds
		o.Faults.Weights["donor-gone"], o.Faults.Weights["stop"] = 12, 12
	}
	if o.Faults.Weights["kill-all"] > 0 && o.Workload.Task.HasFeed() {
		o.Faults.Weights["stall-feed"] = 12
	}
	if o.Faults.Weights["kill-all"] > 0 && o.Workload.Task.Sharded() {
		o.Faults.Weights["lose-shard"], o.Faults.Weights["lose-source"], o.Faults.Weights["fill-cache"] = 8, 8, 12
	}
	if len(loads) > 1 {
		o.OtherWorkload = loads[(seed+1)%uint64(len(loads))]
	}
	if o.Faults.Weights["kill-all"] > 0 && newRand(seed, 0x0751).IntN(4) == 0 {
		o.Faults.addOutsiders()
	}
	if o.Workload.relatives != nil {
		o.withRelative()
	}
	return o
}

// withStandby enables standby. It adds slow links, and time for the nodes to measure them and to copy states.
func (o *Options) withStandby() {
	o.Standby = true
	o.Faults.Last *= 3
	if o.MaxPause == 0 { // a member's link may make a step arbitrarily long
		o.Faults.Weights["slow-link"] = 1 + o.Faults.Weights["join"]
	}
}

// joinsAndLeavesOnly makes nodes join and leave, without faults.
func (o *Options) joinsAndLeavesOnly() {
	f := &o.Faults
	last, n := f.Last, f.Incidents
	o.Faults = LatencyOnly()
	f.First, f.Last, f.Incidents = 400*time.Millisecond, last, n
	f.Weights = Weights{"join": 3, "leave": 1}
	o.NoFailures, o.MinNodes = true, 0
}

// onlyUnreachable makes nodes try to join that cannot be called, for long enough to run into every timeout.
func (o *Options) onlyUnreachable() {
	copyInView := o.Faults.CopyInView
	o.joinsAndLeavesOnly()
	o.NoFailures, o.OnlyUnreachable = false, true
	f := &o.Faults
	f.First, f.Last, f.CopyInView, f.Weights = time.Second, 3*f.Last, copyInView, Weights{"unreachable": 1}
	o.Compute = f.Last / 40
}

// failuresAroundFlip makes other nodes fail shortly after the flip. The node with the flip does not fail: if it
// were gone before its state or gradient was compared, no node could know. For the same reason at least three
// nodes train, and no node stays frozen until the others have finished and exited.
func (o *Options) failuresAroundFlip() {
	o.Nodes, o.MinNodes, o.FailOthers = 5, 3, true
	f := &o.Faults
	f.Incidents, f.Restart = 2+2*f.Incidents, 1
	o.Compute = f.Last / 40
	f.Weights = Weights{"kill": 4, "kill-in-write": 2, "freeze": 3, "leave": 1, "join": 3, "reset-streams": 3}
}

// newClock returns a clock with a random offset and rate.
func (c *Cluster) newClock() clock {
	k := clock{born: c.now, rate: 1}
	if r := c.opt.Faults.ClockRate; r > 0 {
		k.rate += r * (2*c.rnd.Float64() - 1)
		k.offset = c.between(-1e6*time.Second, 1e6*time.Second)
	}
	return k
}

// drawFaults schedules the incidents.
func (c *Cluster) drawFaults() {
	f := &c.opt.Faults
	if c.opt.Flip {
		c.trace.fault("flip")
		c.planFlip()
	}
	if c.opt.Standby && c.opt.MaxPause == 0 {
		c.trace.fault("slow-link")
		c.slowLinkOfOne()
	}
	if f.Weights["relative"] > 0 && c.chance(0.4) { // while no node has trained
		c.trace.fault("relative")
		c.joinAsRelative()
	}
	all, sum := incidents(), 0
	for _, w := range all {
		sum += f.Weights[w.name]
	}
	if sum == 0 {
		return
	}
	for range f.Incidents {
		x := c.rnd.IntN(sum)
		for _, w := range all {
			if x -= f.Weights[w.name]; x < 0 {
				c.trace.fault(w.name)
				if c.opt.FailOthers {
					c.faultsAfterFlip = append(c.faultsAfterFlip, w.inject)
				} else {
					c.after(c.between(f.First, f.Last), func() { w.inject(c) })
				}
				break
			}
		}
	}
}

// victim returns a random running node that is not frozen or leaving. It returns nil if a fault would hide a bit flip.
func (c *Cluster) victim() *process {
	ps := c.runningThat(func(p *process) bool { return !p.frozen && !p.leaving && !c.checks.flipped.mustSurvive(p) })
	f := c.checks.flipped
	hidesFlip := c.opt.FailOthers && f != nil && !f.named && c.trainedNodes() <= 3
	if len(ps) == 0 || hidesFlip {
		return nil
	}
	return ps[c.rnd.IntN(len(ps))]
}

// trainedNodes counts the nodes that have trained and are not frozen or leaving.
func (c *Cluster) trainedNodes() int {
	return len(c.runningThat(func(p *process) bool { return p.generation > 0 && !p.frozen && !p.leaving }))
}

func (c *Cluster) killOne(how killMode) {
	if p := c.victim(); p != nil {
		c.killProcess(p, how)
	}
}

// killProcess kills a process and may restart the node later.
func (c *Cluster) killProcess(p *process, how killMode) {
	if c.opt.Faults.SharedDisk && how != killed {
		how = killed // the disk is in another machine
	}
	p.kill(how)
	if c.chance(c.opt.Faults.Restart) {
		c.restartLater(p.id)
	}
}

func (c *Cluster) restartLater(id string) {
	c.after(c.between(0, 3*time.Second), func() {
		if c.process(id) == nil && !c.healed {
			c.start(id, 0)
		}
	})
}

func (c *Cluster) killInWrite() {
	p := c.victim()
	if p == nil || c.opt.Faults.SharedDisk {
		return
	}
	p.disk.killAfterOps = 1 + c.rnd.IntN(40)
	p.disk.killMode = killed
	if c.chance(0.5) {
		p.disk.killMode = powerLoss
	}
	c.restartLater(p.id)
}

func (c *Cluster) killMany(spare int) {
	ps := c.running()
	c.rnd.Shuffle(len(ps), func(i, j int) { ps[i], ps[j] = ps[j], ps[i] })
	n := len(ps) - spare
	if spare > 0 && n > 1 {
		n = 2 + c.rnd.IntN(n-1)
	}
	for i := range max(0, min(n, len(ps))) {
		c.killProcess(ps[i], killed)
	}
}

func (c *Cluster) freezeOne() {
	if p := c.victim(); p != nil {
		p.freeze()
		c.after(c.between(200*time.Millisecond, 12*time.Second), p.thaw)
	}
}

func (c *Cluster) slowOne() {
	if p := c.victim(); p != nil {
		p.slowdown = float64(2 + c.rnd.IntN(39))
		p.logf("computes %.0f times slower", p.slowdown)
	}
}

func (c *Cluster) slowLinkOfOne() {
	p := c.victim()
	if p == nil {
		return
	}
	c.slowLink(p.id, float64(12*step.SumLen(p.task))/c.between(c.opt.Compute, 6*c.opt.Compute).Seconds())
	if c.chance(0.5) {
		c.after(c.cutDuration(), func() { c.slowLink(p.id, 0) })
	}
}

func (c *Cluster) leaveOne() {
	if p := c.victim(); p != nil {
		p.leave()
	}
}

func (c *Cluster) join() {
	c.start(fmt.Sprintf("late-%d", len(c.processes)+1), 0)
}

// cutDuration returns a random duration of a temporary fault.
func (c *Cluster) cutDuration() time.Duration { return c.between(200*time.Millisecond, 12*time.Second) }

// drawSides assigns each node to one of n sides at random.
func (c *Cluster) drawSides(n int) map[string]int {
	side := map[string]int{}
	for _, id := range c.ids() {
		side[id] = c.rnd.IntN(n)
	}
	return side
}

func (c *Cluster) partition() {
	side := c.drawSides(2 + c.rnd.IntN(2))
	c.cutFor(c.cutDuration(), fmt.Sprintf("partition: %v", side), func(a, b string) bool { return side[a] != side[b] })
}

func (c *Cluster) oneWay() {
	side := c.drawSides(2)
	c.cutFor(c.cutDuration(), fmt.Sprintf("packets from side 0 to side 1 are lost: %v", side), func(a, b string) bool { return side[a] == 0 && side[b] == 1 })
}

func (c *Cluster) cutPair() {
	x, y := c.victim(), c.victim()
	if x == nil || x == y {
		return
	}
	if c.chance(0.5) {
		c.cutPath(c.cutDuration(), x.id, y.id)
		return
	}
	c.cutLink(c.cutDuration(), x.id, y.id)
}

func (c *Cluster) mute() {
	p := c.victim()
	if p == nil {
		return
	}
	if c.chance(0.5) {
		c.cutFor(c.cutDuration(), "packets from "+p.id+" are lost", func(src, _ string) bool { return src == p.id })
		return
	}
	c.cutFor(c.cutDuration(), "packets to "+p.id+" are lost", func(_, dst string) bool { return dst == p.id })
}

func (c *Cluster) resetStreams() {
	for _, p := range c.running() {
		for _, g := range p.groups {
			for _, out := range g.pipes {
				if out != nil && out.stream != nil && out.stream.from == g && out.stream.taken {
					out.stream.reset("stream reset")
				}
			}
		}
	}
}

func (c *Cluster) falseDeath() {
	a, b := c.victim(), c.victim()
	if a != nil && a != b && a.beliefs[b] != nil {
		a.falselySuspect(b)
	}
}

func (c *Cluster) clockJump() {
	p := c.victim()
	if p == nil {
		return
	}
	d := c.between(0, 2*time.Minute)
	if c.chance(0.4) {
		d = -c.between(0, 5*time.Second)
	}
	p.logf("the clock jumps by %s", d)
	p.clock.offset += d
}

func (c *Cluster) breakDisk(inject func(*disk)) {
	if p := c.victim(); p != nil {
		p.logf("the disk fails or is full")
		d := p.disk
		inject(d)
		c.after(c.cutDuration(), d.recover)
	}
}

func (c *Cluster) corruptOne() {
	p := c.victim()
	if p == nil {
		return
	}
	p.disk.corrupt(c)
	if c.chance(0.5) { // without a restart, the file may never be read
		p.kill(killed)
		c.restartLater(p.id)
	}
}

// keepFrame keeps a sample of the frames for strayFrame.
func (c *Cluster) keepFrame(pkt packet) {
	if len(c.recentFrames) < 64 {
		c.recentFrames = append(c.recentFrames, pkt)
	} else if c.rnd.IntN(50) == 0 {
		c.recentFrames[c.rnd.IntN(len(c.recentFrames))] = pkt
	}
}

func (c *Cluster) strayFrame() {
	p := c.victim()
	if p == nil || len(c.recentFrames) == 0 {
		return
	}
	pkt := c.recentFrames[c.rnd.IntN(len(c.recentFrames))]
	g := p.currentGroup()
	if g == nil || pkt.fence == g.cfg.Config.Fence {
		return
	}
	peers := g.m.Peers()
	peers = slices.DeleteFunc(slices.Clone(peers), func(rank int) bool { return !g.m.Up(rank) })
	if len(peers) > 0 {
		p.logf("gets a frame of group %s in group %s", pkt.fence, g.cfg.Config.Fence)
		from := peers[c.rnd.IntN(len(peers))]
		p.handle(func() { g.receive(from, pkt) })
	}
}

// heal ends all faults and waits for nodes that are leaving. Afterwards at least max(1, min_nodes) nodes
// run; a random subset of the other dead nodes restarts too.
func (c *Cluster) heal() {
	c.healed = true
	c.trace.logf(c.now, "faults", "end")
	c.endRelative()
	c.healCuts()
	clear(c.linkRates)
	clear(c.firewalls)
	clear(c.shards.missingUntil)
	if c.anyRunning(func(p *process) bool { return p.slowdown > 1 }) {
		c.opt.FormBound *= 2 // the step in progress stays slow, and nodes join only after it
	}
	for _, p := range c.processes {
		p.disk.recover()
		p.slowdown, p.flipNextSum = 1, false
		if p.alive && p.dataStalls && p.copiesData {
			p.copyData(0)
		}
		if p.alive {
			p.thaw()
		}
	}
	leaves := func(p *process) bool { return p.leaving || p.awaitsStop }
	if !c.until(stopLimit, func() bool { return !c.anyRunning(leaves) }) {
		c.checks.fail("stop", "not all nodes that leave or stop have exited %s after the last fault: %s", stopLimit, c.status())
	}
	c.checks.stoppedAlike()
	c.restartSome()
}

func (c *Cluster) restartSome() {
	need := max(1, c.opt.MinNodes)
	for _, id := range c.ids() {
		if c.process(id) != nil {
			need--
		}
	}
	for _, id := range c.ids() {
		if c.process(id) == nil && (need > 0 || c.chance(0.5)) {
			need--
			c.start(id, 0)
		}
	}
	c.keepMinNodes()
}

// keepMinNodes starts new nodes while fewer than min_nodes run, and none has the final state.
func (c *Cluster) keepMinNodes() {
	if n := len(c.running()); n > 0 && n < c.opt.MinNodes && !c.hasEnded() {
		c.join()
	}
	c.after(3*time.Second, c.keepMinNodes)
}

// ids returns the IDs of all nodes.
func (c *Cluster) ids() (ids []string) {
	for _, p := range c.processes {
		if !slices.Contains(ids, p.id) {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// speedUp shortens the remaining steps.
func (c *Cluster) speedUp() { c.opt.Compute = 2 * time.Millisecond }
