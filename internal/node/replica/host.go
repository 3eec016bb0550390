package replica

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train/report"
)

// Host runs a Node in a World: it performs the effects of the node and gives it the answers as events.
//
// One goroutine owns a Host. Each method is an event, and returns when everything that follows from it is started. After
// the exit all events are ignored.
type Host struct {
	task  *step.Task
	self  view.Node
	world World
	node  *Node
	epoch func(step.EpochState) // HostConfig.EpochEnded
	exit  *Exit                 // nil until the node has ended

	link     Link // of the running group; nil if there is none
	linkView view.Name
	stopWork func() // cancels the last Compute

	offer       EpochOfferer // HostConfig.OfferEpoch
	cancelOffer func()       // cancels its last call
	feed        Feeder       // HostConfig.Feed
	cancelFeed  func()       // cancels its last call

	cancelPieces map[uint64]func() // by the number of the Follow
	waiting      []*waitingLearner
	meetings     meetings

	saved        checkpoint.Saved // the newest checkpoint that this process has written
	savedVersion uint64           // of its state; 0 if there is none

	counters report.Counters
}

// HostConfig is the configuration of a node.
type HostConfig struct {
	Task      *step.Task
	Self      view.Fact        // NewHost sets Transition and MayStandBy
	MinNodes  int              // training pauses while there are fewer nodes; 0 means the job's value
	Expect    int              // nodes to wait for before the first step
	ExpectFor time.Duration    // time limit for Expect; 0 means the default of package view
	StateWait time.Duration    // time limit for a later state; 0 means the default of package view, and less than 0 no wait
	Earlier   view.Memory      // from this node's previous process
	Returned  bool             // this node was expelled from the run, and has restarted
	CanResume func(int) bool   // as in adoption.Meeting
	Await     bool             // no time limit until Joined
	Each      step.ParallelFor // runs vector work on several threads; nil means one
	Sums      step.Sums        // memory for gradients; without it an all-reduce starts when its sum is complete
	Donor     DonorLimits
	Base      Base
	Even      bool // split microbatches evenly regardless of speed
	Standby   bool // this node allows stragglers to go on standby, and has the memory for its copies
	Stay      bool // after the run is finished, the node serves the final state until Leave

	Interrupted [][32]byte // as in adoption.Meeting

	// Large treats the state as large, whatever its size: see large.go. Store has the checkpoints to which such a state rolls back.
	Large bool
	Store *checkpoint.Store

	// CopyInView makes a joining node copy the state in its first view, while the members wait.
	CopyInView bool

	// EpochEnded, if not nil, receives the state after each epoch that ends on this node.
	EpochEnded      func(step.EpochState)
	WithoutGradient bool // EpochEnded gets no gradients, which need memory

	// OfferEpoch, if not nil, makes training wait until a reader has the state of each epoch.
	OfferEpoch EpochOfferer

	// Feed provides the batches of a task that has a feed.
	Feed Feeder
}

// Costs is the time that the owning goroutine spends without training progress.
type Costs struct {
	Stall  time.Duration // copies of the state, for checkpoints and learners, and pauses for checkpoints
	Copies int
}

func addTraffic(c *report.Counters, p wire.GroupProgress) {
	c.BytesIn += p.BytesIn
	c.BytesOut += p.BytesOut
}

