package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// learner copies the state of other nodes, the donors.
//
// A node that joins copies the state of one member while the members train, and then the log entries since. When it has
// caught up, it asks to be admitted (its Fact no longer says Following). It copies the last log entry while the members
// begin their next step:
//
//	state ──► log entries ──► caught up ──► a view with this node ──► last log entry ──► it trains
//
// A log entry comes in pieces from up to maxDonors members: each sends what its network can carry besides the all-reduce. They are asked
// for the next log entry before it exists, each for the elements that it will have first, and answer as soon as these are complete.
//
// A donor that fails too often, or is silent while others answer, is dropped. If the state can't be copied that way, the learner restarts
// with another donor. After maxTries, or if it can't keep up with the members, it asks to be admitted as it is. It then copies the state
// inside the view (inView), while the other members wait. So does a member that is behind, and every node with a large state.
// entrance.go limits that wait. An attempt keeps the pieces of the one before, if it copies the same state.
//
// A node on standby copies only the state, from time to time (recent): see standby.go.
type learner struct {
	node         *Node
	inView       bool // copies only the state that the view starts from
	recent       bool // copies only a recent state, for a node on standby
	donors       []donor
	stateDonor   int // index of the donor that serves the state
	timeouts     int // each doubles the time limit of requests
	requests     map[uint64]request
	newest       uint64 // newest state version that a donor has reported
	caughtUpOnce bool

	transfers []*transfer // the state, or consecutive log entries
	memory    [][]float32 // of log entries that were applied

	began    time.Time
	headAt   time.Time // when the head of the state arrived
	atHead   uint64    // newest at that time
	copiedAt time.Time // when the state was complete; zero before
	behind   uint64    // by how many versions it was then behind the donors
	entries  int       // log entries applied
	bytes    int64

	entrySenders names // the donors that have sent the applied log entries
}

// donor is a member that the learner copies from.
type donor struct {
	view.Fact
	entriesFrom uint64    // version of its oldest log entry
	first       span      // elements of gradients that it has before the others
	pending     int       // requests
	failures    int       // in a row
	heard       time.Time // last answer
}

// gone reports whether a donor was dropped.
func (d *donor) gone() bool { return d.failures >= maxFailures }

// request is a pending request to a donor.
type request struct {
	donor    int
	transfer *transfer // nil: only asks the donor to keep log entries from now on, and to report its version
	span     span
	sent     time.Time // zero if the donor may have to wait for the item, so that the time says nothing about the link
}

const (
	maxTries         = 3 // attempts to join as a learner
	maxDonors        = 8 // to keep up, a learner needs the spare bandwidth of nearly half of the members
	requestsPerDonor = 2 // one is answered while the next one is on its way
	maxTransfers     = 2 // log entries at a time
	maxFailures      = 3 // of a donor, in a row

	// A donor answers within holdFor. Each timeout doubles the time limit, for slow networks.
	minSilence = holdFor + 2*time.Second
	maxSilence = 10 * time.Second

	// A learner that has the state may take catchUpFloor, plus catchUpShare times as long as for the state, to catch up. After
	// catchUpFloor and catchUpEntries log entries it gives up early if it is no closer to the members than before.
	catchUpFloor   = 3 * time.Second
	catchUpShare   = 2
	catchUpEntries = 4
)

// --- copying ---

// isOutside reports whether the node is in no view, and may copy while the members train or after the end of the run.
func (n *Node) isOutside() bool {
	return n.gen == nil && !n.views.Bound() && !n.leaving && n.exiting == nil && !n.over
}

// mayAdvance reports whether a learner may change the state. It may not once the node has acknowledged a view with it.
func (n *Node) mayAdvance() bool {
	if n.gen != nil {
		return !n.gen.closing
	}
	return !n.views.Bound() && !n.leaving && n.exiting == nil
}

