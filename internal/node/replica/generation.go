package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// generation is a node's part in one view.
type generation struct {
	view  *view.View
	name  view.Name
	rank  int
	start view.Start // the state that the view starts from, and which members have it
	large bool       // the state is large: see large.go

	news      *viewNews // the pending report of this view's start; nil once it is reported
	reduced   bool      // an all-reduce is complete, so all members have the state
	confirmed uint64    // all members that have the state have at least this version

	costs    stepCosts
	pace     *shard.Pace // how many microbatches each rank gets
	members  []memberHealth
	pingedAt time.Time // when a member was last pinged
	meter    meter     // how long updates take

	// The running attempt.
	attempt     *step.Attempt // nil while the node still copies the state
	ranges      []shard.Range // shares by rank; nil if the attempt has nothing to compute
	seq         uint64        // number of its all-reduce
	exchangeSeq uint64        // number of the last exchange, which is an express op
	reducing    bool          // its all-reduce has started and waits for sums and header
	started     time.Time
	updated     time.Time  // when the previous update was applied, and computing started
	computed    time.Time  // when this rank's share was complete
	input       step.Input // of this rank's share
	digests     []uint64   // of its spot checks
	dataWait    dataWait   // of this rank
	waiting     waitingState
	exchanging  exchanging
	paused      *pausedCommit // set while it waits for a checkpoint
	offer       *epochOffer   // set while it waits for the reader of an epoch's state
	partsWait   time.Duration // for which it has waited for this rank's parts of fed batches
	unfed       *batchWait    // set while it waits for its batch of the feed

	// The generation has ended when neither is set.
	open      bool // the group
	computing bool

	alone         bool          // the only member, and the state has no unconfirmed gradient of others
	audit         bool          // the headers of this attempt compare the whole state
	committing    time.Duration // of the last commit, which began at the time of its event
	spotCheckedAt uint64        // step at which spot checks last found all gradients correct; noVersion before
	failedDonors  int           // how many of start.Donors failed to serve the state
	withdrew      bool          // this node has ended the view to wait outside: see entrance.go
	stop          bool          // this node wants the view to end after the step
	fatal         error         // ends the run once all ranks know of it
	faults        []step.Fault  // members to expel when the generation has ended
	rollback      bool          // a gradient is incorrect or disputed: all members roll back after the generation

	closing  bool // the group is being closed; no attempt begins
	cause    view.Cause
	failed   view.Node   // the member whose failure has closed the group; zero if there is none
	leaving  []view.Node // members that announced their exit
	aborted  []view.Node // members that announced an error with their exit; set when the next view starts
	ended    time.Time   // when the end was known
	lastStep uint64      // the step at the end, before a rollback
}

// --- starting a view ---

// install begins this node's part in a new view. A member that doesn't have the state that the view starts from copies it
// first, or applies the last log entries if it has followed the others.
func (n *Node) install(now time.Time, in view.Install) {
	g := &generation{
		view: in.View, name: in.View.Name(), rank: in.Rank, start: in.Start, open: true, stop: n.leaving, large: n.snapshots.large(),
		pace: n.task.Plan.NewPace(in.View.World()), members: make([]memberHealth, in.View.World()),
		spotCheckedAt: noVersion, confirmed: in.Start.Transition,
	}
	for i, m := range in.View.Members {
		g.members[i].pingedAt = now
		if n.health.stuck[m.Node()] {
			delete(n.health.stuck, m.Node())
			n.health.falseAlarms++
		}
	}
	g.capShares(n.task)
	n.gen, n.entrance.leftOut = g, ""
	if r := g.start.Recall; isByStandby(r) && r != n.proof.rollback && n.state.Transition > g.start.Transition {
		n.proof.disputed = r.Generation
	}
	n.ownShards()
	n.emit(OpenGroup{in.View, in.Rank})
	n.describeView()
	n.reportView(now)
	if r := n.standby.rehearsal; r != nil && r.isUnfed {
		n.cancelRehearsal()
	}
	if n.standby.computing { // the engine is busy until Computed
		n.stopLearning()
		n.cancelRehearsal()
		g.computing = true
		return
	}
	n.getStartState(now)
}

