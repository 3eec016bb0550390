package step

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/shard"
)

// With a feed, the data of a state change is an argument, and not a part of the task:
//
//	S(t+1) = Step(S(t), job, batch)
//
// Each update or evaluation consumes one batch, or several if the job pools them. So a validation may take many state
// changes. The state has the hash of all batches so far, and accepts only a batch that continues that hash.

// FeedPosition is the part of a state that depends on where it is in its feed.
type FeedPosition struct {
	Batches uint64       `json:"batches"`        // consumed so far, which is the number of the next one
	Samples uint64       `json:"samples"`        // in those, which is the ID of the next sample
	Hash    batches.Hash `json:"hash"`           // of those
	Rate    *float64     `json:"rate,omitempty"` // of the last update, if its batch had one; never modified

	// Pauses says that the next state change is a Pause. Replicas compare a state in the attempt that follows it, and
	// only then may they save it or hand it to a reader. A Pause is such an attempt without a batch. One follows each
	// epoch and each batch that asks for a checkpoint, since the writer may wait for these.
	Pauses bool `json:"pauses,omitempty"`
	Saves  bool `json:"saves,omitempty"` // the last batch has asked for a checkpoint

	RunningValidation // also that of stored samples, which checkpoints have always had in this place
}

// consume advances the position past the batches of a state change. The first one gives the rate.
func (p *FeedPosition) consume(l *batches.Label) {
	each := l.Each()
	p.Batches += uint64(len(each))
	p.Samples += uint64(l.Samples)
	p.Hash, p.Saves = l.Hash, l.Has(batches.Saves)
	switch first := each[0]; {
	case first.Has(batches.Validates):
	case first.Has(batches.HasRate):
		p.Rate = new(first.Rate)
	default:
		p.Rate = nil
	}
}

// checksum updates crc with the position, unless it is the initial one.
func (p *FeedPosition) checksum(crc uint32) uint32 {
	if p.Batches == 0 && p.ValidationBatches == 0 && !p.Pauses {
		return crc
	}
	numbers := [...]uint64{p.Batches, p.Samples, p.ValidationBatches, p.ValidationSamples, 0, 0, 0}
	if p.Rate != nil {
		numbers[4] = math.Float64bits(*p.Rate)
	}
	if p.Pauses {
		numbers[5] = 1
	}
	if p.Saves {
		numbers[6] = 1
	}
	crc = crc32.Update(crc, castagnoli, tensors.Bytes(numbers[:]))
	crc = crc32.Update(crc, castagnoli, p.Hash[:])
	return crc32.Update(crc, castagnoli, tensors.Bytes(p.ValidationSums))
}

// consumesBatch reports whether attempts of a kind take their samples from the feed.
func (t *Task) consumesBatch(k Kind) bool {
	return k == Update && t.Feed.Training || k == Evaluate && t.Feed.Validation
}

// NeedsBatch reports whether an attempt cannot begin before [SetBatch].
func NeedsBatch(t *Task, a *Attempt) bool { return a.Fed == nil && t.consumesBatch(a.Kind) }

// NextBatch returns the number of the batch that an attempt at a change of s needs.
func NextBatch(s *State, a *Attempt) uint64 { return s.Feed.Batches + uint64(len(a.fed)) }

// SetBatch gives the first attempt at a change of s its [NextBatch]. In a pooled job, the attempt may need further
// ones. With calls, the batch may turn an update into an evaluation. The error wraps [ErrDataChanged] if s has consumed
// other batches than those that precede this one.
func SetBatch(t *Task, s *State, a *Attempt, b *batches.Batch) error {
	next, previous := &fedBatch{example: t.Train, batch: b, firstID: s.Feed.Samples}, s.Feed.Hash
	if len(a.fed) > 0 {
		last := a.fed[len(a.fed)-1]
		next.firstID, previous = last.ID(last.Len()), last.batch.Hash
		next.firstMicrobatch = last.firstMicrobatch + t.planOf(&last.batch.Label).Microbatches()
	}
	if b.Previous != previous {
		const text = "%w: batch %d of the feed follows other batches than those that the run has trained on"
		return fmt.Errorf(text, ErrDataChanged, b.Number)
	}
	if t.beginsEvaluation(s, a, &b.Label) {
		*a = *firstAttempt(t, s, Evaluate)
	}
	a.fed = append(a.fed, next)
	err := checkKind(a.Kind, &b.Label)
	if err == nil && (b.Has(batches.IsLast) || len(a.fed) == t.mostBatches(a)) {
		err = t.bindBatches(s, a)
	}
	if err != nil {
		return fmt.Errorf("batch %d of the feed: %w", b.Number, err)
	}
	return nil
}

