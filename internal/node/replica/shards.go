package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// What differs in a task with shards: see docs/design/shards.md.

// --- who owns which shards ---

// shardsOf returns the shards that a rank owns: those of its share of a full step.
func (g *generation) shardsOf(t *step.Task, rank int) shard.Range {
	return step.ShardsOf(t, g.pace.Assign(step.MostUnits(t), 0)[rank])
}

// shardedShares returns the share of each rank in the update at a step, or in an evaluation. Unless they are rotated,
// each consists of the rank's own shards.
func (g *generation) shardedShares(t *step.Task, kind step.Kind, at uint64, rotation int) []shard.Range {
	shares := make([]shard.Range, g.view.World())
	for rank, units := range g.pace.Assign(step.MostUnits(t), rotation) {
		if kind == step.Evaluate {
			shares[rank] = step.EvaluationShare(t, at, step.ShardsOf(t, units))
		} else {
			shares[rank] = step.UpdateShare(t, at, units)
		}
	}
	return shares
}

// showsSpeeds reports whether the pace can learn from the running attempt.
func (g *generation) showsSpeeds(t *step.Task) bool {
	a := g.attempt
	if a.Dispute != nil && step.HasExchanges(t, a) { // each rank has recomputed the whole batch
		return false
	}
	return a.Kind == step.Update && (!t.Sharded() || step.Microbatches(t, a) == step.MostUnits(t))
}

// learnRoom records what the caches of the members hold, and reports whether shards move because of that.
func (n *Node) learnRoom(now time.Time, vd *step.Verdict) (moved bool) {
	if vd.Uncached == nil {
		return false
	}
	if n.measured.uncached == nil {
		n.measured.uncached = map[string]reportedRoom{}
	}
	units, room := step.MostUnits(n.task), make([]int, len(vd.Uncached))
	for rank, uncached := range vd.Uncached {
		n.measured.uncached[n.gen.view.Members[rank].ID] = reportedRoom{uncached, now}
		room[rank] = units - uncached
	}
	return n.gen.pace.Limit(units, room)
}

// reportedRoom is the step.Contribution.Uncached of a node's last header.
type reportedRoom struct {
	uncached int
	at       time.Time
}

// roomMemory is how long that holds for a node on standby, whose disk may have space again.
const roomMemory = 10 * time.Minute

// uncachedBy returns the step.Contribution.Uncached that a node has lately reported, or else this node's own.
func (n *Node) uncachedBy(id string) int {
	if r, isKnown := n.measured.uncached[id]; isKnown && n.gen != nil && n.gen.started.Sub(r.at) < roomMemory {
		return r.uncached
	}
	return n.share.Uncached
}

// tookWithoutWaits returns how long the running attempt would have taken if no rank had waited for its shards.
func (g *generation) tookWithoutWaits(now time.Time, vd *step.Verdict) time.Duration {
	took, delay := now.Sub(g.started), vd.DataDelay()
	if delay == 0 {
		return took
	}
	return max(took-delay, g.updated.Sub(g.started), 1) // the other ranks have begun at slightly different times
}

// Shards returns the shards that this node owns, or owned in its last view. It has none on standby, and before its
// first view.
func (n *Node) Shards() shard.Range {
	if n.standby.on {
		return shard.Range{}
	}
	return n.shards
}

// ownShards records this node's shards in the running view.
func (n *Node) ownShards() {
	if n.task.Sharded() {
		n.shards = n.gen.shardsOf(n.task, n.gen.rank)
	}
}

// Lender is a node that may own some shards.
type Lender struct {
	ID, Addr string
	Shards   shard.Range
}

// Lenders returns the nodes from which the running computation can borrow samples. A node on standby doesn't know the
// shares, so any member may own any shard.
func (n *Node) Lenders() (all []Lender) {
	if g := n.gen; g != nil {
		for rank, m := range g.view.Members {
			all = append(all, Lender{m.ID, m.Addr, g.shardsOf(n.task, rank)})
		}
		return all
	}
	trains := func(f *view.Fact) bool { return f.Trajectory == n.task.Trajectory && f.Entry != 0 && !f.Standby }
	for _, f := range n.views.PeersThat(trains) {
		all = append(all, Lender{f.ID, f.Addr, shard.Range{Hi: n.task.Plan.MaxMicrobatches()}})
	}
	return all
}

// --- waiting for data ---

// dataWait is the wait of the running attempt for a shard.
type dataWait struct {
	shard    string // see Signs.Shard; "" if the attempt doesn't wait
	cause    error  // see Signs.Unreadable
	retrying bool   // see Signs.Retrying
	lasted   time.Duration
	reported bool
}

const (
	longDataWait = 5 * time.Second // after which a node reports the wait, and saves the state
	waitSaveGap  = time.Minute     // between two such checkpoints, for a source that is slow in every step
)