// Learn performs the learner's next action, and reports whether there may be more.
func (n *Node) Learn(now time.Time) (more bool) {
	if n.isOutside() {
		finished := n.views.Sources() != nil
		if l := n.learner; l != nil && !l.final() && finished { // the run has ended meanwhile
			n.stopLearning()
		}
		switch {
		case n.learner != nil:
		case finished, n.standby.copyDue(now) && !n.views.IsBusy():
			n.startLearning(now)
		case n.views.Fact().Following && n.views.Admitted() && n.approach(now):
			n.drain(now)
			return true
		}
	}
	l := n.learner
	if l == nil || n.over {
		return false
	}
	l.watchPending(now)
	switch {
	case n.givesUpCopy(now):
	case n.gen == nil && l.fallsBehind(now) && n.entrance.down.isSettled(n.task):
		n.joinAsIs(now, "cannot catch up: the cluster trains faster than its updates can be copied")
	case l.sendRequests(now):
	case l.stalled():
		n.learningFailed(now, errors.New("the missing data is no longer available from any peer"))
	case len(l.transfers) > 0 && l.transfers[0].complete() && n.mayAdvance():
		senders := l.transfers[0].senders
		if err := l.apply(now); err != nil {
			text := fmt.Sprintf("the data copied from %s is invalid: %v", senders, err)
			n.report(now, report.EventCopyInvalid, "", text, 0)
			n.learningFailed(now, err)
		}
	case l.caughtUp():
		l.caughtUpOnce, n.learning.tries = true, 0
		text := fmt.Sprintf("caught up at step %d", n.state.Step)
		if l.entries > 0 {
			text += fmt.Sprintf(" (%d log entries from %s)", l.entries, l.entrySenders)
		}
		n.report(now, report.EventCaughtUp, l.donors[l.stateDonor].ID, text, now.Sub(l.began))
		n.askToJoin(now, 0)
	default:
		return false
	}
	n.drain(now)
	return true
}

// startLearning starts copying from a member of the latest view, a different one in each attempt.
func (n *Node) startLearning(now time.Time) {
	facts := n.possibleDonors()
	if len(facts) == 0 {
		return
	}
	first := facts[(n.views.Self().Incarnation+uint64(n.learning.tries))%uint64(len(facts))]
	n.learner = newLearner(n, first, 0, now)
	n.learner.recent = n.standby.on && !n.learner.final()
	n.learner.addDonors()
}

func newLearner(n *Node, from view.Fact, version uint64, now time.Time) *learner {
	return &learner{node: n, donors: []donor{{Fact: from}}, requests: map[uint64]request{}, began: now, transfers: []*transfer{{isState: true, version: version}}}
}

// final reports whether the learner copies the final state, from nodes that have ended.
func (l *learner) final() bool { return l.donors[0].Finished }

// possibleDonors returns the nodes that have the final state, or the members of the newest view if there are none.
func (n *Node) possibleDonors() (facts []view.Fact) {
	if facts = n.views.Sources(); facts != nil {
		return facts
	}
	for _, p := range n.views.PeersThat(func(p *view.Fact) bool {
		return p.Trajectory == n.task.Trajectory && p.Entry != 0 && !p.Leaving && !p.Finished && !p.Standby
	}) {
		if len(facts) > 0 && p.Generation != facts[0].Generation {
			if p.Generation < facts[0].Generation {
				continue
			}
			facts = facts[:0]
		}
		facts = append(facts, p)
	}
	return facts
}

// addDonors adds members that gossip has found. A new incarnation of a donor replaces the old one.
func (l *learner) addDonors() {
	if l.recent { // one donor makes the copy
		return
	}
	for _, p := range l.node.possibleDonors() {
		if p.Finished != l.final() {
			return // Learn starts again with these
		}
		for i, d := range l.donors {
			if d.ID == p.ID && d.Incarnation != p.Incarnation && d.Entry < p.Entry {
				l.drop(i)
			}
		}
		known := func(d donor) bool { return d.Node() == p.Node() }
		if len(l.donors) < maxDonors && !slices.ContainsFunc(l.donors, known) {
			l.donors = append(l.donors, donor{Fact: p})
		}
	}
}

// suspectReplaced pings a donor of the final state whose node has another process. Finished nodes are in no view, so
// their facts do not show which of the two is the later one.
func (l *learner) suspectReplaced(now time.Time, by view.Fact) {
	for _, d := range l.donors {
		if l.final() && !d.gone() && d.ID == by.ID && d.Incarnation != by.Incarnation {
			l.node.views.Suspect(now, d.Node())
		}
	}
}

// dropLost drops a donor of the final state that is known to be lost. The others exit soon, so its pending requests
// must not wait for their timeouts.
func (l *learner) dropLost(lost view.Node) {
	i := slices.IndexFunc(l.donors, func(d donor) bool { return d.Node() == lost })
	isSource := slices.ContainsFunc(l.node.views.Sources(), func(f view.Fact) bool { return f.Node() == lost })
	if i >= 0 && l.final() && !isSource {
		l.drop(i)
	}
}

