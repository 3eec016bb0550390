package sim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// process is one incarnation of a node, from start to exit. It implements replica.World for its Host.
type process struct {
	c           *Cluster
	id          string // of the node
	incarnation uint64 // number of the process in the cluster
	addr        string
	host        *replica.Host
	task        *step.Task // the workload's task, with datasets that record what is read
	engine      *step.Engine
	device      *processDevice // nil if it computes on its CPU
	paused      *step.Attempt  // whose computation has paused at an exchange

	alive        bool
	exit         *replica.Exit // nil while it runs and after a kill
	frozen       bool
	deferred     []func()      // events that arrived while it was frozen
	poweredOff   bool          // its machine is down: calls time out instead of being refused
	lingersUntil time.Duration // after a graceful exit, connections are not refused before this time
	leaving      bool
	stoodBy      bool             // it has been on standby
	wasLeftOut   bool             // it has reported that its link is too slow
	standbyAt    time.Duration    // when a node on standby last lacked the final state
	endedAt      time.Duration    // when it was first seen with the final state; 0 before
	restarts     replica.Restarts // of this node, before this process
	ticks        int

	clock clock
	disk  *disk
	files *memfs.Process
	store *checkpoint.Store

	// Gossip.
	fact    view.Fact // the last one that it announced
	facts   uint64    // number of facts announced
	beliefs map[*process]*peerBelief
	joined  bool // gossip has found another node, or that there is none

	// Computation, copies, checkpoints.
	computing      bool
	rehearsing     bool // the computation runs on standby, so an exit need not wait for it
	computingSince time.Duration
	slowdown       float64       // multiplies its compute time
	speed          float32       // samples per second in its last update; 0 before the first of a view
	readIDs        []uint64      // samples read in the current computation
	pastWork       uint64        // progress counter of earlier computations
	hangNext       bool          // the next computation never ends, even if it is canceled
	blockedBy      string        // what the hanging computation waits for
	flipNextSum    bool          // a bit flips in the next sums that it contributes to an all-reduce
	hasOnlyMean    bool          // it trains alone, and has computed the mean gradient without sums
	pieceRequests  int           // open requests for pieces of a state or log entries
	piecesUntil    time.Duration // when they will have been transferred over a slow link
	unanswered     int           // pending requests from other nodes for its state
	saving         bool
	nextSaveHangs  time.Duration // is added to the time of the next checkpoint
	shards         shardCache

	checkpointsWritten uint64 // shows the progress of its disk

	diskHangsIn int           // the disk operation, counted from now, that hangs; 0 means none
	awaitsStop  bool          // a request to stop the run is on its way to it
	copiesData  bool          // it does not have all data yet
	dataAt      time.Duration // when it will have
	dataStalls  bool          // its computations wait for that
	doomsDonor  bool          // the first node that serves it a state fails or leaves

	// Groups.
	groups       []*group  // open ones, in the order of their opening
	closedGroups []*group  // the last closed ones: they answer late streams with their closing note
	earlyStreams []*stream // for groups that it has not opened yet

	// State of the checks.
	version             uint64    // of its state, after its last event
	commits             []uint64  // versions that it has committed as a member
	generation          uint64    // of the last view that it opened a group of
	viewName            view.Name // of that view
	acknowledged        uint64    // the newest generation that it knew after its last event, if it waited for a view to start; else 0
	donorVersion        uint64    // greatest version that a donor has reported to its copy in the background; 0 without one
	heard, heardAtOpen  uint64    // greatest version heard by gossip, and its value when the group opened; 0 after a commit
	saveFailed          bool      // a checkpoint could not be written
	warned              bool      // it has reported that it recomputes steps
	closedGracefully    bool      // its last group ended gracefully
	closedAt            uint64    // version at which that group ended
	faultReported       bool      // that group ended because of a faulty node: its last gradients were not spot-checked
	openedAfterRollback bool      // its view started after the rollback of an incorrect gradient
	recovered           bool      // it has also committed a version in that view
}

// clock is the clock of a machine.
type clock struct {
	born   time.Duration
	offset time.Duration
	rate   float64
}