// NewHost returns a node with state s, which belongs to the node from then on. Before Begin it only asks the World for the
// time.
func NewHost(cfg HostConfig, s *step.State, w World) *Host {
	large := cfg.Large || cfg.Task.StateBytes() > step.LargeState
	canRehearse := cfg.Self.Room == 0 // standby needs the memory for any share
	cfg.Self.Transition, cfg.Self.MayStandBy = s.Transition, cfg.Standby && canRehearse
	vc := view.DefaultConfig(cfg.Self)
	vc.MinNodes, vc.Expect = cmp.Or(cfg.MinNodes, cfg.Task.Job.MinNodes), cfg.Expect
	vc.ExpectFor = cmp.Or(cfg.ExpectFor, vc.ExpectFor)
	vc.StateWait, vc.Earlier = max(cmp.Or(cfg.StateWait, vc.StateWait), 0), cfg.Earlier
	vc.Await, vc.Follow, vc.Batch = cfg.Await, true, cfg.Task.HeldUnits()
	n := NewNode(cfg.Task, s, large, vc, w.Now())
	n.sums, n.evenPace, n.stays, n.donor.limits = cfg.Sums, cfg.Even, cfg.Stay, cfg.Donor.withDefaults(s)
	n.base, n.entrance.inView = cfg.Base, cfg.CopyInView || large
	n.offersEpochs = cfg.OfferEpoch != nil
	if cfg.Each != nil {
		n.parallel = cfg.Each
	}
	if cfg.EpochEnded != nil {
		n.epochGradient = &step.EpochGradient{Off: cfg.WithoutGradient}
	}
	n.clock = func(f func()) time.Duration {
		started := w.Now()
		f()
		return w.Now().Sub(started)
	}
	h := &Host{
		task: cfg.Task, self: cfg.Self.Node(), world: w, node: n, epoch: cfg.EpochEnded, offer: cfg.OfferEpoch,
		feed: cfg.Feed, stopWork: func() {}, cancelPieces: map[uint64]func(){},
	}
	h.meetings.belongs, h.meetings.canResume = cfg.Returned, cfg.CanResume
	h.meetings.interrupted = cfg.Interrupted
	h.hear(cfg.Self, false)
	n.snapshots.reload = func(upTo uint64) *checkpoint.Snapshot { return h.reload(cfg.Store, upTo) }
	return h
}

// Begin performs the first effects of the node. It is called once, when the World is ready.
func (h *Host) Begin() { h.perform() }

// Node gives read access to the node between events.
func (h *Host) Node() *Node { return h.node }

// Exit returns how the node ended, or nil if it has not.
func (h *Host) Exit() *Exit { return h.exit }

// Digests returns the SHA-256 of the model and of the whole state. If a manifest on disk has them, these are the digests of what was
// written, even if the memory was corrupted since.
func (h *Host) Digests() (model, state [32]byte) {
	if h.KnowsDigests() {
		return h.saved.ModelDigest, h.saved.Digest
	}
	m := checkpoint.Describe(step.Snapshot(h.task, h.node.State()))
	return m.ModelDigest(), m.Digest()
}

// KnowsDigests reports whether Digests returns without hashing the state.
func (h *Host) KnowsDigests() bool {
	version := h.node.State().Transition
	return version > 0 && h.savedVersion == version && h.saved.Digest != [32]byte{}
}

// Pong returns the answer to a ping as of the last event. AnswerPing completes it.
func (h *Host) Pong() view.Pong { return h.node.Pong(h.world.Now()) }

// Counters returns the counters, with those of the running group.
func (h *Host) Counters() report.Counters {
	c := h.counters
	c.Repeats = h.node.State().Repeats
	c.NodesLost, c.NodesLeft, c.NodesJoined = h.node.changes.lost, h.node.changes.left, h.node.changes.joined
	if h.link != nil {
		addTraffic(&c, h.link.Progress())
	}
	return c
}

// Costs returns the time spent since the start.
func (h *Host) Costs() Costs { return Costs{h.node.copying, h.node.copies} }

// --- events ---

// Up reports a fact about another node that gossip has received.
func (h *Host) Up(f view.Fact) {
	h.hear(f, false)
	h.event(func(now time.Time) { h.node.Up(now, f) })
}

// Down reports that another node left, or that gossip considers it dead.
func (h *Host) Down(f view.Fact, left bool) {
	h.hear(f, true)
	h.event(func(now time.Time) { h.node.Down(now, f, left) })
}

// Joined reports that gossip has found the other nodes, or that there are none.
func (h *Host) Joined() {
	h.meetings.holdsJoined = true
	h.event(h.decideMeetings)
}

// Readdressed reports a new address at which other nodes reach this one.
func (h *Host) Readdressed(addr string) {
	h.event(func(now time.Time) { h.node.Readdressed(now, addr) })
}

// Abort ends the node with an error.
func (h *Host) Abort(err error) { h.event(func(now time.Time) { h.node.Abort(now, err) }) }

// Leave starts an orderly exit.
func (h *Host) Leave() { h.event(h.node.Leave) }

