package step

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/shard"
)

// Verdict is the decision on one attempt. Every rank computes it from the same headers, so all ranks agree without a further message. If
// Retry, Fatal, Faults or OutOfSync is set, the attempt has failed; otherwise Commit applies it.
type Verdict struct {
	Retry     *Attempt // the attempt to make instead
	Fatal     error    // the run ends on all nodes
	Faults    []Fault  // the group ends, and training continues without these ranks
	Rollback  bool     // with Faults: training continues from the last verified state
	OutOfSync error    // the ranks are not at the same attempt: the group ends

	Stop  bool  // the group ends after this state change
	Leave []int // ranks that leave then
	Audit bool  // the next headers compare the whole state

	BaseKnown bool // a rank already has the results of this BaseAttempt, so the sums are incomplete
	Compiled  bool // all ranks have waited for a compilation, which later attempts need not repeat

	Work        []shard.Work // of each rank, without its wait for shards
	Uncached    []int        // see Contribution.Uncached, by rank; nil unless the ranks report it
	NextCosts   []uint16     // of the units of the next step, 0 if unknown; nil if the task has no costs
	AuditNanos  uint64       // time of an audit on the slowest rank
	Count       uint64       // samples, without skipped rows
	GradSum     uint64       // of the ranks' integers, mod 2^64, before the all-reduce
	Metrics     []float64    // loss and metrics of the step, as Task.Scalars; set by Commit
	Results     []byte       // of a program's step, as in traced.Logs; set by Commit
	Skip        bool         // the gradient is not finite, and the job has on_nonfinite: skip
	SpotChecked bool         // ranks have computed the same microbatches, with equal results
	RetryReason string       // set for a retry that Attempt.FaultRetries counts

	grad               []int16   // largest exponent seen of each tensor's gradient
	scalar             []int16   // likewise of the loss and of each metric
	scalars            []float64 // sums of loss and metrics, on their grids
	trailers           [][]byte  // of a program, by microbatch
	slowest            uint64    // the longest compute time of a rank in nanoseconds, with its wait for shards
	found              findings  // of all ranks
	nonfinite          error     // becomes Fatal unless the attempt is retried
	nonfiniteConfirmed bool      // all ranks have computed the microbatch that is not finite
}

// Fault is a rank that was proved faulty.
type Fault struct {
	Rank     int
	Evidence string // a sentence for the user
}

// judge validates the headers of one attempt.
type judge struct {
	task    *Task
	attempt *Attempt
	view    *view.View
	headers []header // by rank
	verdict *Verdict // so far
}

// Judge checks the headers of an attempt. ranges holds the share of each rank, and total is the sum mod 2^64 of the integers that the
// all-reduce produced.
func Judge(t *Task, a *Attempt, v *view.View, ranges []shard.Range, headers [][]byte, total uint64) *Verdict {
	vd := &Verdict{grad: nothingSeen(len(t.windows)), scalar: nothingSeen(len(t.metricsOf(a.Kind))), scalars: make([]float64, t.numSums(a.Kind))}
	if t.hasCosts(a.Kind) {
		vd.NextCosts = make([]uint16, UpdateUnits(t, a.Step+1))
	}
	hs := make([]header, len(headers))
	for rank, b := range headers {
		h := &hs[rank]
		b, err := t.trainer.cutResults(b, a, vd)
		if err == nil && HasExchanges(t, a) {
			b, err = h.exchanges.cutFrom(b)
		}
		if err == nil && a.Fed != nil {
			b, err = h.cutFeedHash(b)
		}
		if err == nil {
			err = h.parse(b, len(t.windows), len(vd.scalar), len(vd.scalars), t.Supply.Groups, vd.NextCosts)
		}
		if err != nil {
			vd.OutOfSync = fmt.Errorf("%s sent %w", v.Members[rank].ID, err)
			return vd
		}
		if h.Transition != a.Transition || int(h.Retries) != a.Retries || h.Kind != kindCodes[a.Kind] {
			vd.OutOfSync = fmt.Errorf("%s is out of sync at state version %d, attempt %d, kind %d; this node is at %d, %d, %d",
				v.Members[rank].ID, h.Transition, h.Retries, h.Kind, a.Transition, a.Retries, kindCodes[a.Kind])
			return vd
		}
		vd.add(rank, h)
		if a.Kind == Update && t.Sharded() {
			vd.Uncached = append(vd.Uncached, int(min(h.Uncached, math.MaxUint16)))
		}
	}
	j := judge{t, a, v, hs, vd}
	j.compareReplicas()
	if vd.Fatal != nil || vd.Faults != nil || a.Base && vd.BaseKnown {
		return vd
	}
	vd.Fatal = cmp.Or(j.checkRowGroups(), j.checkBatch(), j.checkSamples(ranges), t.trainer.checkResults(a, vd))
	if vd.Fatal != nil {
		return vd
	}
	j.checkExchanges()
	if vd.hasFailed() {
		return vd
	}
	j.compareSpotChecks()
	if vd.hasFailed() {
		return vd
	}
	j.checkExponents()
	j.checkGradSum(total)
	if vd.Retry == nil && vd.Fatal == nil {
		vd.Fatal = vd.nonfinite
	}
	if vd.Retry == nil && vd.Fatal == nil && a.scored != nil {
		vd.Fatal = t.checkPeriod(a.scored, a, vd)
	}
	return vd
}