func (p *process) now() time.Time {
	return epoch.Add(p.clock.offset + time.Duration(float64(p.c.now-p.clock.born)*p.clock.rate))
}

func (p *process) state() *step.State { return p.host.Node().State() }

// view returns the view that the process is in, or nil.
func (p *process) view() *view.View {
	v, _ := p.host.Node().View()
	return v
}

func (p *process) node() view.Node { return view.Node{ID: p.id, Incarnation: p.incarnation} }

func (p *process) onStandby() bool { return p.host.Node().OnStandby() }

// staysOutside reports whether the members train without the process, by design.
func (p *process) staysOutside() bool { return p.onStandby() || p.host.Node().LeftOut() }

func (p *process) name() string { return fmt.Sprintf("%s#%d", p.id, p.incarnation) }

func (p *process) logf(format string, args ...any) {
	p.c.trace.logf(p.c.now, p.name(), format, args...)
}

// start starts a process of a node, with the state that its disk holds. Before it trains, it waits up to three seconds until
// it has found as many nodes as expected.
func (c *Cluster) start(id string, expect int) *process { return c.startWith(view.OwnData, id, expect) }

// startWith is start for a process whose first announcement says how much of the data it has.
func (c *Cluster) startWith(data view.DataCopy, id string, expect int) *process {
	return c.startAfter(replica.Restarts{}, data, id, expect)
}

// startAfter is startWith for a node that may have restarted by itself.
func (c *Cluster) startAfter(restarts replica.Restarts, data view.DataCopy, id string, expect int) *process {
	p := &process{c: c, id: id, restarts: restarts, alive: true, slowdown: 1, beliefs: map[*process]*peerBelief{}}
	p.incarnation = c.incarnations + uint64(len(c.processes)+1)
	p.addr = id + ":7000"
	if !c.opt.Faults.FixedPorts {
		p.addr = fmt.Sprintf("%s:%d", id, 7000+p.incarnation)
	}
	p.addr = cmp.Or(c.inherited[id], p.addr)
	p.clock = c.newClock()
	p.task = c.workload.taskFor(p)
	p.drawDevice()
	p.engine = step.NewEngine(p.task, 1)
	p.engine.InjectFault(p.flipGradient)
	p.engine.InjectPartFault(p.flipPart)
	if p.task.Sharded() {
		p.shards = shardCache{loadedAt: map[int]time.Duration{}, refused: map[int]bool{}}
		p.engine.SetBorrow(p.borrow)
	}
	c.processes = append(c.processes, p)
	state := p.openDisk()
	if state == nil {
		return p
	}
	p.logf("starts at version %d", state.Transition)
	p.version = state.Transition
	p.fact = view.Fact{ID: id, Incarnation: p.incarnation, Addr: p.addr, Trajectory: p.task.Trajectory, Transition: state.Transition}
	p.fact.Founder, p.fact.Data = id == c.founder, data
	if z := c.opt.Zones; z > 0 {
		p.fact.Zone = fmt.Sprint("zone-", len(c.processes)%z)
	}
	minNodes := max(1, c.opt.MinNodes)
	if c.opt.ShortOfMemory {
		p.fact.Room, minNodes = p.drawRoom(), 1
	}
	p.host = replica.NewHost(replica.HostConfig{
		Task: p.task, Self: p.fact, MinNodes: minNodes, Expect: expect, ExpectFor: 3 * time.Second,
		Donor:      c.opt.Faults.Donors,
		CopyInView: c.opt.Faults.CopyInView, Stay: c.opt.Stay, Standby: c.opt.Standby,
		Base: p.base(), Sums: p.engine.Sums(), Large: c.opt.Large, Store: p.store, StateWait: cmp.Or(c.opt.StateWait, stateWait),
		OfferEpoch: p.epochOfferer(), Returned: restarts.Returns > 0, CanResume: p.task.Job.CanResume,
		Interrupted: c.workload.interrupted, Feed: p.feeder(), EpochEnded: c.epochEnded,
	}, state, p)
	c.checks.started(p, state)
	p.handle(p.host.Begin)
	p.tick()
	c.introduce(p)
	return p
}