// Stop starts an orderly exit together with all other nodes.
func (h *Host) Stop() { h.event(h.node.Stop) }

// HasData reports how much of the training data this node has.
func (h *Host) HasData(d view.DataCopy) { h.event(func(now time.Time) { h.node.HasData(now, d) }) }

// Measured reports the speed of this node in samples per second.
func (h *Host) Measured(speed float32) {
	h.event(func(now time.Time) { h.node.Measured(now, speed) })
}

// Overloaded reports how much longer than usual this node's timeouts must be: see view.Fact.
func (h *Host) Overloaded(overload uint8) {
	h.event(func(now time.Time) { h.node.Overloaded(now, overload) })
}

// Busy reports whether other programs need this node's CPUs.
func (h *Host) Busy(busy bool) { h.event(func(now time.Time) { h.node.Busy(now, busy) }) }

// Receive handles a message from another node, which Admit has decoded.
func (h *Host) Receive(m view.Msg) { h.event(func(now time.Time) { h.node.Receive(now, m) }) }

// Tick advances the timers. It is called about twenty times a second.
func (h *Host) Tick() {
	h.event(func(now time.Time) {
		var wires []Wire
		if h.link != nil {
			peers := h.link.Progress().Peers
			wires = make([]Wire, len(peers))
			for rank, p := range peers {
				wires[rank] = Wire{p.WaitingSince, p.SendingSince, p.FramesIn}
			}
		}
		h.node.Tick(now, wires)
		h.node.CheckOwnWork(now, h.world.Signs())
		h.decideMeetings(now)
	})
}

// event gives an event to the node and performs what follows from it.
func (h *Host) event(happen func(now time.Time)) {
	if h.exit != nil {
		return
	}
	happen(h.world.Now())
	h.perform()
	for h.exit == nil && h.node.Learn(h.world.Now()) {
		h.perform()
	}
	h.serveWaiting()
}

// --- effects ---

func (h *Host) perform() {
	for h.exit == nil {
		effects := h.node.Take()
		if len(effects) == 0 {
			return
		}
		for _, e := range effects {
			if h.exit == nil {
				h.do(e)
			}
		}
	}
}

func (h *Host) do(e Effect) {
	switch e := e.(type) {
	case view.Send:
		h.send(e)
	case view.Ping:
		h.ping(e)
	case view.Announce:
		h.hear(e.Fact, false)
		h.world.Announce(e.Fact)
	case view.Stranger:
		h.meet(e.Fact)
	case OpenGroup:
		h.openGroup(e)
	case CloseGroup:
		h.closeGroup(e)
	case Compute:
		h.compute(e)
	case CancelCompute:
		h.stopWork()
	case Reduce:
		if link := h.linkOf(e.View); link != nil {
			if e.Served {
				e.Op.Final = h.reportFinals(e.View, e.Op.Seq, e.Op.Final)
			}
			link.Start(e.Op)
		}
	case Head:
		if link := h.linkOf(e.View); link != nil {
			link.Head(e.Header)
		}
	case Follow:
		h.follow(e)
	case Upload:
		h.upload(e)
	case CancelFollow:
		h.cancelPiece(e.Number)
	case Save:
		h.save(e)
	case Fetch:
		h.world.Fetch(e.From.Addr, func(version, step uint64, err error) {
			h.event(func(now time.Time) { h.node.Fetched(now, version, step, err) })
		})
	case Committed:
		h.counters.Steps++
		h.world.Committed(e)
	case BaseValidated:
		h.world.BaseValidated(e.Scalars)
	case EpochEnded:
		h.epoch(e.State)
	case OfferEpoch:
		h.offerEpoch(e)
	case CancelOffer:
		h.cancelOffer()
	case Feed:
		h.cancelFeed = h.feed.Batch(e.Batch, e.Forecast, func(b *batches.Batch, err error) {
			h.event(func(now time.Time) { h.node.Fed(now, e.View, b, err) })
		})
	case FeedParts:
		h.cancelFeed = h.feed.Parts(e.Parts, func(err error) {
			h.event(func(now time.Time) { h.node.PartsFed(now, e.View, err) })
		})
	case FeedCheckpoint:
		h.cancelFeed = h.feed.Checkpoint(e.After, func() {
			h.event(func(now time.Time) { h.node.FeedCheckpointed(now, e.View) })
		})
	case CancelFeed:
		h.cancelFeed()
	case Report:
		h.world.Report(e.Event)
	case Exit:
		h.end(e)
	default:
		panic(fmt.Sprintf("replica: unknown effect %T", e))
	}
}