// getStartState begins to train, or to copy the state that the view starts from.
func (n *Node) getStartState(now time.Time) {
	switch {
	case n.hasStartState():
		n.stopLearning()
		n.enter(now)
	case n.catchUpInView():
	default:
		n.stopLearning()
		n.observeMembers() // they announce no speed while they wait
		n.copyInView(now)
	}
}

// hasStartState reports whether the state is the one that the view starts from.
func (n *Node) hasStartState() bool {
	g := n.gen
	return n.state.Transition == g.start.Transition &&
		(len(g.start.Donors) == g.view.World() || slices.Contains(g.start.Donors, g.rank) || n.digest() == g.start.Digest)
}

// enter begins to train from the state that the view starts from.
func (n *Node) enter(now time.Time) {
	g := n.gen
	if err := n.checkDispute(); err != nil {
		n.fail(now, err)
		return
	}
	if len(g.start.Donors) < g.view.World() { // the others would reject each copy of a corrupt row
		if err := step.CheckAllRows(n.state, n.parallel); err != nil {
			n.expelForRow(err)
			return
		}
	}
	n.proof.recall(g.start.Recall)
	n.proof.disputed, n.learning.kept = 0, nil
	n.reportView(now)
	g.alone = g.view.World() == 1 && n.proof.proved == n.state.Transition
	n.begin(now, n.firstAttempt())
}

// --- an attempt ---

func (n *Node) begin(now time.Time, a *step.Attempt) {
	g := n.gen
	n.donor.partial.end()
	g.attempt, g.started, g.updated, g.ranges, g.partsWait = a, now, now, nil, 0
	if step.NeedsBatch(n.task, a) {
		n.awaitBatch(now)
		return
	}
	a.SpotChecks, a.Order, a.Alone = nil, nil, g.view.World() == 1
	a.Shards, g.dataWait = n.shards, dataWait{}
	a.InGroup, g.exchanging = !a.Alone, exchanging{}
	micro := step.Microbatches(n.task, a)
	if micro > 0 {
		a.Order, g.ranges = g.assign(n.task, a, micro)
	}
	if step.HasExchanges(n.task, a) {
		a.MachineUnits = g.unitsOnMachine()
	}
	if g.wantsSpotChecks(a) {
		a.SpotChecks = g.drawSpotChecks(n.task, a)
	} else if a.Alone && a.Kind == step.Update && g.audits() && n.donor.recent.wanted { // a node on standby will check it
		a.SpotChecks, a.Alone = g.drawSpotChecks(n.task, a), false
	}
	if micro == 0 && len(a.SpotChecks) == 0 && a.Fed == nil {
		n.reduce(now, step.Contribution{})
		return
	}
	var r shard.Range
	if micro > 0 && !(a.Base && n.base == BaseKnown) {
		r = g.ranges[g.rank]
	}
	if !n.awaitsParts(now, r) {
		n.compute(r)
	}
}

// compute begins to compute this rank's share of the running attempt.
func (n *Node) compute(r shard.Range) {
	g, a := n.gen, n.gen.attempt
	if a.Kind == step.Update && n.sums.Grad != nil && g.view.World() > 1 && r.Len() > 0 {
		n.startReduce(nil, n.sums)
	}
	g.computing = true
	n.emit(Compute{g.name, a, r, step.PassParams(n.state), g.reducing})
}

// assign returns the share of each rank, as a range of an order: see step.Attempt.Order.
//
// In the first step of a view, members that have to copy the state get no work, so that the others can compute
// meanwhile. A round of local steps is shared by all, since a single donor would need the time of many rounds for it. A
// step with a large state is also shared by all, since unequal shares need more memory. So is a step with
// shards, since the donors would have to load them all, and one with exchanges, which waits for all members anyway.
func (g *generation) assign(t *step.Task, a *step.Attempt, micro int) (order []int, ranges []shard.Range) {
	if t.Sharded() {
		return nil, g.shardedShares(t, a.Kind, a.Step, a.NonfiniteRetries)
	}
	donors, round := g.start.Donors, a.Kind == step.Update && step.UpdateSteps(t, a.Step) > 1
	isForAll := round || g.large || step.HasExchanges(t, a)
	if a.Transition > g.start.Transition || len(donors) == g.view.World() || isForAll {
		if costs := g.costs.of(a); costs != nil {
			return g.pace.Deal(costs, a.NonfiniteRetries)
		}
		return nil, g.pace.Assign(micro, a.NonfiniteRetries)
	}
	ranges = make([]shard.Range, g.view.World())
	for i, r := range shard.NewPace(len(donors)).Assign(micro, a.NonfiniteRetries) {
		ranges[donors[i]] = r
	}
	return nil, ranges
}

