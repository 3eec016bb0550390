package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// entrance keeps a joining node from holding up the members. The node itself decides, since it knows its link:
//
//	admitted ─► copies the data ─► measures its uplink ─► learner ─► asks to join ─► copies the state in its view
//	                  ▲                      │               │                               │
//	                  └──── after a pause ◄──┴───────────────┴────── left out ◄──────────────┘
//
// It is left out if the members would lose too much time by its copy of the state, and by the updates over its link
// before they could send it to standby. Members that lack min_nodes nodes take it nevertheless.
type entrance struct {
	inView   bool          // the node is never a learner: see HostConfig.CopyInView
	dataLeft time.Duration // see Signs.DataLeft
	up       uplink
	down     downlink

	speed   float64 // of the members in samples per second, the highest in this attempt; 0 if unknown
	members int     // their number at that time
	step    uint64  // of the members
	version uint64  // of their state
	heldAt  uint64  // the last version at which they were seen to wait for the copy of a new node; 0 if none

	leftOut    string    // why the node is left out; "" if it is not
	times      int       // how often it was left out since it last trained
	retryAt    time.Time // when it measures again
	withdrewAt uint64    // the version that the view started from which it last withdrew from; noVersion if none

	passed  bool // it has trained with the members
	returns bool // it has, and returns from standby, for which its link was measured
}

const (
	// The members always accept a loss of shortHoldUp. For a node that can make them faster, they accept the time of
	// two updates, or 1/runShare of the remaining run up to longHoldUp.
	shortHoldUp   = 5 * time.Second
	longHoldUp    = 5 * time.Minute
	unknownHoldUp = 10 * time.Second // if their speed is unknown, as after a restart
	runShare      = 20

	trialUpdates = 3 * windowUpdates // before a slow member goes on standby
	finishWithin = time.Second       // a copy in a view is completed if no more than this is left
	minRetry     = 15 * time.Second

	unknownDataLeft time.Duration = math.MaxInt64 // until the next Tick
)

// ErrTooLate ends a node that has not joined its run before the end, and cannot get the final state.
var ErrTooLate = errors.New("the run finished while this machine was still joining it; " +
	"the model is on the other machines")

// pass records that the node trains with the members. Its link may be another one when it joins the next time.
func (e *entrance) pass() {
	e.passed, e.returns, e.times, e.down, e.speed = true, false, 0, downlink{}, 0
	e.up.forget()
}

// LeftOut reports whether the node stays outside because its link would hold up the members.
func (n *Node) LeftOut() bool { return n.entrance.leftOut != "" && n.ended == nil }

// approach takes the next step of an admitted node that does not copy the state yet, and reports whether there was one.
func (n *Node) approach(now time.Time) bool {
	e, members := &n.entrance, n.observeMembers()
	if members == nil {
		return false
	}
	if !n.isWelcome() {
		switch {
		case n.LeftOut() && now.Before(e.retryAt), n.awaitsData(), !e.up.sent.IsZero():
			return false
		case !e.up.done:
			n.upload(now, members[n.views.Self().Incarnation%uint64(len(members))].Addr)
			return true
		}
		if why := n.holdUp(0); why != "" {
			n.leaveOut(now, why, 0)
			return true
		}
		if e.awaitsStep() {
			return false
		}
	}
	e.leftOut = ""
	if e.inView {
		n.views.Caught(now)
		return true
	}
	n.startLearning(now)
	return n.learner != nil
}

// observeMembers records the progress of the members, and returns their facts.
func (n *Node) observeMembers() []view.Fact {
	e, members, speed := &n.entrance, n.possibleDonors(), 0.0
	e.step, e.version = 0, 0
	for _, f := range members {
		speed += float64(f.Speed)
		e.step, e.version = max(e.step, f.Step), max(e.version, f.Transition)
	}
	if slices.ContainsFunc(members, func(f view.Fact) bool { return f.Transition == 0 }) {
		e.heldAt = e.version
	}
	if members != nil {
		for _, f := range n.views.Standbys() { // their shares have not passed to the members yet
			if f.Generation == members[0].Generation {
				speed += float64(f.Speed)
			}
		}
	}
	if speed > e.speed { // a lower one may only show that they have waited for another node
		e.speed, e.members = speed, len(members)
	}
	return members
}