// updateAddresses follows donors whose address has changed. Their pending requests are sent again, since these could only time out.
func (l *learner) updateAddresses() {
	for _, p := range l.node.possibleDonors() {
		for i := range l.donors {
			if d := &l.donors[i]; d.Node() == p.Node() && d.Addr != p.Addr {
				d.Addr = p.Addr
				l.cancel(func(r request) bool { return r.donor == i })
			}
		}
	}
}

// Copied returns the fraction of another node's state that has arrived, and whether this node is copying one.
func (n *Node) Copied() (part float64, copying bool) {
	if n.learner == nil || n.learner.stateTransfer() == nil {
		return 0, false
	}
	return n.learner.transfers[0].part(), true
}

// part returns the fraction of the elements that have arrived.
func (t *transfer) part() float64 {
	if t.head == nil {
		return 0
	}
	all := float64(catchup.Elements(t.body))
	return (all - float64(t.remaining)) / all
}

func (l *learner) hasState() bool { return !l.copiedAt.IsZero() }

// fallsBehind reports whether the learner will not catch up with the members.
func (l *learner) fallsBehind(now time.Time) bool {
	if !l.hasState() {
		return l.willOverflowLog()
	}
	since := now.Sub(l.copiedAt)
	if l.caughtUpOnce || since < catchUpFloor {
		return false
	}
	return since > catchUpFloor+catchUpShare*l.copiedAt.Sub(l.began) ||
		l.entries >= catchUpEntries && l.newest >= l.node.state.Transition+l.behind
}

// willOverflowLog predicts that the members will have deleted the log entries that follow the state before its copy is complete: their log
// fills faster than the copy. It decides when a quarter of either is done. Every further attempt would fail in the same way.
func (l *learner) willOverflowLog() bool {
	t := l.transfers[0]
	if t.head == nil || l.recent || l.newest <= l.atHead {
		return false
	}
	part := t.part()
	logged := float64(l.newest-l.atHead-1) * 4 * float64(step.SumLen(l.node.task)+l.node.task.UsualRowElements()) // by steps that began and ended during the copy
	limit := float64(l.node.donor.limits.EntryBytes) * 2 / 3                                                      // logged lags behind, and omits the heads of the entries
	return max(part, logged/limit) >= 0.25 && logged > part*limit
}

// caughtUp reports, once, that the node has reached the donors' version.
func (l *learner) caughtUp() bool {
	n := l.node
	return !l.caughtUpOnce && l.hasState() && n.gen == nil && n.state.Transition >= l.newest
}

// apply installs the copied state, or applies the next log entry.
func (l *learner) apply(now time.Time) error {
	n, t := l.node, l.transfers[0]
	if !l.inView && !t.isState && t.head.Entry.Attempt.Kind == step.Finish {
		n.joinAsIs(now, "the run is about to finish")
		return nil
	}
	if t.isState {
		if err := t.head.State.Check(n.task, t.state, n.parallel); err != nil {
			return err
		}
		if l.inView && step.FastDigest(t.state, sumsOf(t.head.State)) != n.gen.start.Digest {
			return errors.New("it does not match the cluster's expected starting state")
		}
		if l.recent && t.state.Next != step.Done {
			return n.rehearse(now, l, t)
		}
		n.replaceState(t.state)
		l.copiedAt, l.behind = now, l.newest-min(l.newest, n.state.Transition)
		how := "in the background"
		if l.final() {
			how = "after the end of the run"
		}
		if l.inView {
			how = "while the others waited"
			if n.state.Next == step.Done { // the final state is not on this node's disk yet
				n.snapshots.due = n.snapshots.isDue(checkpoint.Moment{Step: n.state.Step, Finished: true})
			}
		}
		text := fmt.Sprintf("copied the state of step %d from %s %s (%d bytes)", n.state.Step, t.senders, how, l.bytes)
		n.report(now, report.EventCopied, t.senders[0], text, now.Sub(l.began))
		if !l.inView && n.state.Next == step.Done { // only a confirmed state is served
			n.stopLearning()
			n.endWith(now, sumsOf(t.head.State))
			return nil
		}
	} else {
		e := t.head.Entry
		n.epochGradient.Keep(n.task, &e.Attempt, e.Elements == 0, t.mean, n.parallel)
		if err := catchup.Replay(n.task, n.state, e, t.mean, t.rows, n.parallel); err != nil {
			return err
		}
		n.reportEpoch(e.Attempt.Kind)
		l.entries++
		l.entrySenders.add(t.senders...)
		l.memory = append(l.memory, t.mean)
	}
	n.donor.current = nil
	l.transfers = slices.Delete(l.transfers, 0, 1)
	if n.gen != nil {
		n.arrive(now)
		return nil
	}
	n.views.Moved(n.stateVersion())
	return nil
}

