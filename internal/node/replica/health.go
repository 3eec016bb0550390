package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// health is what failure detection remembers between views.
type health struct {
	work        ownWork
	stuck       map[view.Node]bool // members that were removed although they answered pings
	falseAlarms int                // how many of them came back; each doubles the time limit
	stepTime    time.Duration      // moving average; 0 before the first step
}

// memberHealth is what is known about a member of the running view.
type memberHealth struct {
	pingedAt     time.Time // last ping, or the beginning of the view
	answeredAt   time.Time // when its last Pong arrived
	received     uint64    // frames from it
	missingSince time.Time // since when frames that it has sent are missing, with no frame arriving; zero if none are missing
	progress     uint64    // its Pong.Beat
	progressAt   time.Time // when that last changed
	doing        string    // its Pong.Doing
	delayed      uint64    // its Pong.Delayed
}

// Wire is the state of the connection to one member of the group.
type Wire struct {
	Waiting  time.Time // since when the group waits for the member; zero if it doesn't
	Sending  time.Time // since when a frame to the member has been blocked; zero if none is
	Received uint64    // frames from it
}

// A member that the group waits for is pinged after usualSteps average steps, at least minPingAfter and at most maxPingAfter. If it doesn't
// answer, the view machine removes it. If it answers, it is removed only when it makes no progress for stuckLimit, or when frames don't get
// through for deafLimit.
const (
	minPingAfter         = 250 * time.Millisecond
	maxPingAfter         = time.Second
	usualSteps           = 8
	deafLimit            = 30 * time.Second
	minStuck             = 10 * time.Second
	stuckBeforeFirstStep = 10 * time.Minute // while the time of a step is unknown
	maxExtraPatience     = 15 * time.Second
	maxDoublings         = 6
)

// stuckLimit returns how long a member may make no progress.
func (n *Node) stuckLimit() time.Duration {
	if n.health.stepTime == 0 {
		return stuckBeforeFirstStep
	}
	return max(n.views.Fact().Stretch(minStuck), usualSteps*n.health.stepTime) << min(n.health.falseAlarms, maxDoublings)
}

// extraPatience returns how much longer than usual a node may take to answer a ping. To lose a member is to lose the running attempt, so a
// hiccup of the network is worth waiting for in proportion to the time that this has taken.
func (n *Node) extraPatience(now time.Time, to view.Node) time.Duration {
	if n.restsWhileBusy() {
		return busyPatience
	}
	g := n.gen
	if g == nil || g.closing || g.attempt == nil || g.view.Rank(to) < 0 {
		return 0
	}
	return min(max(now.Sub(g.started), 0)/10, maxExtraPatience).Truncate(time.Second)
}

// pingAwaited pings the members that the group has waited for too long. A node of a large group waits for many that themselves wait, and
// each ping may need a new connection, so it pings them one at a time.
func (n *Node) pingAwaited(now time.Time, wires []Wire) {
	g, after := n.gen, maxPingAfter
	if n.health.stepTime > 0 {
		after = min(maxPingAfter, max(minPingAfter, usualSteps*n.health.stepTime))
	}
	after = n.views.Fact().Stretch(after)
	passed := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= after }
	var due []int
	for rank, w := range wires {
		if rank != g.rank && (passed(w.Waiting) || passed(w.Sending)) && passed(g.members[rank].pingedAt) {
			due = append(due, rank)
		}
	}
	if len(due) > 0 && g.view.World() > allreduce.MaxMesh {
		if now.Sub(g.pingedAt) < after {
			return
		}
		due = []int{slices.MinFunc(due, func(a, b int) int { return g.members[a].pingedAt.Compare(g.members[b].pingedAt) })}
	}
	for _, rank := range due {
		g.pingedAt, g.members[rank].pingedAt = now, now
		n.views.Suspect(now, g.view.Members[rank].Node())
	}
}

// checkMember closes the group if an awaited member receives or delivers no data, or makes no progress.
func (n *Node) checkMember(now time.Time, rank int, w Wire) {
	member := n.gen.view.Members[rank].Node()
	reason, stuck := n.gen.members[rank].diagnose(now, w, n.stuckLimit())
	if stuck {
		n.health.stuck[member] = true
	}
	if reason != "" {
		n.closeGroup(now, view.Cause{Blame: member, By: n.views.Self(), Reason: "it answers pings, but " + reason})
	}
}

// diagnose returns the reason to remove the member, or "". A member is pinged only while it is awaited, so its last
// answer can be minutes old. Symptoms that come from its answers are therefore timed only up to its last answer.
func (m *memberHealth) diagnose(now time.Time, w Wire, stuckLimit time.Duration) (reason string, stuck bool) {
	if w.Received != m.received {
		m.received, m.missingSince = w.Received, time.Time{}
	}
	lasted := func(since, until time.Time, limit time.Duration) bool {
		return !since.IsZero() && until.Sub(since) > limit
	}
	switch {
	case lasted(w.Sending, now, deafLimit):
		return fmt.Sprintf("has received no data for %s", deafLimit), false
	case lasted(w.Waiting, now, deafLimit) && lasted(m.missingSince, m.answeredAt, deafLimit):
		return fmt.Sprintf("its data has not arrived for %s", deafLimit), false
	case lasted(w.Waiting, now, stuckLimit) && lasted(m.progressAt, m.answeredAt, stuckLimit):
		return fmt.Sprintf("has made no progress for %s: %s", stuckLimit.Round(time.Second), cmp.Or(m.doing, computing)), true
	}
	return "", false
}