// isWelcome reports whether the node joins whatever it measures. It has a later state or the only complete data, or the
// members have called it from standby. Or they all run on its machine, where a slow copy only shows a high load.
func (n *Node) isWelcome() bool {
	self := n.views.Fact()
	members := n.views.PeersThat(func(f *view.Fact) bool {
		return f.Trajectory == self.Trajectory && (f.Entry != 0 || n.gen != nil && n.gen.view.Rank(f.Node()) >= 0)
	})
	onlyData, sameMachine := self.Data.Complete(), true
	for _, f := range members {
		onlyData = onlyData && !f.Data.Complete()
		sameMachine = sameMachine && hostOf(f.Addr) == hostOf(self.Addr)
	}
	isAhead := n.gen == nil && n.state.Transition > n.entrance.version
	return isAhead || onlyData || n.entrance.returns || sameMachine
}

// awaitsStep reports whether the members would wait for this node's copy, and have made no step since they waited for
// that of another node. Nodes that arrive one after another could otherwise keep the members from making any step.
func (e *entrance) awaitsStep() bool { return e.inView && e.heldAt > 0 && e.heldAt == e.version }

// awaitsData reports whether the node's first steps would wait long for its copy of the data.
func (n *Node) awaitsData() bool {
	return n.views.Fact().Data == view.CopyingData && n.entrance.dataLeft > shortHoldUp
}

// askToJoin asks for a view with this node, unless it would hold up the members. It has yet to copy some bytes.
func (n *Node) askToJoin(now time.Time, bytes int64) {
	if members := n.observeMembers(); members != nil && !n.isWelcome() && n.views.Fact().Following {
		if why := n.holdUp(bytes); why != "" {
			n.leaveOut(now, why, 0)
			return
		}
	}
	n.views.Caught(now)
}

// holdUp returns why the members would lose too much time by this node, or "". It has yet to copy some bytes of the
// state. If these are 0, it has kept up with the members, or has not begun to copy, and only its uplink counts.
func (n *Node) holdUp(bytes int64) string {
	e := &n.entrance
	rate, verb, copying := e.up.rate, "sends", 0.0
	if down := e.down.rate() * n.copiersPerDonor(); bytes > 0 && down > 0 {
		copying = float64(bytes) / down
		if rate == 0 || down < rate {
			rate, verb = down, "receives"
		}
	}
	if rate == 0 {
		return ""
	}
	link := fmt.Sprintf("its link %s about %s", verb, bitRate(rate))
	forCopy := fmt.Sprintf("%s, so the other nodes would wait %s for its copy of the state (%.1f MB)",
		link, roughly(copying), float64(n.task.StateBytes())/1e6)
	stretched := func(d time.Duration) float64 { return n.views.Fact().Stretch(d).Seconds() }
	members := float64(max(e.members, 1))
	exchange := jobCosts(n.task).LinkTime(rate) * members / (members + 1) // see speedup.LinkOf
	forUpdates := fmt.Sprintf("%s, so it would need %s to exchange an update", link, roughly(exchange))
	switch limit := stretched(unknownHoldUp); {
	case e.speed > 0:
	case copying > limit:
		return forCopy
	case exchange > limit:
		return forUpdates
	default:
		return ""
	}
	total := n.task.TotalSteps()
	perStep := float64(n.task.Plan.Global) / e.speed
	update := perStep * float64(step.UpdateSteps(n.task, min(e.step, total-1)))
	limit := stretched(shortHoldUp)
	if exchange <= 2*update {
		remaining := perStep * float64(total-min(e.step, total))
		limit = max(limit, 2*update, min(remaining/runShare, longHoldUp.Seconds()))
	}
	switch {
	case copying > limit:
		return forCopy
	case copying+float64(trialUpdates*max(exchange-update, 0)) > limit:
		return fmt.Sprintf("%s, which takes the other nodes %s", forUpdates, roughly(update))
	}
	return ""
}

// copiersPerDonor returns the number of nodes that share the link of a donor, as after a restart. Each of them measures
// only its share.
func (n *Node) copiersPerDonor() float64 {
	if n.gen == nil {
		return 1
	}
	donors := len(n.gen.start.Donors)
	return max(1, float64(n.gen.view.World()-donors)/float64(donors))
}