// hasFailed reports whether a check has rejected an attempt whose headers are in sync.
func (vd *Verdict) hasFailed() bool { return vd.Retry != nil || vd.Fatal != nil || vd.Faults != nil }

func (vd *Verdict) add(rank int, h *header) {
	vd.Stop = vd.Stop || h.Flags&FlagStop != 0
	vd.Audit = vd.Audit || h.Flags&FlagAudit != 0
	vd.BaseKnown = vd.BaseKnown || h.Flags&FlagBaseKnown != 0
	vd.Compiled = vd.Compiled || h.Flags&FlagCompiled != 0
	if h.Flags&FlagLeave != 0 {
		vd.Leave = append(vd.Leave, rank)
	}
	vd.addWork(h)
	vd.AuditNanos = max(vd.AuditNanos, h.AuditNanos)
	vd.Count += h.Count - h.found.skipped
	vd.found.add(h.found)
	vd.GradSum += h.GradSum
	exact.MergeSeen(vd.grad, h.GradSeen)
	exact.MergeSeen(vd.scalar, h.ScalarSeen)
	for i, x := range h.Scalars {
		vd.scalars[i] += x // integers: exact
	}
}

// compareReplicas finds the ranks whose state differs from the majority's (I9).
func (j *judge) compareReplicas() {
	a, v, hs, vd := j.attempt, j.view, j.headers, j.verdict
	if !slices.ContainsFunc(hs, func(h header) bool { return h.Watch != hs[0].Watch || h.Audit != hs[0].Audit }) {
		return
	}
	digests := make([][]byte, len(hs))
	for i := range hs {
		digests[i] = fmt.Appendf(nil, "%016x%016x", hs[i].Watch, hs[i].Audit)
	}
	odd, known := view.Odd(digests)
	if !known {
		vd.Fatal = errors.New(view.Undecided(v.IDs(), a.Transition))
		return
	}
	for _, rank := range odd {
		vd.Faults = append(vd.Faults, Fault{rank, view.Differs(v.Members[rank].ID, a.Transition, len(hs)-len(odd))})
	}
}

// checkSamples returns an error if the ranks did not load the planned samples (I6).
func (j *judge) checkSamples(ranges []shard.Range) error {
	a, hs := j.attempt, j.headers
	if a.Kind != Update && a.Kind != Evaluate || a.Fed != nil {
		return nil
	}
	var count, sum uint64
	for i := range hs {
		count += hs[i].Count
		sum += hs[i].IDSum
	}
	wantCount, wantSum := j.plannedSamples()
	if count != wantCount || sum != wantSum {
		return fmt.Errorf("step %d: the nodes loaded %d samples (id-sum %016x) instead of the planned %d (%016x): %s",
			a.Step, count, sum, wantCount, wantSum, j.describeWrongSamples(ranges))
	}
	return nil
}

func (j *judge) plannedSamples() (count, idSum uint64) {
	t, a := j.task, j.attempt
	var steps uint64
	switch {
	case a.Kind != Evaluate:
		steps = UpdateSteps(t, a.Step)
	case t.HasPeriods():
		steps = uint64(t.scoredSteps(a.Step))
	default:
		first, plan := t.validationPlan(a.validationBatch)
		return uint64(plan.N), plan.IDSum(func(i int) uint64 { return t.Validation.ID(first + i) })
	}
	for i := range steps {
		idSum += t.Plan.IDSum(a.Step+i, t.Train.ID)
	}
	return t.plannedCount(a.Step, steps), idSum
}

func (j *judge) describeWrongSamples(ranges []shard.Range) string {
	if j.attempt.Kind == Update && j.task.dealsShares() { // the judge reads no samples, so it doesn't know the deal
		return "check that all nodes have the same data"
	}
	text := "each node loaded its share"
	for rank, r := range ranges {
		var count, sum uint64
		for _, mb := range j.listMicrobatches(r) {
			data, indices := j.task.samplesOf(mb, nil)
			for _, i := range indices {
				count++
				sum += shard.Mix(data.ID(i))
			}
		}
		if h := &j.headers[rank]; count != h.Count || sum != h.IDSum {
			text = fmt.Sprintf("%s loaded %d samples that do not match the %d assigned to it: check that it has the same data as the other nodes", j.view.Members[rank].ID, h.Count, count)
		}
	}
	return text
}