func (w dataWait) String() string {
	if w.cause == nil {
		return w.shard
	}
	return fmt.Sprintf("%s (%v)", w.shard, w.cause)
}

func (w dataWait) isLong() bool { return w.lasted >= longDataWait }

// AwaitsShard reports whether the running attempt has waited for a shard for some seconds.
func (n *Node) AwaitsShard() bool { return n.gen != nil && n.gen.computing && n.gen.dataWait.isLong() }

// AwaitsRetry reports whether the running attempt waits for a read that has failed, on this node or on another member.
// A member learns of it from those that it waits for. Their answers name the state version, so none outlasts the step.
func (n *Node) AwaitsRetry() bool {
	g := n.gen
	if g == nil {
		return false
	}
	if g.computing {
		return g.dataWait.retrying
	}
	return slices.ContainsFunc(g.members, func(m memberHealth) bool { return m.delayed == n.state.Transition+1 })
}

// watchData follows the wait of the running attempt for a shard, and reports whether there is one. passed is the time
// since the last call.
func (n *Node) watchData(now time.Time, s Signs, passed time.Duration) (waits bool) {
	g, awaited := n.gen, s.Shard
	if g == nil {
		return false
	}
	if !g.computing || g.closing || g.attempt == nil {
		awaited = ""
	}
	w := &g.dataWait
	if awaited == "" || awaited != w.shard {
		*w = dataWait{shard: awaited}
		return awaited != ""
	}
	w.lasted, w.cause, w.retrying = w.lasted+passed, s.Unreadable, s.Retrying
	n.guardWaitingState(w.lasted)
	if !w.isLong() {
		return true
	}
	if !w.reported {
		w.reported = true
		n.report(now, report.EventData, n.views.Self().ID, fmt.Sprintf("step %d waits for %s", n.state.Step, w), 0)
	}
	n.saveWhileWaiting(now)
	return true
}

// waitingState has the checksums that the state had early in a wait for data. No header covers the state during such a
// wait, so only these show a bit that flips before a checkpoint without an audit.
type waitingState struct {
	version uint64 // 0 if there are none; that version is never saved
	sums    step.Checksums
	took    time.Duration // to compute them
}

// A wait gets checksums once it has lasted leastGuardedWait, and guardedWaitFactor times as long as the last ones took.
// So they cost nothing if the data arrives in time, and at most 5 % of a wait.
const (
	leastGuardedWait  = 10 * time.Millisecond
	guardedWaitFactor = 20
)

// guardWaitingState takes the checksums of an unsaved state, once the running attempt has waited long enough.
func (n *Node) guardWaitingState(waited time.Duration) {
	if waited < leastGuardedWait || !n.isUnsaved() {
		return
	}
	if w := &n.gen.waiting; w.version != n.state.Transition && waited >= guardedWaitFactor*w.took {
		w.version = n.state.Transition
		w.took = n.clock(func() { w.sums = step.ChecksumsOf(n.state, n.parallel) })
	}
}

// waitingSums returns the checksums of guardWaitingState, if the running view has them for the present state.
func (n *Node) waitingSums() (_ step.Checksums, ok bool) {
	if g := n.gen; g != nil && g.waiting.version != 0 && g.waiting.version == n.state.Transition {
		return g.waiting.sums, true
	}
	return step.Checksums{}, false
}

// saveWhileWaiting writes the last completed state. No audit can confirm it first, since spot checks need data too. So
// the state does not become sound, and a rollback still returns to the last one that is.
func (n *Node) saveWhileWaiting(now time.Time) {
	if n.gen.isSaveable() {
		n.saveUnconfirmed(now)
	}
}

// saveUnconfirmed writes the state without an audit, unless it is saved or such a checkpoint is recent.
func (n *Node) saveUnconfirmed(now time.Time) {
	k := &n.snapshots
	tooSoon := !k.savedWaiting.IsZero() && now.Sub(k.savedWaiting).Abs() < waitSaveGap
	if k.writing || !n.isUnsaved() || tooSoon && !k.due || n.exiting != nil {
		return
	}
	source := n.state
	if !k.large() {
		source = step.NewState(n.task)
		n.copyState(source)
	}
	if sums, ok := n.waitingSums(); ok {
		n.verify(source, sums)
		if n.over {
			return
		}
	}
	k.savedWaiting, k.due = now, false
	n.save(source)
}

// reportLastSource warns that this node leaves although the others load their shards from it.
func (n *Node) reportLastSource(now time.Time) {
	if !n.task.Sharded() || n.ended != nil || n.stop != nil {
		return
	}
	all := n.holdings()
	self, others := all[0], all[1:]
	if self.Data && len(others) > 0 && !slices.ContainsFunc(others, func(h holding) bool { return h.Data }) {
		const text = "no other node has all data; if they lack a shard, they wait until this node is started again"
		n.report(now, report.EventNeeded, self.Node, text, 0)
	}
}