// mostBatches returns the number of batches that an attempt consumes, unless one of them ends an epoch or a validation.
func (t *Task) mostBatches(a *Attempt) int {
	if a.Kind == Update {
		return int(UpdateSteps(t, a.Step))
	}
	return t.scheme.batches()
}

// bindBatches completes an attempt that has all its batches.
func (t *Task) bindBatches(s *State, a *Attempt) error {
	var labels []batches.Label
	for _, f := range a.fed {
		labels = append(labels, f.batch.Label)
	}
	a.Fed = batches.Pool(labels)
	if err := CheckLabel(t, a); err != nil {
		return err
	}
	return Bind(t, s, a)
}

// PrepareBatch does the slow part of [SetBatch] in advance, on any goroutine. SetBatch reports any error.
func PrepareBatch(t *Task, b *batches.Batch) { t.trainer.prepare(b) }

// CheckLabel returns an error unless Attempt.Fed suits the task and the kind of the attempt.
func CheckLabel(t *Task, a *Attempt) error {
	switch {
	case (a.Fed != nil) != t.consumesBatch(a.Kind):
		return fmt.Errorf("it is missing, or the job's feed has none for the state change %q", a.Kind)
	case a.Fed == nil:
		return nil
	}
	each := a.Fed.Each()
	all := batches.Pool(each)
	if len(each) > t.mostBatches(a) || all.Samples != a.Fed.Samples || all.Flags != a.Fed.Flags {
		return fmt.Errorf("it does not match the %d batches that it pools", len(each))
	}
	for i := range each {
		if err := cmp.Or(checkKind(a.Kind, &each[i]), each[i].Check(t.largestBatch(a.Kind))); err != nil {
			return err
		}
	}
	return nil
}

func checkKind(k Kind, l *batches.Label) error {
	switch {
	case l.Has(batches.Validates) && k == Update:
		return errors.New("it is a validation batch, but the run needs a training batch")
	case !l.Has(batches.Validates) && k == Evaluate:
		return errors.New("it is a training batch, but the run needs a validation batch")
	}
	return nil
}

// planOf returns the microbatches of one batch, which keep its order.
func (t *Task) planOf(l *batches.Label) shard.EvalPlan {
	return shard.EvalPlan{N: l.Samples, Micro: t.trainer.fedMicrobatch(t)}
}

// FedMicrobatches returns the samples of each microbatch of an attempt that consumes batches, counted from its first.
func FedMicrobatches(t *Task, a *Attempt) (all []shard.Range) {
	first := 0
	for _, l := range a.Fed.Each() {
		plan := t.planOf(&l)
		for i := range plan.Microbatches() {
			lo, hi := plan.Range(i)
			all = append(all, shard.Range{Lo: first + lo, Hi: first + hi})
		}
		first += l.Samples
	}
	return all
}

// fedBatchOf returns the batch that has one of the attempt's microbatches, or nil if its samples are stored.
func (a *Attempt) fedBatchOf(microbatch int) *fedBatch {
	for _, f := range slices.Backward(a.fed) {
		if f.firstMicrobatch <= microbatch {
			return f
		}
	}
	return nil
}

// fedBatch is a batch of the feed as a dataset. A sample's ID is its position in the feed.
type fedBatch struct {
	example         dataset.Dataset // the stored samples, which have the same shapes
	batch           *batches.Batch
	firstID         uint64
	firstMicrobatch int // within its attempt
}

