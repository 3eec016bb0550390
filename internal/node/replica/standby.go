package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// standby is the state of a node that is in no view because the members are faster without it. Log entries would load its link as much as
// training, so it is a learner that periodically copies only the state:
//
//	wait ──► copy a member's state ──► rehearse an update from it ──► adopt the state ──► wait
//
// The copy measures its link, and the rehearsal its speed. It announces both, and the coordinator calls it when they promise a gain. The
// rehearsal is also a spot check of a member that trains alone. Package view describes how standby starts and ends.
type standby struct {
	on       bool
	stateAt  time.Time     // when the members had this node's state
	nextCopy time.Time     // when it asks for the next one
	cycle    time.Duration // that the last copy and its rehearsal took

	last, before view.Reserve // its two latest measurements; it announces the worse, so that an outlier doesn't get it called

	rehearsal *rehearsal // nil if there is none
	computing bool       // a Compute is not answered yet, even if its rehearsal was canceled

	returned bool      // it has ended a standby before
	failures int       // returns in a row that soon ended on standby again
	readyAt  time.Time // earliest time at which it can be called
}

// rehearsal is what a node computes from a copied state: a spot check for its digest, then a share of an update for its time.
type rehearsal struct {
	state   *step.State
	head    recentHead
	attempt *step.Attempt
	units   int           // of the share; 0 during the spot check
	from    string        // the donor
	began   time.Time     // the request for the state
	headAt  time.Time     // the donor's answer to it
	copying time.Duration // from there to the last piece
	bytes   int64         // of these pieces

	isUnfed bool          // it waits for the feed
	started time.Time     // of the running computation
	digests []uint64      // of the spot check, each time that it was computed
	warm    bool          // the share was computed once
	shares  int           // how often it was timed
	took    time.Duration // these times together
}

const (
	// Between two copies a node waits restFactor times the duration of its rehearsal plus one copy for each standby node. So together they
	// use a member's link, and each its own processors, for at most a twentieth of the time.
	restFactor      = 20
	minCopyInterval = 5 * time.Second
	retryCopyAfter  = time.Second
	minCopyTurn     = 50 * time.Millisecond // between the first copies of two nodes

	// rehearsalTime is longer than a time slice, so that other load on the machine shows.
	rehearsalTime = 150 * time.Millisecond
	// spotCheckRepeats is how often a node computes a spot check that contradicts the donor: the fault may be its own.
	spotCheckRepeats = 3

	// A return that ends on standby within trialWindows windows has failed. The node then backs off for restFactor times the duration of a
	// decision, and twice as long after each further failure.
	trialWindows = 60
	maxHold      = time.Hour
)

// OnStandby reports whether the node is on standby.
func (n *Node) OnStandby() bool { return n.standby.on }

func (s *standby) copyDue(now time.Time) bool {
	return s.on && s.rehearsal == nil && !s.computing && !now.Before(s.nextCopy)
}

// followStandby begins or ends standby if the view machine has.
func (n *Node) followStandby(now time.Time) {
	s := &n.standby
	if on := n.views.OnStandby(); on == s.on {
		return
	}
	s.on, n.learning.tries = !s.on, 0
	if !s.on {
		s.returned, n.measured.windows = true, 0
		n.entrance.returns = n.entrance.passed
		n.cancelRehearsal()
		if l := n.learner; l != nil && l.recent {
			n.stopLearning()
		}
		return
	}
	n.planFirstCopy(now)
	n.entrance.leftOut = ""
	n.previous, n.donor.serving, n.donor.recent = nil, nil, recentCopy{}
	s.stateAt, s.readyAt, s.last, s.before = now, now, n.measured.own, n.measured.own
	if !s.returned || n.measured.windows > trialWindows {
		s.failures = 0
	} else {
		s.readyAt = now.Add(min(restFactor*n.decisionTime()<<min(s.failures, 10), maxHold))
		s.failures++
	}
	n.announceReserve(now)
}

// planFirstCopy gives each rank of the last view its own turn, since nodes that copy at the same time would each measure only a part of the
// link. It estimates the cycle generously from that view, whose exchange only approximates the speed of the link.
func (n *Node) planFirstCopy(now time.Time) {
	s, rank, world := &n.standby, 0, 1
	if g := n.previous; g != nil {
		rank, world = g.rank, g.view.World()
	}
	bytes := 4 * float64(catchup.Elements(step.Vectors(n.state)))
	copying := float64(n.measured.own.LinkTime) * bytes / jobCosts(n.task).LinkTime(1)
	turn := max(minCopyTurn, time.Duration(2*copying*float64(time.Second)))
	s.nextCopy = now.Add(minCopyInterval + time.Duration(rank)*turn)
	// The donor needs up to three updates to offer a state, and the rehearsal about one. Alone, each may take world times as long.
	s.cycle = turn + 4*time.Duration(world)*n.health.stepTime + 2*rehearsalTime
}