func (h *Host) end(e Exit) {
	h.exit = &e
	if e.Lost != "" {
		kind, last := string(report.EventCheckpointFailed), h.node.State().Step
		h.world.Report(report.Event{Time: h.world.Now(), Kind: kind, Step: last, Text: e.Lost})
	}
	for _, w := range h.waiting {
		w.reply(wire.Piece{}, ErrGone)
	}
	h.waiting = nil
	for _, number := range slices.Sorted(maps.Keys(h.cancelPieces)) {
		h.cancelPiece(number)
	}
}

// LargePacket is more than a jumbo frame holds. A message of this size shows whether the network carries packets of the full MTU.
const LargePacket = 10_000

// padding extends admission messages to LargePacket bytes. They are JSON, which may end in spaces.
var padding = bytes.Repeat([]byte(" "), LargePacket)

func (h *Host) send(e view.Send) {
	envelope := wire.Envelope{Trajectory: h.task.Trajectory, From: h.self.String(), Payload: e.Msg.Encode()}
	if e.Msg.Knock != nil || e.Msg.Echo != nil {
		envelope.Payload = append(envelope.Payload, padding...)
	}
	h.world.Deliver(e.Addr, envelope, func(error) {
		h.event(func(now time.Time) { h.node.Undelivered(now, e.To) })
	})
}

// upload sends a Hello, which has no effect, with the given number of spaces.
func (h *Host) upload(e Upload) {
	hello := view.Msg{From: h.node.views.Fact(), Hello: &view.Hello{}}
	payload := append(hello.Encode(), bytes.Repeat([]byte(" "), e.Bytes)...)
	envelope := wire.Envelope{Trajectory: h.task.Trajectory, From: h.self.String(), Payload: payload}
	h.world.Upload(e.Addr, envelope, e.Timeout, func(err error) {
		h.event(func(now time.Time) { h.node.Uploaded(now, err) })
	})
}

func (h *Host) ping(e view.Ping) {
	h.world.Ping(e.Addr, e.To.Incarnation, e.Timeout, func(answer []byte, err error) {
		var p view.Pong
		if err == nil {
			err = json.Unmarshal(answer, &p)
		}
		h.event(func(now time.Time) {
			if err != nil {
				h.node.PingFailed(now, e, wire.KindOf(err) != wire.Timeout, pingReason(err, e.Timeout))
				return
			}
			h.node.Ponged(now, e.To, p)
		})
	})
}

func pingReason(err error, timeout time.Duration) string {
	switch wire.KindOf(err) {
	case wire.Timeout:
		return fmt.Sprintf("no answer for %s", timeout)
	case wire.Unreachable:
		return "connection refused"
	case wire.Rejected:
		return "another process now has its address"
	}
	return err.Error()
}

func (h *Host) compute(e Compute) {
	var ready func(lo, hi int)
	if link := h.linkOf(e.View); e.Open && link != nil {
		ready = link.Ready
	}
	h.node.Computing(h.world.Now(), e.View)
	h.stopWork = h.world.Compute(e.Attempt, e.Range, e.Params, ready, func(c step.Contribution, err error) {
		h.event(func(now time.Time) { h.node.Computed(now, e.View, c, err) })
	})
}

func (h *Host) follow(e Follow) {
	h.cancelPieces[e.Number] = h.world.Follow(e.Donor.Addr, e.Request, e.Silence, func(p wire.Piece, err error) {
		delete(h.cancelPieces, e.Number)
		h.event(func(now time.Time) { h.node.Followed(now, e.Number, p, err) })
	})
}

func (h *Host) cancelPiece(number uint64) {
	if cancel := h.cancelPieces[number]; cancel != nil {
		cancel()
		delete(h.cancelPieces, number)
	}
}