var _ dataset.Weighted = (*fedBatch)(nil)

func (f *fedBatch) Len() int              { return f.batch.Samples }
func (f *fedBatch) Info() dataset.Info    { return f.example.Info() }
func (f *fedBatch) ID(i int) uint64       { return f.firstID + uint64(i) }
func (f *fedBatch) Fingerprint() [32]byte { return f.batch.Hash }
func (f *fedBatch) Weights() bool         { return dataset.Weights(f.example) != nil }
func (f *fedBatch) Weight(i int) float32  { return f.batch.Weight(i) }

func (f *fedBatch) Read(i int, x, y []float32) (id uint64, err error) {
	if err := f.batch.Read(i, x, y); err != nil {
		return 0, task.InvalidSample(err)
	}
	return f.ID(i), nil
}

// comparedHashBytes is how much of the hash of a batch each rank sends in its header.
const comparedHashBytes = 8

// cutFeedHash sets h.feedHash from the end of an encoded header, and returns the rest.
func (h *header) cutFeedHash(b []byte) ([]byte, error) {
	if len(b) < comparedHashBytes {
		return nil, errors.New("invalid step header: it lacks the hash of the feed")
	}
	h.feedHash = b[len(b)-comparedHashBytes:]
	return b[:len(b)-comparedHashBytes], nil
}

// checkBatch is checkSamples for a batch of the feed. It also returns an error if the ranks have different batches.
func (j *judge) checkBatch() error {
	a := j.attempt
	if a.Fed == nil {
		return nil
	}
	for rank := range j.headers {
		if !bytes.Equal(j.headers[rank].feedHash, j.headers[0].feedHash) {
			const text = "%w: after step %d, %s and %s have different batches in their feeds"
			return fmt.Errorf(text, ErrDataChanged, a.Step, j.view.Members[0].ID, j.view.Members[rank].ID)
		}
	}
	if !bytes.Equal(j.headers[0].feedHash, a.Fed.Hash[:comparedHashBytes]) {
		return fmt.Errorf("after step %d, the nodes have computed another batch of the feed than the given one", a.Step)
	}
	var idSum uint64
	for rank := range j.headers {
		idSum += j.headers[rank].IDSum
	}
	wantedSum := idSum // in a log entry, whose sum the members have compared
	if a.fed != nil {
		wantedSum = j.task.planOf(a.Fed).IDSum(a.fed[0].ID) // the IDs of pooled batches are consecutive
	}
	if j.verdict.Count != uint64(a.Fed.Samples) || idSum != wantedSum {
		const text = "step %d: the nodes loaded %d samples (id-sum %016x) instead of the %d of the batch (%016x)"
		return fmt.Errorf(text, a.Step, j.verdict.Count, idSum, a.Fed.Samples, wantedSum)
	}
	return nil
}

// endOf is task.Task.EpochEnd for a state whose last update has ended an epoch. With a feed, all that is known of the
// epochs that are not in the history is that the first of them has just ended.
func (t *Task) endOf(s *State, epoch int) uint64 {
	switch n := len(s.History); {
	case !t.Feed.Training:
		return t.EpochEnd(epoch)
	case n > 0 && s.History[n-1].Step == s.Step:
		return math.MaxUint64
	}
	return s.Step
}

// expectedSteps returns the number of steps of an unfinished run. With a feed, it assumes that the remaining epochs are
// as long as the last one.
func (t *Task) expectedSteps(s *State) uint64 {
	if !t.Feed.Training {
		return t.TotalSteps()
	}
	var lastEnd uint64
	length := t.StepsPerEpoch()
	for _, e := range s.History[max(0, len(s.History)-2):] {
		length, lastEnd = e.Step-lastEnd, e.Step
	}
	left := uint64(max(0, t.Epochs()-len(s.History)))
	return lastEnd + left*max(length, s.Step+1-lastEnd)
}
