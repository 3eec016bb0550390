package step

import (
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/shard"
)

// Attempt is one try at the next state change. All ranks of a generation make the same
// attempts: each is a function of the state and of the attempts before it.
//
// Attempts are sent between nodes as JSON (see catchup.LogEntry), so the names in the tags must not change.
type Attempt struct {
	Transition       uint64 // version of the state that it starts from
	Retries          int    `json:"Repeat"` // earlier attempts at this state change, in the same generation
	Kind             Kind
	Step             uint64
	GradExps         []int16 `json:"Grad"`     // exponent of each tensor's grid
	ScalarExps       []int16 `json:"Scalar"`   // exponent of the grid of the loss and of each metric
	NonfiniteRetries int     `json:"Rotation"` // retries because a result was not finite; the ranks' shares rotate with each
	FaultRetries     int     `json:"Doubts"`   // retries because of a suspected hardware fault

	ScoresPeriod bool `json:",omitempty"` // it is the evaluation with which a period begins

	Fed *batches.Label `json:",omitempty"` // of the batches of the feed that it consumes, if any: see SetBatch

	Overflow   *Overflow `json:"Raised,omitempty"`  // set if the exponents of the first attempt did not fit
	Dispute    *Dispute  `json:"Dispute,omitempty"` // set if all ranks recompute a microbatch of the previous attempt
	SpotChecks []int     `json:"-"`                 // microbatches whose digests this rank reports, in its share or not
	Order      []int     `json:"-"`                 // permutation of the work units; each rank computes one slice. nil: ascending
	Base       bool      `json:"-"`                 // it changes no state: see BaseAttempt
	Alone      bool      `json:"-"`                 // this is the only rank, so its engine may compute the mean gradient directly
	InGroup    bool      `json:"-"`                 // other ranks take part in its exchanges: see Contribution.Exchange

	MachineUnits int `json:"-"` // with exchanges, those of all ranks that share this rank's memory; may be 0

	Shards shard.Range `json:"-"` // that this rank owns; it borrows the microbatches of all others: see loans.go

	fed       []*fedBatch     // the samples of Fed, as far as they have arrived; nil in a log entry
	exchanged *exchangeRecord // nil without exchanges; the engine starts it
	isKept    bool            // the engine keeps the complete sum on its device, so the all-reduce has no vector
	isReplay  bool            // exchanged is complete, from an earlier computation

	// These are set by Bind.
	isOfCall        bool   // the job has feed.calls
	stepInEpoch     uint64 // only with calls
	validationBatch uint64 // the number of the batch that an evaluation consumes
	checkedStep     uint64 // whose microbatches are spot-checked, unless the attempt is an update
	hasIdlePasses   bool   // its passes compute nothing, so equal spot checks do not show that the ranks are correct

	// These are valid as long as the state is unchanged.
	program   boundStep   // only a programTrainer uses it
	round     *roundStart // set if the attempt is a round of local steps
	unguessed exponents   // of the state, if the first attempt may have others: see guess.go
	rowGroups []uint64    // Meta.RowGroups
	scored    *State      // with ScoresPeriod, the state
}

// Overflow records why an attempt has other exponents than the first: the previous attempt saw values that were too
// large for its grids, or far too small. They are a function of state and step, so the retry must see the same ones;
// otherwise one of the two attempts was computed incorrectly.
type Overflow struct {
	GradExps   []int16 `json:"Grad"` // of the first attempt
	ScalarExps []int16 `json:"Scalar"`
	GradSeen   []int16 // in the previous attempt
	ScalarSeen []int16
}

// sameAs reports whether an attempt has seen the values that caused the overflow.
func (o *Overflow) sameAs(vd *Verdict) bool {
	return slices.Equal(o.GradSeen, vd.grad) && slices.Equal(o.ScalarSeen, vd.scalar)
}

// Dispute identifies a microbatch of the previous attempt that one rank may have computed incorrectly: two ranks reported different
// digests, or one reported an overflow that no other rank has seen.
type Dispute struct {
	Kind       Kind // of the attempt: Update or Evaluate
	Microbatch int
	Virtual    bool `json:",omitempty"` // a whole virtual worker is disputed, and Microbatch is its index
	Claims     []claim

	// IsOnCPUs says that the ranks have no majority. Each now computes on its CPU, so a faulty device contradicts that.
	IsOnCPUs bool `json:",omitempty"`

	exchanged *exchangeRecord // of that attempt: see exchange_checks.go
}