// openDisk opens the checkpoint store and loads the state. If that fails, the process exits and openDisk returns nil.
func (p *process) openDisk() *step.State {
	p.disk = p.c.diskOf(p.id)
	p.files = p.disk.Process()
	p.files.Before = p.beforeIO
	store, err := checkpoint.Open(p.files, storeDir)
	var state *step.State
	if err == nil {
		p.store = store
		state, err = replica.LoadState(p.task, store, func(e report.Event) { p.logf("%s", e.Text) })
	}
	if !p.alive { // killed in a file operation
		return nil
	}
	p.c.checks.openFiles(p, "its start")
	if err != nil {
		p.logf("cannot start: %v", err)
		p.alive = false
		p.exit = &replica.Exit{Err: err}
		p.c.checks.startFailed(p, err)
		return nil
	}
	return state
}

const (
	tickEvery    = 50 * time.Millisecond
	measureEvery = 20 // ticks
)

// tick drives the timers of a process and reports its speed once a second. The resulting gossip lets nodes that have lost
// contact rediscover each other.
func (p *process) tick() {
	p.c.after(tickEvery, func() {
		if !p.alive {
			return
		}
		p.handle(p.host.Tick)
		if p.ticks++; p.ticks%measureEvery == 0 {
			p.handle(func() { p.host.Measured(p.speed) })
		}
		p.tick()
	})
}

// handle runs an event of the process: now, after it thaws, or never.
func (p *process) handle(do func()) {
	switch {
	case !p.alive:
	case p.frozen:
		p.deferred = append(p.deferred, do)
	default:
		do()
		p.afterEvent()
	}
}

// afterEvent checks the process after an event and handles its exit.
func (p *process) afterEvent() {
	if !p.alive {
		return
	}
	p.leaving = p.leaving || p.host.Node().Stopping() != nil
	if e := p.host.Exit(); e != nil {
		p.exit = e
		p.logf("exits: finished %v, %s%v", e.Finished, e.Reason, errorSuffix(e.Err))
		p.c.checks.exited(p, e)
		if len(p.groups) > 0 {
			p.lingersUntil = p.c.now + linger
		}
		p.stop(false)
		p.c.announceLeave(p)
		p.c.restart(p)
		return
	}
	p.stoodBy = p.stoodBy || p.fact.Standby
	p.c.checks.versionChanged(p)
}

func errorSuffix(err error) string {
	if err == nil {
		return ""
	}
	return ": " + err.Error()
}

// stop ends a process. If it is killed, part of the data in its socket buffers is lost.
func (p *process) stop(killed bool) {
	p.alive = false
	p.deferred = nil
	for _, g := range p.groups {
		g.processEnds(killed)
	}
	for _, s := range p.earlyStreams {
		s.reset("connection reset")
	}
	p.files.Kill()
}

// kill ends a process immediately. Depending on how, its machine or disk fails too.
func (p *process) kill(how killMode) {
	if !p.alive {
		return
	}
	p.logf("is killed (%s)", how)
	p.poweredOff = how != killed
	p.stop(how == killed)
	switch how {
	case powerLoss:
		p.disk.powerLoss(p.c)
	case diskLost:
		p.c.disks[p.id] = nil
	}
}

// refusesCalls reports whether a caller of the dead process gets "connection refused". A machine without power
// sends nothing, and a process that exits gracefully keeps its port until its neighbors have received its closing notes.
func (p *process) refusesCalls() bool { return !p.poweredOff && p.c.now >= p.lingersUntil }

// killMode specifies what is lost with a process.
type killMode string

const (
	killed    killMode = "kill -9"
	powerLoss killMode = "power loss"
	diskLost  killMode = "machine and disk lost"
)

// leave asks the process to exit gracefully, as SIGTERM does.
func (p *process) leave() {
	p.logf("is asked to leave")
	p.leaving = true
	p.handle(p.host.Leave)
}

func (p *process) freeze() {
	p.logf("is frozen")
	p.frozen = true
}

func (p *process) thaw() {
	if !p.frozen {
		return
	}
	p.logf("thaws")
	p.frozen = false
	held := p.deferred
	p.deferred = nil
	for _, do := range held {
		p.handle(do)
	}
}