// givesUpCopy ends a copy of the state that other nodes would wait for too long, and reports whether it did.
func (n *Node) givesUpCopy(now time.Time) bool {
	e, l, g := &n.entrance, n.learner, n.gen
	t := l.stateTransfer()
	if t == nil || t.head == nil || t.complete() {
		return false
	}
	bytes := 4 * int64(t.remaining)
	if l.final() && g == nil {
		down := e.down.rate()
		tooLate := e.times > 0 && !n.stays && down > 0 && float64(bytes) > down*(shortHoldUp+n.usualCopy()).Seconds()
		if tooLate {
			n.stopLearning()
			n.fail(now, fmt.Errorf("%w (its link receives about %s)", ErrTooLate, bitRate(down)))
		}
		return tooLate
	}
	nearlyDone := float64(bytes) < e.down.rate()*finishWithin.Seconds() && e.down.atMost == 0
	if !l.inView || !n.mayWithdraw() || nearlyDone {
		return false
	}
	why := n.holdUp(n.task.StateBytes())
	if n.awaitsData() {
		why = "it is still copying the data"
	}
	if why == "" || n.isWelcome() {
		return false
	}
	e.withdrewAt, g.withdrew = g.start.Transition, true
	n.views.Withdraw(now, why)
	if n.awaitsData() {
		n.stopLearning()
	} else {
		n.leaveOut(now, why, min(now.Sub(l.began).Abs(), shortHoldUp))
	}
	return true
}

// mayWithdraw reports whether the node is new in its view, and the other members can train without it. A node that they
// take again before their next step stays: they have too few nodes, or are of a release that knows no withdrawal.
func (n *Node) mayWithdraw() bool {
	g, own := n.gen, n.state.Transition
	isNew := own == 0 || own+1 < g.start.Transition // a member misses one commit at most
	dispensable := g.view.World() > g.view.MinNodes && n.entrance.withdrewAt != g.start.Transition
	return isNew && dispensable && !g.closing && !n.leaving && !n.views.Bound()
}

// leaveOut keeps the node outside for a while. waited is how long the members have waited for it in this attempt.
func (n *Node) leaveOut(now time.Time, why string, waited time.Duration) {
	n.stopLearning()
	e := &n.entrance
	pause := min(max(minRetry, restFactor*waited)<<min(e.times, 10), maxHold)
	pause += pause / 16 * time.Duration(n.views.Self().Incarnation%16) // nodes that copy together share a donor's link
	e.leftOut, e.times, e.retryAt, e.down = why, e.times+1, now.Add(pause), downlink{}
	e.speed = 0
	e.up.forget()
	n.learning.tries, n.learning.kept = 0, nil
	text := fmt.Sprintf("this node is left out: %s. It measures again in %s", why, pause.Round(time.Second))
	n.report(now, report.EventLeftOut, n.views.Self().ID, text, 0)
}

// waitsOutside returns what a joining node waits for while the members train without it, or "".
func (n *Node) waitsOutside() string {
	switch {
	case !n.views.Fact().Following || n.learner != nil || n.possibleDonors() == nil:
		return ""
	case n.LeftOut():
		return "a faster link, since " + n.entrance.leftOut
	case n.awaitsData():
		return "its copy of the data, before it joins"
	case n.entrance.awaitsStep():
		return "the next step of the other nodes, which have just waited for another joining node"
	}
	return ""
}

// bitRate formats bytes per second.
func bitRate(rate float64) string {
	if bits := 8 * rate; bits < 1e6 {
		return fmt.Sprintf("%.0f kbit/s", bits/1e3)
	}
	return fmt.Sprintf("%.1f Mbit/s", 8*rate/1e6)
}

// roughly formats seconds with a precision that suits an estimate.
func roughly(seconds float64) time.Duration {
	d := time.Duration(seconds * float64(time.Second))
	for _, unit := range []time.Duration{time.Second, 100 * time.Millisecond, time.Millisecond} {
		if d >= 10*unit {
			return d.Round(unit)
		}
	}
	return d.Round(10 * time.Microsecond)
}