// Computing reports that the share of the running attempt is about to be computed. Since the attempt began, the state was updated.
func (n *Node) Computing(now time.Time, v view.Name) {
	if g := n.gen; g != nil && g.name == v && g.exchanging.done == 0 {
		g.updated = now.Add(-g.partsWait) // as with shards, a wait for data is a part of the rank's time
	}
}

// Computed receives this rank's share of the running attempt.
func (n *Node) Computed(now time.Time, v view.Name, c step.Contribution, err error) {
	g := n.gen
	if v == (view.Name{}) && !n.over {
		n.rehearsed(now, c, err)
		return
	}
	if g == nil || g.name != v || !g.computing || n.over {
		return
	}
	g.computing = false
	switch {
	case g.closing:
		n.settle(now)
	case err != nil:
		n.fail(now, err)
		n.drain(now)
	case c.Exchange != nil:
		n.startExchange(now, c.Exchange)
	default:
		n.reduce(now, c)
	}
}

// reduce gives this rank's share and header to the all-reduce.
func (n *Node) reduce(now time.Time, c step.Contribution) {
	g := n.gen
	c.DataWait, c.Input.Waited = c.DataWait+g.partsWait, c.Input.Waited+g.partsWait
	g.computed, g.input, g.digests = now, c.Input, c.SpotDigests
	g.updated = g.updated.Add(min(c.Compiling, g.computeTime()))
	var flags byte
	if g.stop || n.leaving {
		flags |= step.FlagStop
	}
	if n.leaving {
		flags |= step.FlagLeave
	}
	if g.attempt.Base && n.base == BaseKnown {
		flags |= step.FlagBaseKnown
	}
	if c.Compiling > longCompilation {
		flags |= step.FlagCompiled
	}
	if n.willSave() || n.willOfferEpoch() || n.auditDue() {
		flags |= step.FlagAudit
	}
	if err := n.checkRows(c); err != nil {
		n.expelForRow(err)
		return
	}
	n.proof.sent = step.Checksums{Watch: step.WatchSum(n.state, n.parallel)}
	if g.audits() {
		n.timeAudit(func() { n.proof.sent.Audit = step.AuditSum(n.state, n.parallel) })
	}
	n.proof.auditSpent += c.SpotCheckTime
	computing, auditing := uint64(g.computeTime()), uint64(n.proof.auditSpent)
	head := step.EncodeHeader(n.task, g.attempt, c, n.proof.sent, flags, computing, auditing)
	n.share = c
	if g.reducing {
		g.reducing = false
		n.emit(Head{g.name, head})
		return
	}
	n.startReduce(head, step.Sums{Grad: c.Grad, Mean: c.Mean})
}

// startReduce starts the all-reduce of the running attempt. Without a header it starts before the sums are complete.
func (n *Node) startReduce(head []byte, s step.Sums) {
	g := n.gen
	g.reducing = head == nil
	g.seq++
	op := allreduce.Op{Seq: g.seq, Header: head, Open: g.reducing, Each: n.parallel}
	if g.attempt.Kind == step.Update {
		step.PrepareAllReduce(n.task, &op, g.attempt, s)
	}
	served := g.attempt.Kind == step.Update && n.donor.serving != nil
	if served {
		n.donor.partial.begin(attemptID(g.name, g.attempt), s.Mean)
	}
	n.emit(Reduce{g.name, op, served})
}

// awaitsOp reports whether an all-reduce is the current one of this generation, which may be nil.
func (g *generation) awaitsOp(v view.Name, seq uint64) bool {
	return g != nil && g.name == v && g.seq == seq && !g.closing
}