// listMicrobatches returns all microbatches of a share.
func (j *judge) listMicrobatches(share shard.Range) (all []microbatch) {
	t, a := j.task, j.attempt
	for place := share.Lo; place < share.Hi; place++ {
		if a.Kind != Update {
			all = append(all, a.microbatch(a.Unit(place)))
			continue
		}
		for _, s := range t.scheme.localStepsOf(t, a, deal{}, a.Unit(place)) {
			for mb := s.share.Lo; mb < s.share.Hi; mb++ {
				all = append(all, microbatch{kind: Update, step: s.step, index: mb})
			}
		}
	}
	return all
}

// compareSpotChecks compares the digests that several ranks report of the same microbatch.
func (j *judge) compareSpotChecks() {
	t, a, hs, vd := j.task, j.attempt, j.headers, j.verdict
	byMicrobatch := map[int][]claim{}
	for rank := range hs {
		claims := hs[rank].claims(rank)
		_, reported := hs[rank].overflowClaim(rank)
		if reported && (a.Kind != Update || t.scheme.hasVirtualWorkers(a)) {
			claims = claims[1:] // the others refer to the previous step, or to single microbatches
		}
		for _, c := range claims {
			byMicrobatch[c.Microbatch] = append(byMicrobatch[c.Microbatch], c)
		}
	}
	if a.Dispute != nil {
		j.resolveDispute(byMicrobatch[a.Dispute.Microbatch])
		return
	}
	for _, mb := range slices.Sorted(maps.Keys(byMicrobatch)) {
		claims := byMicrobatch[mb]
		if contradictory(claims) {
			vd.Retry = a.again()
			vd.Retry.Dispute = &Dispute{Kind: Update, Microbatch: mb, Claims: claims}
			if a.Kind == Update { // other attempts check a microbatch as a batch of its own
				vd.Retry.Dispute.exchanged = a.exchanged
			}
			return
		}
		vd.SpotChecked = vd.SpotChecked || len(claims) > 1 && !a.hasIdlePasses
	}
}

// resolveDispute finds the ranks that computed the disputed microbatch incorrectly. now holds the new digests of all
// ranks.
func (j *judge) resolveDispute(now []claim) {
	a, v, vd := j.attempt, j.view, j.verdict
	what := fmt.Sprintf("the gradient of microbatch %d of step %d", a.Dispute.Microbatch, a.SpotCheckStep())
	if a.Dispute.Kind == Evaluate {
		what = fmt.Sprintf("microbatch %d of the evaluation after step %d", a.Dispute.Microbatch, a.Step)
	}
	if a.Dispute.Virtual {
		what = fmt.Sprintf("the gradients of virtual worker %d at step %d", a.Dispute.Microbatch, a.Step)
	}
	j.blameOddClaims(what, a.Dispute.Claims, now)
	if vd.hasFailed() {
		return
	}
	// This is an overflow that all ranks confirm, or all were wrong in the same way.
	hasGradients := a.Dispute.Kind == Update && !a.hasIdlePasses
	vd.SpotChecked = hasGradients && len(now) == v.World()
	vd.nonfiniteConfirmed = len(now) > 0 && now[0].Digest == notFinite
}

// blameOddClaims finds the ranks that computed something incorrectly: those that contradict their own earlier digest of
// it, and those that the majority contradicts. now holds the new digests of all ranks.
func (j *judge) blameOddClaims(what string, earlier, now []claim) {
	v, vd := j.view, j.verdict
	blame := func(c claim, format string, args ...any) {
		text := v.Members[c.Rank].ID + " " + fmt.Sprintf(format, args...) + ": it has a faulty processor or memory"
		vd.Faults = append(vd.Faults, Fault{c.Rank, text})
	}
	var consistent []claim
	for _, c := range now {
		i := slices.IndexFunc(earlier, func(d claim) bool { return d.Rank == c.Rank && d.Digest != c.Digest })
		if i < 0 {
			consistent = append(consistent, c)
			continue
		}
		blame(c, "computed %s twice, with different results (%016x, then %016x)", what, earlier[i].Digest, c.Digest)
	}
	digests := make([][]byte, len(consistent))
	for i, c := range consistent {
		digests[i] = fmt.Appendf(nil, "%016x", c.Digest)
	}
	odd, known := view.Odd(digests)
	for _, i := range odd {
		blame(consistent[i], "computed %s with a different result (%016x) than %d other nodes", what, consistent[i].Digest, len(consistent)-len(odd))
	}
	switch {
	case !known && slices.ContainsFunc(j.headers, func(h header) bool { return h.Flags&flagCanUseCPU != 0 }):
		vd.Faults = nil
		j.retryOnCPUs()
	case !known:
		vd.Faults = nil
		vd.Fatal = fmt.Errorf("%s computed %s with different results, several times, and no majority shows which node is faulty", strings.Join(v.IDs(), " and "), what)
	case len(vd.Faults) > 0:
		slices.SortFunc(vd.Faults, func(a, b Fault) int { return cmp.Compare(a.Rank, b.Rank) })
		vd.Rollback = true
		j.task.Backbone.Forget()
	}
}