// aboutVirtualWorker reports whether the ranks recompute a whole virtual worker. d may be nil.
func (d *Dispute) aboutVirtualWorker() bool { return d != nil && d.Virtual }

// isOnCPUs returns IsOnCPUs. d may be nil.
func (d *Dispute) isOnCPUs() bool { return d != nil && d.IsOnCPUs }

// claim is the digest of a microbatch that a rank has reported.
type claim struct {
	Rank       int
	Microbatch int
	Digest     uint64
}

// ProvesFault reports whether two ranks contradict each other, so that one must be wrong. d may
// be nil.
func (d *Dispute) ProvesFault() bool { return d != nil && contradictory(d.Claims) }

func contradictory(claims []claim) bool {
	return slices.ContainsFunc(claims, func(c claim) bool { return c.Digest != claims[0].Digest })
}

// NextAttempt returns the first attempt at the next change of s. It is incomplete if it [NeedsBatch].
func NextAttempt(t *Task, s *State) *Attempt {
	if s.Feed.Pauses {
		return firstAttempt(t, s, Pause)
	}
	return firstAttempt(t, s, s.Next)
}

// firstAttempt returns the first attempt of a kind at a change of s.
func firstAttempt(t *Task, s *State, k Kind) *Attempt {
	a := &Attempt{Transition: s.Transition, Kind: k, Step: s.Step, rowGroups: s.RowGroups, isOfCall: t.Feed.Calls}
	switch a.Kind {
	case Update:
		a.setExponents(t, exponents{s.GradExps, s.TrainExps})
	case Evaluate:
		if a.ScoresPeriod = t.HasPeriods(); a.ScoresPeriod {
			a.scored = s
		}
		if a.ValidatesBase() {
			a.ScalarExps = t.baseExponents()
		} else {
			a.setExponents(t, exponents{scalar: s.EvalExps})
		}
	case Done:
		a.Kind = Farewell
	}
	return a.bound(t, s)
}

// FarewellAttempt returns the attempt with which a group closes at a state.
func FarewellAttempt(t *Task, s *State) *Attempt {
	a := &Attempt{Transition: s.Transition, Kind: Farewell, Step: s.Step}
	return a.bound(t, s)
}

// Bind completes an attempt at a change of s with what is not sent between nodes. [NextAttempt] and [SetBatch] have
// called it, but an attempt from a log entry needs it. It fails if the task cannot compute the attempt's batch.
func Bind(t *Task, s *State, a *Attempt) error {
	if a.Kind == Evaluate {
		a.validationBatch = s.Feed.ValidationBatches
	}
	if t.Feed.Calls {
		a.isOfCall, a.stepInEpoch = true, s.Step-s.lastEpochEnd()
	}
	if a.Kind == Update {
		t.scheme.bind(t, s, a)
	}
	return t.trainer.bind(t, s, a)
}

// bound is Bind for an attempt without a batch of the feed, for which that cannot fail.
func (a *Attempt) bound(t *Task, s *State) *Attempt {
	if err := Bind(t, s, a); err != nil {
		panic("step: the task has not checked its stored samples: " + err.Error())
	}
	return a
}

// again returns the next attempt, with the same exponents and dispute as a.
func (a *Attempt) again() *Attempt {
	next := *a
	next.Retries++
	next.exchanged = nil
	return &next
}

// retry returns the next attempt, with the exponents of the first.
func (a *Attempt) retry() *Attempt {
	next := a.again()
	next.Dispute = nil
	if o := a.Overflow; o != nil {
		next.GradExps, next.ScalarExps, next.Overflow = o.GradExps, o.ScalarExps, nil
	}
	return next
}

// retryFitted returns the next attempt, with the exponents of the state raised or lowered to fit what a has seen.
func (a *Attempt) retryFitted(t *Task, vd *Verdict) *Attempt {
	next, slack := a.retry(), t.slacksOf(a.Kind)
	next.Overflow = &Overflow{next.GradExps, next.ScalarExps, slices.Clone(vd.grad), slices.Clone(vd.scalar)}
	next.GradExps, next.ScalarExps = slices.Clone(next.GradExps), slices.Clone(next.ScalarExps)
	copy(next.GradExps, a.unguessed.grad)
	copy(next.ScalarExps, a.unguessed.scalar)
	if a.Kind == Update {
		exact.Raise(next.GradExps, vd.grad)
		exact.Lower(next.GradExps, vd.grad, slack.grad)
	}
	exact.Raise(next.ScalarExps, vd.scalar)
	exact.Lower(next.ScalarExps, vd.scalar, slack.scalar)
	return next
}