// after schedules an event of the process.
func (p *process) after(d time.Duration, do func()) { p.c.after(d, func() { p.handle(do) }) }

// --- replica.World ---

func (p *process) Now() time.Time { return p.now() }

func (p *process) Signs() replica.Signs {
	work := p.engine.WorkDone() + p.pastWork + p.currentWork()
	return replica.Signs{
		Work: work, Doing: p.blockedBy, Disk: p.checkpointsWritten,
		Shard: p.shards.awaited, DataLeft: max(p.dataAt-p.c.now, 0),
	}
}

// currentWork returns the progress counter of the current computation, which increases once a second.
func (p *process) currentWork() uint64 {
	if !p.computing || p.blockedBy != "" || p.shards.awaited != "" {
		return 0
	}
	return uint64((p.c.now - p.computingSince) / time.Second)
}

func (p *process) Soon(do func()) { p.after(0, do) }

// emit passes an event or effect to the hook, and reports whether the process is still alive.
func (p *process) emit(e any) bool {
	if p.c.hook != nil {
		p.c.hook(p, e)
	}
	return p.alive
}

func (p *process) Deliver(addr string, e wire.Envelope, failed func(error)) {
	if !p.alive { // killed earlier in this event
		return
	}
	if p.c.trace.on || p.c.hook != nil {
		m, err := view.DecodeMsg(e.Payload)
		if err != nil {
			p.c.checks.fail("protocol", "%s sends a message that can't be decoded: %v", p.name(), err)
		}
		p.logf("sends %s to %s", msgText(m), addr)
		if !p.emit(sentMessage{addr, m}) {
			return
		}
	}
	sent := p.c.now
	p.call("deliver", addr, callTimeout, func(to *process, answer func([]byte, error)) {
		m, err := replica.Admit(to.task, e)
		if err == nil {
			if !to.emit(receivedMessage{sent, m}) {
				return
			}
			to.host.Receive(m)
		}
		answer(nil, err)
	}, func(_ []byte, err error) {
		if err != nil {
			failed(err)
		}
	})
}

func (p *process) Ping(addr string, incarnation uint64, timeout time.Duration, done func([]byte, error)) {
	if !p.emit(ping{addr}) {
		return
	}
	p.call("ping", addr, timeout, func(to *process, answer func([]byte, error)) {
		var link wire.GroupProgress
		if g := to.currentGroup(); g != nil {
			link = g.Progress()
		}
		answer(replica.AnswerPing(to.host.Pong(), incarnation, to.Signs(), link))
	}, done)
}

func (p *process) Describe(addr string, done func([]byte, error)) {
	if p.c.other == nil {
		p.c.checks.fail("protocol", "%s requests the job of %s, although all nodes have the same job", p.name(), addr)
	}
	if !p.emit(description{addr}) {
		return
	}
	describe := func(to *process, answer func([]byte, error)) { answer(json.Marshal(to.task.Identity())) }
	p.call("describe", addr, callTimeout, describe, done)
}

func (p *process) Upload(addr string, e wire.Envelope, timeout time.Duration, done func(error)) {
	p.call("upload", addr, timeout, func(to *process, answer func([]byte, error)) {
		padding := len(e.Payload) - len(bytes.TrimRight(e.Payload, " ")) // the message is negligible in real models
		p.c.after(p.c.sendingTime(p.id, to.id, padding), func() {
			_, err := replica.Admit(to.task, e)
			answer(nil, err)
		})
	}, func(_ []byte, err error) { done(err) })
}