// answered compares the number of frames that a member claims to have sent with the number that arrived.
func (g *generation) answered(now time.Time, rank int, p view.Pong) {
	m := &g.members[rank]
	if p.Running == g.name && g.rank < len(p.Sent) && p.Sent[g.rank] <= m.received {
		m.missingSince = time.Time{}
	} else if m.missingSince.IsZero() {
		m.missingSince = now
	}
	m.answeredAt, m.doing, m.delayed = now, p.Doing, p.Delayed
	if p.Beat != m.progress || m.progressAt.IsZero() {
		m.progress, m.progressAt = p.Beat, now
	}
}

// --- this node's own work ---

// Signs holds the progress counters of a node's own work.
type Signs struct {
	Work  uint64 // operations of the model, samples read, bytes copied
	Doing string // its current activity, if that can be slow: "it is waiting for samples"
	Shard string // the remote or unreadable data that its computation waits for, or "": see step.Engine.AwaitedShard
	Disk  uint64 // file operations of checkpoints, and bytes that a Fetch has received

	Retrying   bool  // Shard is awaited while a read that has failed is repeated
	Unreadable error // why the read of Shard is being retried, if that is a file of this machine

	DataLeft time.Duration // estimated time until it has copied the data that its steps read; 0 if it copies none

	BrokenData error // why the node cannot read data that another node needs from it
}

// computing is what a node does if Signs.Doing is empty.
const computing = "it is computing"

// A system call can't be interrupted, and a disk can be arbitrarily slow. So a node that can't stop its work within these limits exits,
// with a message that names the activity.
const (
	HangLimit = 5 * time.Second  // for a computation or a copy that was canceled
	saveLimit = 30 * time.Second // for a write at the end of the run
	// maxTick is how much time a Tick may add: a process that was suspended was not stuck.
	maxTick = time.Second
)

// standstill measures how long a counter has not changed.
type standstill struct {
	number   uint64
	since    time.Duration
	reported bool
}

// update records the counter after more time has passed.
func (s *standstill) update(number uint64, passed time.Duration) {
	if number != s.number {
		*s = standstill{number: number}
		return
	}
	s.since += passed
}

// ownWork is the progress of this node's own work.
type ownWork struct {
	checkedAt  time.Time
	idleTicks  uint64 // ticks without work; part of Pong.Beat, since a node that waits for others is not stuck
	work       standstill
	disk       standstill
	closingFor time.Duration // for how long a canceled computation has not ended
}

// CheckOwnWork reports work that makes no progress, and ends it if other nodes or the exit wait for it. It is called with
// every Tick.
func (n *Node) CheckOwnWork(now time.Time, s Signs) {
	if s.BrokenData != nil && n.gen != nil && n.exiting == nil {
		n.Abort(now, s.BrokenData)
	}
	n.entrance.dataLeft = s.DataLeft
	o, g, doing := &n.health.work, n.gen, cmp.Or(s.Doing, computing)
	passed := min(max(now.Sub(o.checkedAt), 0), maxTick)
	o.checkedAt = now
	worked := passed
	if n.views.IsBusy() && n.stop == nil { // a stop gets no extra time, since other nodes wait for it
		worked /= busySlowdown
	}
	o.work.update(s.Work, worked)
	o.disk.update(s.Disk, worked)
	if n.watchData(now, s, passed) { // not stuck: the node that took over the shard would wait for it too
		o.idleTicks++
		o.work = standstill{number: s.Work}
	}
	n.watchFeed(now)
	if g == nil || !g.computing {
		o.idleTicks++
		o.closingFor = 0
		if n.Copying() {
			doing = "it is copying the state"
		} else {
			o.work = standstill{number: s.Work}
		}
	} else if !g.closing {
		o.closingFor = 0
	} else if o.closingFor += passed; o.closingFor > HangLimit && o.work.since > HangLimit && n.exiting == nil {
		const text = "the computation did not stop within %s after its group was closed: %s"
		n.Abort(now, fmt.Errorf(text, HangLimit, doing))
		return
	}
	fetching := n.stop != nil && n.stop.fetching != nil
	if !n.snapshots.writing && !fetching {
		o.disk = standstill{number: s.Disk}
	}
	if n.stop != nil {
		n.stop.waited += passed
	}
	switch limit := n.stuckLimit(); {
	case o.work.since > limit+HangLimit && g != nil && g.view.World() == 1 && len(n.views.Standbys()) > 0: // no other member can remove it
		const text = "no progress for %s: %s; exiting so that the standby nodes can take over"
		n.Abort(now, fmt.Errorf(text, o.work.since.Round(time.Second), doing))
	case o.work.since > limit && !o.work.reported:
		o.work.reported = true
		n.report(now, report.EventStuck, n.views.Self().ID, fmt.Sprintf("no progress for %s: %s", limit.Round(time.Second), doing), 0)
	}
	if o.disk.since <= saveLimit || n.over {
		return
	}
	if fetching {
		n.exiting.Err = errors.Join(n.exiting.Err, fmt.Errorf("no progress for %s while waiting for %s", saveLimit, n.stop.waiting()))
		n.exit(*n.exiting)
	} else if n.exiting != nil {
		n.snapshots.err = errors.Join(n.snapshots.err, fmt.Errorf("the last checkpoint was not written: the disk has made no progress for %s", saveLimit))
		n.exiting.Err = errors.Join(n.exiting.Err, n.snapshots.err)
		n.exit(*n.exiting)
	} else if !o.disk.reported {
		o.disk.reported = true
		n.report(now, report.EventCheckpointFailed, "", fmt.Sprintf("a checkpoint is still pending: the disk has made no progress for %s; training continues", saveLimit), 0)
		n.stopWaitingForDisk(now)
	}
}