// --- in a view ---

// catchUpInView lets a learner copy the last log entries up to the state that the view starts from. It reports whether a donor has them and
// they are smaller than the state, which matters because the other members wait.
func (n *Node) catchUpInView() bool {
	l, start := n.learner, n.gen.start
	if l == nil || !l.hasState() || n.state.Transition >= start.Transition { // a learner that is not behind has another state
		return false
	}
	entry := n.task.GradientLen() + n.task.UsualRowElements()
	if entries := start.Transition - n.state.Transition; entries*uint64(entry) > uint64(catchup.Elements(step.Vectors(n.state))) {
		return false
	}
	for i := range l.donors {
		if rank := n.gen.view.Rank(l.donors[i].Node()); !slices.Contains(start.Donors, rank) {
			l.drop(i)
		}
	}
	if !l.hasDonor() {
		return false
	}
	beyond := func(t *transfer) bool { return t == nil || t.version >= start.Transition }
	l.cancel(func(r request) bool { return beyond(r.transfer) })
	l.newest = max(l.newest, start.Transition)
	l.transfers = slices.DeleteFunc(l.transfers, beyond)
	return true
}

// copyInView copies the state that the view starts from, while the other members wait. It asks one donor after another. Nodes
// that copy at the same time begin with different ones.
func (n *Node) copyInView(now time.Time) {
	g := n.gen
	if g.failedDonors == len(g.start.Donors) {
		n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: "no peer could provide the cluster's starting state"})
		return
	}
	m := g.view.Members[g.start.Donors[(g.rank+g.failedDonors)%len(g.start.Donors)]]
	n.learner = newLearner(n, view.Fact{ID: m.ID, Incarnation: m.Incarnation, Addr: m.Addr}, g.start.Transition, now)
	n.learner.inView = true
	if n.snapshots.large() { // makes room for the copy; the node keeps its own state until that is complete
		n.sums.Release()
	}
}

// arrive begins to train once the node has the state that the view starts from.
func (n *Node) arrive(now time.Time) {
	if n.state.Transition < n.gen.start.Transition {
		return
	}
	v := n.stateVersion()
	if v.Digest != n.gen.start.Digest {
		n.learningFailed(now, errors.New("the state copied from a peer does not match the cluster's expected starting state"))
		return
	}
	n.views.Moved(v)
	n.stopLearning()
	n.enter(now)
}

// --- the end ---

// learningFailed ends an attempt, and starts the next one or joins without a copy.
func (n *Node) learningFailed(now time.Time, err error) {
	inView, final := n.learner.inView, n.learner.final()
	n.stopLearning()
	n.report(now, report.EventCopyFailed, "", fmt.Sprintf("copying the state failed: %v", err), 0)
	switch {
	case inView:
		n.gen.failedDonors++
		n.copyInView(now)
	case n.gen != nil:
		n.joinAsIs(now, "")
	case final:
		if n.learning.tries++; n.learning.tries >= maxTries {
			n.learning.tries = 0
			n.views.SkipSources(now)
		}
	default:
		n.standby.nextCopy = now.Add(retryCopyAfter)
		if n.learning.tries++; n.learning.tries >= maxTries {
			n.joinAsIs(now, "")
		}
	}
}

// joinAsIs ends copying in the background. The node asks to be admitted with the state that it has, unless that
// would hold up the members. If it is a member already, it copies the state while the others wait.
func (n *Node) joinAsIs(now time.Time, why string) {
	n.stopLearning()
	if why != "" {
		n.report(now, report.EventCopyFailed, "", "stopped copying in the background: "+why, 0)
	}
	if g := n.gen; n.standby.on {
		n.views.Resume(now, "no newer state is available")
	} else if g == nil {
		n.askToJoin(now, n.task.StateBytes())
	} else if !g.closing {
		n.copyInView(now)
	}
}

func (n *Node) stopLearning() {
	if l := n.learner; l != nil {
		l.cancel(func(request) bool { return true })
		l.keepPieces()
		n.learner = nil
	}
}

// keepPieces keeps an incomplete copy of the state for the next attempt.
func (l *learner) keepPieces() {
	if t := l.stateTransfer(); t != nil && t.head != nil && !t.complete() {
		l.node.learning.kept = t
	}
}

// stateTransfer returns the transfer of the state, or nil if the learner has the state.
func (l *learner) stateTransfer() *transfer {
	if len(l.transfers) == 0 || !l.transfers[0].isState {
		return nil
	}
	return l.transfers[0]
}