// announceReserve updates the standby information that the node publishes.
func (n *Node) announceReserve(now time.Time) {
	s := &n.standby
	if !s.on {
		return
	}
	n.views.Reserved(view.Reserve{
		SampleTime: max(s.last.SampleTime, s.before.SampleTime), Threads: s.last.Threads, LinkTime: max(s.last.LinkTime, s.before.LinkTime),
		Lag: seconds(now.Sub(s.stateAt)), MaxLag: seconds(max(s.nextCopy.Sub(s.stateAt)+s.cycle, now.Sub(s.stateAt))),
		Ready: !now.Before(s.readyAt) && !n.views.IsBusy(),
	})
}

func seconds(d time.Duration) float32 { return float32(max(d, 0).Seconds()) }

// rehearse ends the copy of a recent state, and begins to compute the share that this node would have as a member.
func (n *Node) rehearse(now time.Time, l *learner, t *transfer) error {
	r := &rehearsal{
		state: t.state, attempt: step.NextAttempt(n.task, t.state), from: l.donors[0].ID,
		began: l.began, headAt: l.headAt, copying: max(now.Sub(l.headAt), 1), bytes: l.bytes - int64(len(t.rawHead)),
	}
	if err := json.Unmarshal(t.rawHead, &r.head); err != nil {
		return fmt.Errorf("decoding the state header: %w", err)
	}
	if r.attempt.Kind != step.Update || r.head.World < 1 {
		return fmt.Errorf("invalid standby state: the next operation is %q on %d nodes, expected an update", r.attempt.Kind, r.head.World)
	}
	if c := r.head.Claim; c != nil {
		if c.Microbatch < 0 || !step.NeedsBatch(n.task, r.attempt) && !n.hasMicrobatch(r.attempt, c.Microbatch) {
			return fmt.Errorf("step %d has no microbatch %d", r.attempt.Step, c.Microbatch)
		}
		r.attempt.SpotChecks = []int{c.Microbatch}
	}
	n.stopLearning()
	n.learning.tries, n.standby.rehearsal = 0, r
	n.computeRehearsal(now)
	return nil
}

func (n *Node) hasMicrobatch(a *step.Attempt, microbatch int) bool {
	return microbatch < step.CheckableMicrobatches(n.task, a)
}

// computeRehearsal computes the spot check if one is left to do, and otherwise the share.
func (n *Node) computeRehearsal(now time.Time) {
	r := n.standby.rehearsal
	if r.isUnfed = step.NeedsBatch(n.task, r.attempt); r.isUnfed {
		onlyHeads := step.Forecast(n.task, r.attempt, shard.Range{})
		n.emit(Feed{Batch: step.NextBatch(r.state, r.attempt), Forecast: onlyHeads})
		return
	}
	if r.attempt.SpotChecks == nil {
		r.units = (step.Microbatches(n.task, r.attempt) + r.head.World) / (r.head.World + 1)
		if s := n.task.Job.Sync; s != nil && (s.LocalSteps > 1 || s.VirtualWorkers < n.task.Plan.MaxMicrobatches()) {
			// A virtual worker with several microbatches is slow, so rehearse at most one for each thread.
			r.units = min(r.units, max(1, int(n.standby.last.Threads)))
		}
	}
	share := shard.Range{Hi: r.units}
	if r.units == 0 && step.HasExchanges(n.task, r.attempt) { // the checked microbatch depends on all others
		share.Hi = step.Microbatches(n.task, r.attempt)
	}
	if parts := step.MissingParts(n.task, r.attempt, share); parts != nil {
		r.isUnfed = true
		n.emit(FeedParts{Parts: parts})
		return
	}
	r.started, n.standby.computing = now, true
	n.emit(Compute{Attempt: r.attempt, Range: share, Params: step.PassParams(r.state)})
}

func (n *Node) cancelRehearsal() {
	s := &n.standby
	switch {
	case s.rehearsal == nil:
	case s.rehearsal.isUnfed:
		n.emit(CancelFeed{})
	default:
		n.emit(CancelCompute{})
	}
	s.rehearsal = nil
}

// rehearsalFed receives what the rehearsal has asked the feed for. b is nil if that was some parts.
//
// The writer may have deleted the batch while the state was copied. The node then keeps the state without a rehearsal.
func (n *Node) rehearsalFed(now time.Time, b *batches.Batch, err error) {
	s := &n.standby
	r := s.rehearsal
	if r == nil || !r.isUnfed || n.over {
		return
	}
	if b != nil && (r.attempt.Fed != nil || b.Number != step.NextBatch(r.state, r.attempt)) {
		return // it answers a rehearsal that was canceled
	}
	if b != nil {
		err = step.SetBatch(n.task, r.state, r.attempt, b)
	}
	if c := r.head.Claim; err == nil && c != nil && r.attempt.Fed != nil && !n.hasMicrobatch(r.attempt, c.Microbatch) {
		err = fmt.Errorf("%w: %s has checked a microbatch that this node's batch lacks", step.ErrDataChanged, r.from)
	}
	switch {
	case !n.mayAdvance():
		s.rehearsal = nil
	case errors.Is(err, batches.ErrDeleted):
		n.adopt(now, s.last)
	case err != nil:
		s.rehearsal = nil
		n.fail(now, err)
	default:
		n.computeRehearsal(now)
	}
	n.drain(now)
}