// Reduced receives the headers of all ranks and the total of a complete all-reduce. The mean gradient is in the memory that the op was
// given. All ranks judge the same headers, so all reach the same decision.
func (n *Node) Reduced(now time.Time, v view.Name, seq uint64, headers [][]byte, total uint64) {
	g := n.gen
	if g.awaitsExchange(v, seq) && !n.over {
		n.exchanged(now, headers)
		n.drain(now)
		return
	}
	if !g.awaitsOp(v, seq) || n.over {
		return
	}
	reduced := step.CompleteReduce(n.task, g.attempt, n.share, headers, total, n.parallel)
	vd := step.Judge(n.task, g.attempt, g.view, g.ranges, reduced.Headers, reduced.Total)
	if vd.OutOfSync == nil {
		n.confirm(now)
	}
	n.learnPace(now, vd)
	if vd.SpotChecked && vd.Retry == nil {
		g.spotCheckedAt = g.attempt.Step
	}
	if vd.OutOfSync == nil && g.faults == nil {
		// If the group breaks before the retry shows which rank is faulty, all members must roll back.
		g.rollback = vd.Retry != nil && vd.Retry.Dispute.ProvesFault()
	}
	switch {
	case vd.OutOfSync != nil:
		n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: vd.OutOfSync.Error()})
	case g.fatal != nil:
		g.faults = append(g.faults, vd.Faults...) // a state that differs is not saved
		n.fail(now, &step.FatalError{Err: g.fatal})
	case vd.Fatal != nil:
		g.fatal = vd.Fatal
		n.beginClosing(now, vd)
	case g.hasNewFaults(vd):
		n.accuse(now, vd)
	case vd.Retry != nil:
		n.retry(now, vd)
	case g.inClosingReduce():
		g.noteLeaving(vd)
		n.compareDone()
		g.closing = true
		n.emit(CloseGroup{View: g.name})
	case g.attempt.Base:
		n.baseValidated(now, vd)
	default:
		n.commit(now, vd, reduced)
	}
	n.drain(now)
}

// confirm is called after a complete all-reduce, which proves that all members have this node's state.
func (n *Node) confirm(now time.Time) {
	if !n.gen.reduced {
		n.entrance.pass()
	}
	n.gen.reduced, n.gen.confirmed = true, n.state.Transition
	n.reportView(now)
	if n.safety.unsure {
		n.reportSafety(now)
	}
}

// learnPace rebalances the shares of the ranks by their compute times, and by the room in their caches.
func (n *Node) learnPace(now time.Time, vd *step.Verdict) {
	g := n.gen
	if n.evenPace || vd.OutOfSync != nil {
		return
	}
	by := "speed"
	if n.learnRoom(now, vd) {
		by = "the room in the caches"
	} else if !g.showsSpeeds(n.task) || !g.pace.Observe(g.ranges, g.usualWork(vd.Work)) {
		return
	}
	n.ownShards()
	var shares []string
	for rank, r := range g.pace.Assign(step.MostUnits(n.task), 0) { // of a full step: an epoch's last can be short
		shares = append(shares, fmt.Sprintf("%s %d", g.view.Members[rank].ID, r.Len()))
	}
	n.report(now, report.EventPace, "", "microbatches by "+by+": "+strings.Join(shares, ", "), 0)
}

func (n *Node) retry(now time.Time, vd *step.Verdict) {
	if vd.Retry.NonfiniteRetries != n.gen.attempt.NonfiniteRetries {
		n.report(now, report.EventNonfinite, "", fmt.Sprintf("a result of step %d is not finite; retrying it, on other nodes if there are any", n.state.Step), 0)
	}
	if vd.Retry.FaultRetries != n.gen.attempt.FaultRetries {
		n.report(now, report.EventSumMismatch, "", fmt.Sprintf("%s at step %d; retrying the step", vd.RetryReason, n.state.Step), 0)
	}
	n.begin(now, vd.Retry)
}

func (n *Node) commit(now time.Time, vd *step.Verdict, reduced step.Reduced) {
	n.learnAuditTime(vd)
	n.planFeedSave()
	n.compareDone()
	if n.offersEpoch() {
		n.offerEpoch(pausedCommit{now, vd, reduced})
		return
	}
	n.applyUnlessWriting(now, vd, reduced)
}

// applyUnlessWriting calls apply, or leaves that to resumeCommit.
func (n *Node) applyUnlessWriting(now time.Time, vd *step.Verdict, reduced step.Reduced) {
	if n.stateIsBeingWritten() {
		n.gen.paused = &pausedCommit{now, vd, reduced}
		return
	}
	n.apply(now, vd, reduced)
}