// Follow requests a piece of a state or log entries from a donor.
func (p *process) Follow(addr string, r wire.FollowRequest, silence time.Duration, done func(wire.Piece, error)) (cancel func()) {
	if !p.emit(r) {
		return func() {}
	}
	if p.pieceRequests++; p.pieceRequests > maxPieceRequests {
		p.c.checks.fail("overlap", "%s has %d pending requests for pieces", p.name(), p.pieceRequests)
	}
	inView := r.State && !r.Begin && r.Lo == r.Hi // the header of the view's initial state
	if inView && !p.emit(copyStarted{p.c.listenerAt(addr), r.Transition}) {
		return func() {}
	}
	r.Packed = p.c.chance(0.5)
	over := false
	cancel = func() {
		if !over {
			over = true
			if p.pieceRequests--; p.pieceRequests == 0 { // canceled pieces no longer occupy the link
				p.piecesUntil = 0
			}
		}
	}
	var piece wire.Piece
	var extend func(time.Duration)
	extend = p.call("follow", addr, silence, func(to *process, answer func([]byte, error)) {
		if r.State && !over && to.c == p.c {
			p.c.checks.servesState(p, to, r)
			if p.doomsDonor {
				p.doomsDonor = false
				p.c.doom(to)
			}
		}
		to.host.ServeLearner(r, expectOneAnswer(to, func(got wire.Piece, err error) {
			if err != nil {
				answer(nil, err)
				return
			}
			p.c.checks.hasItsState(to, "serves a piece")
			if !r.State {
				p.c.checks.offersEntries(to, got)
			}
			if !to.emit(pieceServed{state: r.State || r.Begin, early: got.Attempt != 0}) {
				return
			}
			takes := p.c.pieceTime(r.State || r.Begin)
			if inView {
				if !to.emit(stateServed{}) {
					return
				}
				takes = p.c.between(p.c.opt.Faults.MinDelay, p.c.opt.Faults.Transfer)
			}
			if d := p.c.sendingTime(to.id, p.id, len(got.Bytes)); d > 0 && r.Hi > r.Lo { // headers are negligible in real models
				p.piecesUntil = max(p.piecesUntil, p.c.now) + d
				takes += p.piecesUntil - p.c.now
				extend(p.piecesUntil - p.c.now)
			}
			p.c.afterTransit(takes, func() {
				if to.alive { // otherwise resetOnDeath resets the call
					piece = got
					answer(nil, nil)
				}
			})
		}))
	}, func(_ []byte, err error) {
		if over {
			return
		}
		cancel()
		if err != nil { // the answer was lost
			piece = wire.Piece{}
		}
		p.c.checks.donorAnswered(p, piece.Newest)
		done(piece, err)
	})
	return cancel
}

// maxPieceRequests is the maximum number of pending requests for pieces: two to each of eight donors.
const maxPieceRequests = 16

// pieceTime returns a random transfer time of a piece.
func (c *Cluster) pieceTime(state bool) time.Duration {
	f := &c.opt.Faults
	if state && f.StatePiece > 0 {
		return f.StatePiece
	}
	return c.between(f.MinDelay, f.Transfer/8)
}

func (p *process) Announce(f view.Fact) {
	if p.emit(f) {
		p.gossip(f)
	}
}

func (p *process) OpenGroup(cfg allreduce.GroupConfig, addrs []string, h replica.GroupHandlers) replica.Link {
	p.emit(cfg)
	p.speed = 0
	return p.openGroup(cfg, addrs, h)
}

var errCanceled = errors.New("canceled")

// Compute performs the computation once its simulated duration has elapsed. A hash detects whether the node changed the
// parameters in the meantime.
func (p *process) Compute(a *step.Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(step.Contribution, error)) (cancel func()) {
	if !p.emit(a) {
		return func() {}
	}
	if p.computing {
		p.c.checks.fail("overlap", "%s runs two computations at once", p.name())
	}
	p.checkRoom(a, r)
	p.computing, p.rehearsing, p.computingSince = true, p.onStandby(), p.c.now
	if p.hangNext {
		p.blockedBy = "it is waiting for a disk"
		return func() {}
	}
	over, waited := false, time.Duration(0)
	var spotChecks, compiling time.Duration
	if p.c.extraTime != nil {
		spotChecks, compiling = p.c.extraTime(p, a, r)
	}
	before := hashVectors(params)
	finish := func(canceled bool) {
		if over {
			return
		}
		p.pastWork += p.currentWork()
		over, p.computing, p.shards.awaited = true, false, ""
		isMirror := p.device != nil // which a copy of the state may refresh
		if !isMirror && hashVectors(params) != before && (p.c.checks.flipped == nil || p.c.checks.flipped.node != p) {
			p.c.checks.fail("overlap", "%s: the parameters changed during a computation", p.name())
		}
		if canceled {
			done(step.Contribution{}, errCanceled)
			return
		}
		if a != p.paused {
			p.readIDs = p.readIDs[:0]
			clear(p.shards.refused)
		}
		p.hasOnlyMean = false
		c, err := p.engine.Compute(context.Background(), a, r, params, ready)
		p.paused = nil
		if c.Exchange != nil {
			p.paused = a
			if p.sendParts(c.Exchange) {
				done(c, nil)
			}
			return
		}
		p.hasOnlyMean = c.Grad != nil && c.Grad.Direct()
		c.DataWait, c.Uncached = waited, p.shards.uncached
		c.SpotCheckTime, c.Compiling = spotChecks, compiling
		if !p.rehearsing && !a.Base && err == nil {
			p.c.checks.computed(p, a, p.trainedIDs(a, r, c))
		}
		done(c, err)
	}
	p.awaitShards(a, &over, func(d time.Duration) {
		waited = d
		p.after(p.betweenExchanges(a, p.computeTime(r))+spotChecks+compiling, func() { finish(false) })
	})
	return func() { p.after(p.c.between(0, p.c.opt.Faults.Layer), func() { finish(true) }) }
}