// rehearsed receives the result of a computation of the rehearsal.
func (n *Node) rehearsed(now time.Time, c step.Contribution, err error) {
	s := &n.standby
	s.computing = false
	switch g, r := n.gen, s.rehearsal; {
	case g != nil: // its view has waited for the engine
		g.computing = false
		if g.closing {
			n.settle(now)
		} else {
			n.getStartState(now)
		}
	case r == nil, !n.mayAdvance():
		s.rehearsal = nil
	case err != nil:
		s.rehearsal = nil
		n.fail(now, err)
	case r.units == 0:
		n.compareDigest(now, c.SpotDigests[0])
	default:
		if r.timed(max(now.Sub(r.started)-c.DataWait, 1)) {
			n.computeRehearsal(now)
		} else {
			n.adopt(now, r.speed(max(1, c.Threads), c.Count))
		}
	}
	n.drain(now)
}

// compareDigest compares this node's digest of a microbatch with the donor's claim.
func (n *Node) compareDigest(now time.Time, digest uint64) {
	r, self := n.standby.rehearsal, n.views.Self().ID
	what := fmt.Sprintf("the gradient of microbatch %d of step %d", r.head.Claim.Microbatch, r.attempt.Step)
	r.digests = append(r.digests, digest)
	switch {
	case digest != r.digests[0]:
		n.standby.rehearsal = nil
		n.exit(Exit{Err: &ExpelledError{Node: self, Evidence: fmt.Sprintf(
			"%s computed %s twice, with different results (%016x, then %016x): it has a faulty processor or memory",
			self, what, r.digests[0], digest)}})
	case digest == r.head.Claim.Digest:
		r.attempt.SpotChecks = nil
		n.computeRehearsal(now)
	case len(r.digests) < spotCheckRepeats:
		n.computeRehearsal(now)
	default:
		// Only states that descend from this rollback survive it, so the next view starts from this node's. Its audits then identify the
		// faulty node, if the fault persists and there are enough nodes for a majority.
		n.standby.rehearsal = nil
		n.report(now, report.EventFault, r.from, fmt.Sprintf("%s, which trains alone, computed %s with a different result (%016x) than %s on standby (%016x): "+
			"one of them has a faulty processor or memory", r.from, what, r.head.Claim.Digest, self, digest), 0)
		n.rollBack(now, view.Rollback{Generation: n.views.Generation(), At: noVersion})
		n.views.Moved(n.stateVersion())
		n.views.ResumeAll(now, fmt.Sprintf("recomputing from step %d on all nodes to identify the faulty node", n.state.Step))
	}
}

// timed records one timing of the share, and reports whether to compute it again. The first run has cold caches, and counts only if it is
// too long for that to matter.
func (r *rehearsal) timed(d time.Duration) (again bool) {
	if r.warm || d >= windowTime {
		r.took, r.shares = r.took+d, r.shares+1
	}
	r.warm = true
	return r.took < rehearsalTime
}

// speed returns the speed of a node whose threads have computed so many samples in each timing.
func (r *rehearsal) speed(threads int, samples uint64) view.Reserve {
	wave := r.took.Seconds() / float64(r.shares) / waves(r.units, threads)
	unitSamples := float64(max(samples, 1)) / float64(r.units)
	return view.Reserve{SampleTime: float32(wave / unitSamples), Threads: uint16(threads)}
}

// adopt installs the state of a rehearsal in which this node had some speed. The state is as sound as after an audit.
func (n *Node) adopt(now time.Time, speed view.Reserve) {
	s, r, k := &n.standby, n.standby.rehearsal, &n.snapshots
	due := k.policy.periodic(r.state, n.state.Step, r.state.Step, now) && k.policy.Writes(r.head.World) // if too few members write one
	n.replaceState(r.state)
	n.proof.trust(r.state.Transition, sumsOf(r.head.State))
	n.proof.rollback, n.proof.recomputes = r.head.Rollback, false
	n.views.Moved(n.stateVersion())
	k.due, n.measured.report = due, r.head.Speedup

	speed.LinkTime = float32(jobCosts(n.task).LinkTime(float64(r.bytes) / r.copying.Seconds()))
	s.before, s.last = s.last, speed
	busy := now.Sub(r.headAt) + r.copying*time.Duration(len(n.views.Standbys()))
	s.rehearsal, s.stateAt, s.cycle, s.nextCopy = nil, r.headAt.Add(-r.head.Age), now.Sub(r.began), now.Add(max(minCopyInterval, restFactor*busy))
	n.announceReserve(now)
	n.report(now, report.EventStandbySync, r.from, fmt.Sprintf("copied the state of step %d from %s, on standby (%d bytes)", n.state.Step, r.from, r.bytes), r.copying)
	n.keep()
	n.trySave()
}