// apply changes the state, and begins the next attempt.
func (n *Node) apply(now time.Time, vd *step.Verdict, reduced step.Reduced) {
	g, a, s := n.gen, n.gen.attempt, n.state
	n.offerRecent(now)
	g.audit = vd.Audit
	n.keepEntry(a, g.view, vd, reduced)
	n.epochGradient.Keep(n.task, a, vd.Skip, reduced.Mean.Dense, n.parallel)
	if forecast := n.noise.Add(n.task, s, a, vd, n.share, reduced.Mean); forecast != nil && g.rank == 0 {
		n.report(now, report.EventNoise, "", forecast.String(), 0)
	}
	g.committing = n.clock(func() { step.Commit(n.task, s, a, vd, reduced.Mean, n.parallel) })
	n.donor.current = nil
	n.views.Progress(s.Transition)
	n.views.Stepped(s.Step)
	n.learnStepTime(now, vd)
	n.measure(now, vd)
	g.learnCosts(vd)
	n.reportCommit(now, vd, step.HeaderGradSum(reduced.Headers[g.rank]))
	n.reportEpoch(a.Kind)
	n.planSave()
	n.views.Finished(s.Next == step.Done)
	if vd.Stop && s.Next != step.Done {
		n.beginClosing(now, vd)
		return
	}
	n.begin(now, step.NextAttempt(n.task, s))
}

// reportEpoch reports the state if a change of this kind has just completed an epoch.
func (n *Node) reportEpoch(change step.Kind) {
	if n.epochGradient == nil {
		return
	}
	if e := step.EpochComplete(n.task, n.state, change); e != nil {
		n.emit(EpochEnded{step.NewEpochState(n.task, *e, n.state, n.epochGradient.Of(n.state))})
	}
}

func (n *Node) learnStepTime(now time.Time, vd *step.Verdict) {
	g := n.gen
	if g.attempt.Kind != step.Update {
		return
	}
	computed := g.computeTime()
	n.learnFeedPace(now, vd)
	n.phases.Steps += step.Steps(n.task, g.attempt)
	n.phases.Input.Waited += min(g.input.Waited, computed)
	n.phases.Input.Read += g.input.Read
	n.phases.Update += g.updated.Sub(g.started)
	n.phases.Compute += computed
	n.phases.Reduce += now.Sub(g.computed) + g.exchanging.waited
	if vd.Compiled {
		return
	}
	took := g.tookWithoutWaits(now, vd)
	if n.health.stepTime == 0 {
		n.health.stepTime = took
	}
	n.health.stepTime += (took - n.health.stepTime) / 16
}

func (n *Node) reportCommit(now time.Time, vd *step.Verdict, own uint64) {
	g, a, s := n.gen, n.gen.attempt, n.state
	c := Committed{
		Version: s.Transition, Kind: a.Kind, Step: s.Step, Steps: s.Step - a.Step, Generation: g.view.Generation, World: g.view.World(), Rank: g.rank,
		Repeat: a.Retries, Samples: vd.Count, Took: now.Sub(g.started), Input: g.input, Digest: n.proof.sent.Watch,
		Nonfinite: a.NonfiniteRetries, Doubted: a.FaultRetries, Applied: a.Kind == step.Update && !vd.Skip, Total: vd.GradSum, Own: own,
		Epoch: step.EpochEnded(s, a.Kind), Virtual: a.Kind == step.Update && n.task.Job.HasVirtualWorkers(),
	}
	if a.Kind == step.Evaluate {
		c.ValidationBatch = step.LastValidationBatch(n.task, a)
	}
	if g.ranges != nil {
		c.Range = g.ranges[g.rank]
	}
	if a.Order != nil {
		c.Units = a.Order[c.Range.Lo:c.Range.Hi]
	}
	if c.Applied || a.Fed != nil {
		c.Means, c.Results = vd.Metrics, vd.Results
	}
	n.emit(c)
	if vd.Skip && !a.ValidatesBase() {
		n.report(now, report.EventSkipped, "", fmt.Sprintf("the update of step %d is skipped: its gradient is not finite", a.Step), 0)
	}
	if s.Stopping.Stopped > 0 && a.Kind == step.Evaluate {
		n.report(now, report.EventEarlyStop, "", fmt.Sprintf("early stopping after epoch %d: %s was best in epoch %d (%.6g)", s.Stopping.Stopped, n.task.Job.EarlyStopping.Monitor, s.Stopping.BestEpoch, float64(s.Stopping.Best)), 0)
	}
}