func (p *process) computeTime(r shard.Range) time.Duration {
	if r.Len() == 0 {
		return p.c.between(0, time.Millisecond)
	}
	if p.dataStalls && p.c.now < p.dataAt {
		return p.dataAt - p.c.now
	}
	if p.c.unitTime != nil {
		return time.Duration(r.Len()) * p.c.unitTime(p)
	}
	d := time.Duration(p.timeUsed() * float64(p.c.between(p.c.opt.Compute/2, p.c.opt.Compute)))
	share := 3 * float64(r.Len()) / float64(step.MostUnits(p.task)) // relative to a third of the step
	if p.task.HasPeriods() && p.state().Next == step.Evaluate {
		share /= scoringSpeedup
	}
	return time.Duration(float64(d) * max(p.slowdown, min(share*p.slowdown, 40)))
}

func (p *process) Save(s *checkpoint.Snapshot, done func(checkpoint.Result)) {
	if !p.emit(s) {
		return
	}
	p.c.checks.hasItsState(p, "writes a checkpoint")
	if p.saving {
		p.c.checks.fail("overlap", "%s writes two checkpoints at once", p.name())
	}
	takes := p.c.between(0, p.c.opt.Faults.Disk) + p.nextSaveHangs
	p.saving, p.nextSaveHangs = true, 0
	if p.diskHangs() {
		return
	}
	p.after(takes, func() {
		debris := p.disk.temporaryPaths()
		r := checkpoint.WriteOne(p.store, p.task.Job.Checkpoint.Keep, s)
		if !p.alive {
			return
		}
		p.saving = false
		p.c.checks.saved(p, s, r)
		p.c.checks.retention(p, r, debris)
		if r.Err != nil {
			p.logf("could not write the checkpoint of version %d: %v", s.Transition, r.Err)
		} else {
			p.logf("wrote the checkpoint of version %d", s.Transition)
			p.checkpointsWritten++
			p.c.noteCheckpoint(s)
		}
		done(r)
	})
}

func (p *process) Committed(c replica.Committed) {
	p.logf("commits version %d (%s, step %d)", c.Version, c.Kind, c.Step)
	p.c.checks.hasItsState(p, "commits a version")
	p.c.addToHistory(c.Version)
	p.c.addToHistory(c.Digest)
	// A real node averages its speed over many steps, so the short last step of an epoch hardly counts.
	if c.Kind == step.Update && 2*int(c.Samples) >= p.task.Plan.Global {
		share := float64(c.Range.Len()) / float64(step.UpdateUnits(p.task, c.Step-c.Steps))
		p.speed = float32(share * float64(c.Samples) / max(c.Took, time.Millisecond).Seconds())
	}
	p.c.checks.committed(p, c)
	p.emit(c)
}

func (p *process) Report(e report.Event) {
	if p.alive {
		p.Record(e)
		p.c.checks.reported(p, e)
	}
}

func (p *process) Record(e report.Event) { p.logf("%s: %s", e.Kind, e.Text) }