// Microbatches returns the number of units of work of an attempt, over all ranks: microbatches, or virtual workers in the updates
// of a job with sync.
func Microbatches(t *Task, a *Attempt) int {
	switch {
	case a.Fed != nil:
		return min(len(FedMicrobatches(t, a)), t.scheme.turn(t, a))
	case a.Kind == Update:
		return UpdateUnits(t, a.Step)
	case a.Kind == Evaluate && t.HasPeriods():
		return t.evalMicrobatches(a.Step)
	case a.Kind == Evaluate:
		_, plan := t.validationPlan(a.validationBatch)
		return plan.Microbatches()
	}
	return 0
}

// microbatch returns one of the microbatches of an attempt whose units are microbatches.
func (a *Attempt) microbatch(index int) microbatch {
	return microbatch{kind: a.Kind, step: a.Step, index: index, fed: a.fedBatchOf(index), batch: a.validationBatch}
}

// EndsEpoch reports whether an attempt is the last update of an epoch.
func EndsEpoch(t *Task, a *Attempt) bool {
	if a.Fed != nil {
		return a.Kind == Update && a.Fed.Has(batches.IsLast)
	}
	return a.Kind == Update && t.EndsEpoch(a.Step+Steps(t, a))
}

// Unit returns the unit of work at a position in Order. The share of a rank is a range of such positions.
func (a *Attempt) Unit(place int) int {
	if a.Order == nil {
		return place
	}
	return a.Order[place]
}

// extraSpotChecks lists the spot checks of a rank that are not in its share r.
func (a *Attempt) extraSpotChecks(t *Task, r shard.Range) (mbs []int) {
	if disputed := a.Dispute.record(); disputed != nil {
		for mb := range disputed.senders {
			mbs = append(mbs, mb)
		}
		return mbs
	}
	for _, mb := range a.SpotChecks {
		if a.spotChecked(mb).kind != a.Kind || !a.computes(t, r, mb) {
			mbs = append(mbs, mb)
		}
	}
	return mbs
}

// computes reports whether a share includes the entry mb of SpotChecks.
func (a *Attempt) computes(t *Task, share shard.Range, mb int) bool {
	mb %= t.scheme.turn(t, a)
	for i := share.Lo; i < share.Hi; i++ {
		r := shard.Range{Lo: a.Unit(i), Hi: a.Unit(i) + 1}
		if a.Kind == Update && !a.Dispute.aboutVirtualWorker() {
			r = t.microbatchesOf(a.Step, r)
		}
		if r.Lo <= mb && mb < r.Hi {
			return true
		}
	}
	return false
}

// spotChecked returns the microbatch that the entry mb of SpotChecks refers to. Attempts other than updates have no gradient, so they
// check an earlier step, except in a dispute about an evaluation. With a feed, that step has the stored example of a
// batch, so that no batch is needed once it is consumed.
func (a *Attempt) spotChecked(mb int) microbatch {
	if a.Dispute != nil && a.Dispute.Kind == Evaluate {
		return a.microbatch(mb)
	}
	if a.Kind != Update {
		return microbatch{kind: Update, step: a.checkedStep, index: mb}
	}
	return a.microbatch(mb)
}

// SpotCheckStep returns the step whose microbatches are checked.
func (a *Attempt) SpotCheckStep() uint64 { return a.spotChecked(0).step }

// worstOverflow returns a dispute about the unit with the largest overflow, which only the rank that computed it has seen. The lowest
// index wins ties. It returns nil if no rank reports an overflow, or if there is only one rank.
func (a *Attempt) worstOverflow(t *Task, hs []header) *Dispute {
	var worst *Dispute
	most := 0
	for rank := range hs {
		c, reported := hs[rank].overflowClaim(rank)
		excess := a.excess(&hs[rank])
		worse := worst == nil || excess > most || excess == most && c.Microbatch < worst.Microbatch
		if reported && len(hs) > 1 && worse {
			worst = &Dispute{Kind: a.Kind, Microbatch: c.Microbatch, Claims: []claim{c}, exchanged: a.exchanged}
			worst.Virtual, most = t.scheme.hasVirtualWorkers(a), excess
		}
	}
	return worst
}

// excess returns how far a rank's microbatches exceed their grids.
func (a *Attempt) excess(h *header) (most int) {
	for i, e := range a.GradExps {
		most = max(most, exact.Beyond(h.GradSeen[i], e))
	}
	for i, e := range a.ScalarExps {
		most = max(most, exact.Beyond(h.ScalarSeen[i], e))
	}
	return most
}