// --- the end ---

// beginClosing starts the closing all-reduce. When it is complete, every member has committed the step before it, or has
// come to the same verdict. If a member closed the group at once, others could miss the headers that show it, and a
// faulty node could continue alone.
func (n *Node) beginClosing(now time.Time, vd *step.Verdict) {
	g := n.gen
	g.ended = now
	g.noteLeaving(vd)
	n.begin(now, step.FarewellAttempt(n.task, n.state))
}

// noteLeaving records the other members whose headers announce their exit.
func (g *generation) noteLeaving(vd *step.Verdict) {
	for _, rank := range vd.Leave {
		if member := g.view.Members[rank].Node(); rank != g.rank && !slices.Contains(g.leaving, member) {
			g.leaving = append(g.leaving, member)
		}
	}
}

func (g *generation) inClosingReduce() bool {
	return g.attempt != nil && g.attempt.Kind == step.Farewell
}

// closeGroup closes the group because of a failure.
func (n *Node) closeGroup(now time.Time, c view.Cause) {
	g := n.gen
	if g == nil || g.closing {
		return
	}
	g.closing, g.cause, g.ended, g.failed = true, c, now, n.failedMember(c)
	n.emit(CloseGroup{g.name, c})
	n.cancelWork()
}

func (n *Node) cancelWork() {
	if n.gen.computing {
		n.emit(CancelCompute{n.gen.name})
	}
}

// GroupDown reports that the group has ended with all its goroutines. The cause is zero if a member closed it gracefully, which it does
// only after a complete closing all-reduce.
func (n *Node) GroupDown(now time.Time, v view.Name, c view.Cause) {
	g := n.gen
	if g == nil || g.name != v || n.over {
		return
	}
	g.open = false
	if c.Fatal {
		g.fatal = cmp.Or(g.fatal, errors.New(c.Reason))
		n.fail(now, &step.FatalError{Err: g.fatal})
		if n.over {
			return
		}
	}
	if orderly := c == (view.Cause{}); orderly && g.inClosingReduce() {
		// The other member has judged all headers, this node's included, even if this node has not received them.
		g.closing, g.cause = true, c
		if len(g.attempt.SpotChecks) > 0 {
			g.spotCheckedAt = g.attempt.Step
		}
		unsaved := n.exiting != nil && n.proof.sound != n.state.Transition
		n.compareDone()
		if unsaved { // this node had stopped waiting for the audit, which now allows a checkpoint
			n.abandonStep(now)
			n.trySave()
		}
	} else if !g.closing {
		g.closing, g.cause, g.failed = true, c, n.failedMember(c)
		if orderly {
			g.cause.Reason = "a member closed the group in the middle of a step"
		}
		if g.ended.IsZero() {
			g.ended = now
		}
		n.cancelWork()
	}
	n.settle(now)
}

// settle ends the generation if its group and its computation have ended.
func (n *Node) settle(now time.Time) {
	g := n.gen
	if g.open || g.computing {
		return
	}
	n.donor.partial.end()
	n.stopLearning()
	n.withdrawOffer()
	n.abandonBatch()
	n.reportShortView(now)
	n.assess(g)
	g.lastStep = n.state.Step
	n.gen, n.previous = nil, g
	switch {
	case g.fatal != nil:
		n.fail(now, &step.FatalError{Err: g.fatal})
		n.drain(now)
	case n.expel(now, g):
	case n.state.Next == step.Done && g.cause == view.Cause{} && g.inClosingReduce() && g.faults == nil:
		n.end(now)
	case n.exiting != nil, n.leaving && !n.views.Bound():
		n.drain(now) // see tryLeave
	default:
		if g.alone {
			n.proof.proved = n.state.Transition
		}
		n.views.Quiet(now, n.stateVersion(), g.cause, g.leaving)
		n.drain(now)
	}
}