func (h *Host) save(e Save) {
	began := h.world.Now()
	h.world.Save(e.Snapshot, func(r checkpoint.Result) {
		h.event(func(now time.Time) {
			s := r.Snapshot
			if r.Err != nil {
				h.counters.SaveErrors++
				const text = "the checkpoint of step %d could not be written: %v; the state remains in memory"
				h.world.Report(report.Event{
					Time: now,
					Kind: string(report.EventCheckpointFailed),
					Step: s.Step,
					Text: fmt.Sprintf(text, s.Step, r.Err),
				})
			} else {
				h.counters.Checkpoints++
				h.saved, h.savedVersion = r.Saved, s.Transition
				h.world.Record(report.Event{Time: now, Kind: string(report.EventCheckpoint), Step: s.Step, Text: r.Saved.Path, Millis: Millis(r.Took)})
			}
			h.node.Saved(now, now.Sub(began), r.Err)
		})
	})
}

// --- the group ---

// linkOf returns the link of a view's group, or nil if that group is not open.
func (h *Host) linkOf(v view.Name) Link {
	if h.linkView != v {
		return nil
	}
	return h.link
}

func (h *Host) openGroup(e OpenGroup) {
	v, name := e.View, e.View.Name()
	cfg := allreduce.GroupConfig{
		Config: step.WithSizes(h.task, allreduce.Config{Rank: e.Rank, World: v.World(), Fence: name.Fence(), Zones: zonesOf(v)}),
	}
	var addrs []string
	for _, m := range v.Members {
		cfg.Names = append(cfg.Names, m.Node().String())
		addrs = append(addrs, m.Addr)
	}
	h.counters.Views++
	var link Link
	link = h.world.OpenGroup(cfg, addrs, GroupHandlers{
		Done: func(seq uint64, headers [][]byte, total uint64) {
			h.event(func(now time.Time) {
				h.node.Reduced(now, name, seq, headers, total)
			})
		},
		Down: func(note allreduce.ClosingNote) { h.groupDown(v, link, note) },
	})
	h.link, h.linkView = link, name
}

// zonesOf returns the number of each rank's zone, or nil if there is only one zone.
func zonesOf(v *view.View) (zones []int) {
	numbers := map[string]int{}
	for _, m := range v.Members {
		if _, ok := numbers[m.Zone]; !ok {
			numbers[m.Zone] = len(numbers)
		}
		zones = append(zones, numbers[m.Zone])
	}
	if len(numbers) == 1 {
		return nil
	}
	return zones
}

func (h *Host) groupDown(v *view.View, link Link, note allreduce.ClosingNote) {
	h.event(func(now time.Time) {
		addTraffic(&h.counters, link.Progress())
		if h.linkView == v.Name() {
			h.link, h.linkView = nil, view.Name{}
		}
		if note.Ending != allreduce.Orderly {
			h.counters.Lost++
			if g := h.node.gen; g != nil && g.attempt != nil {
				h.counters.Interrupted++
			}
		}
		h.node.GroupDown(now, v.Name(), causeOf(v, note))
	})
}

func (h *Host) closeGroup(e CloseGroup) {
	link := h.linkOf(e.View)
	if link == nil {
		return
	}
	blame := ""
	if !e.Cause.Blame.IsZero() {
		blame = e.Cause.Blame.String()
	}
	switch {
	case e.Cause == (view.Cause{}):
		link.Close(allreduce.Orderly, "", "end of the generation")
	case e.Cause.Fatal:
		link.Close(allreduce.Fatal, blame, e.Cause.Reason)
	default:
		link.Close(allreduce.Broken, blame, e.Cause.Reason)
	}
}

// causeOf converts the closing note of a group. The cause of an orderly end is zero.
func causeOf(v *view.View, note allreduce.ClosingNote) view.Cause {
	if note.Ending == allreduce.Orderly {
		return view.Cause{}
	}
	return view.Cause{
		Blame: memberNamed(v, note.Blame), By: memberNamed(v, note.By),
		Reason: cmp.Or(note.Reason, "no reason given"), // so that the cause is not zero
		Fatal:  note.Ending == allreduce.Fatal,
	}
}

// memberNamed returns the member with this name, or a zero Node.
func memberNamed(v *view.View, name string) view.Node {
	for _, m := range v.Members {
		if m.Node().String() == name {
			return m.Node()
		}
	}
	return view.Node{}
}