// retryOnCPUs repeats a dispute that has no majority, with all digests so far as its claims.
func (j *judge) retryOnCPUs() {
	d := *j.attempt.Dispute
	d.IsOnCPUs, d.Claims = true, slices.Clone(d.Claims)
	for rank := range j.headers {
		d.Claims = append(d.Claims, j.headers[rank].claims(rank)...)
	}
	j.verdict.Retry = j.attempt.again()
	j.verdict.Retry.Dispute = &d
}

// checkExponents decides whether the sums are exact, must be retried with other exponents, or
// are not finite.
//
// The values that an attempt sees are a function of the state and the step, unless a rank is faulty. One incorrect gradient must neither
// raise the exponents, which would cost precision, nor end the run. So the retry must see the same overflow, and all ranks compute the
// microbatch that caused it.
func (j *judge) checkExponents() {
	t, a, hs, vd := j.task, j.attempt, j.headers, j.verdict
	if a.Kind != Update && a.Kind != Evaluate {
		return
	}
	tensor, badGrad := exact.FirstNonFinite(vd.grad)
	scalar, badScalar := exact.FirstNonFinite(vd.scalar)
	fail := func(what string) error {
		return fmt.Errorf("step %d: the %s is not finite; %s", a.Step, what, t.trainer.nonfiniteRemedy())
	}
	switch {
	case a.Overflow != nil && !a.Overflow.sameAs(vd), vd.nonfiniteConfirmed && !badGrad && !badScalar:
		j.retryForFault(a.retry(), "gradient mismatch between two attempts")
	case (badGrad || badScalar) && !vd.nonfiniteConfirmed && (a.NonfiniteRetries == 0 || a.worstOverflow(t, hs) != nil):
		vd.Retry = a.retry() // confirm it on other ranks
		vd.Retry.NonfiniteRetries++
		vd.Retry.Dispute = a.worstOverflow(t, hs)
	case badGrad && a.Kind == Update && t.Job.OnNonfinite == "skip", badScalar && (t.Job.OnNonfinite == "skip" || a.ValidatesBase()):
		vd.Skip = true
	case badGrad:
		vd.nonfinite = fail(t.trainer.describeWindow(t, tensor))
	case badScalar:
		vd.nonfinite = fail(t.metrics[scalar].metric.Name)
	case a.Kind == Update && exact.Overflow(a.GradExps, vd.grad), exact.Overflow(a.ScalarExps, vd.scalar):
		vd.Retry = a.retryFitted(t, vd)
		vd.Retry.Dispute = a.worstOverflow(t, hs)
	case a.isTooCoarse(t, vd):
		vd.Retry = a.retryFitted(t, vd)
	}
}

// checkGradSum compares the sum of the ranks' integers with that of the totals (I9). A bit that
// flipped in between, in memory or on the network, would reach all replicas alike.
func (j *judge) checkGradSum(total uint64) {
	a, vd := j.attempt, j.verdict
	if a.Kind != Update || vd.Retry != nil || vd.Fatal != nil || vd.nonfinite != nil || vd.Skip || vd.GradSum == total {
		return // the attempt is not committed, or the sums are equal
	}
	j.retryForFault(a.again(), "gradient checksum mismatch after all-reduce")
}

// maxFaultRetries is the maximum number of consecutive retries for a suspected fault.
const maxFaultRetries = 2

// retryForFault sets the attempt to make next, or ends the run if retries haven't helped.
func (j *judge) retryForFault(next *Attempt, why string) {
	v, vd := j.view, j.verdict
	if next.FaultRetries == maxFaultRetries {
		vd.Fatal = fmt.Errorf("step %d: %s, %d times in a row: one of %s has faulty memory, CPU or network hardware",
			next.Step, why, next.FaultRetries+1, strings.Join(v.IDs(), ", "))
		return
	}
	next.FaultRetries++
	vd.Retry, vd.RetryReason = next, why
}

// FatalError ends the run on every node, because a step has no finite result or the replicas differ. A restart from the same state would
// fail in the same way.
type FatalError struct{ Err error }

// Error returns the message of Err.
func (e *FatalError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FatalError) Unwrap() error { return e.Err }

// AnonymousView returns a view of n members named by rank, for calling Judge when the node names are unknown.
func AnonymousView(n int) *view.View {
	v := &view.View{Members: make([]view.Member, n)}
	for i := range v.Members {
		v.Members[i] = view.Member{ID: fmt.Sprintf("rank %d", i)}
	}
	return v
}
