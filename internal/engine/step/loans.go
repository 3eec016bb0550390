package step

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/shard"
)

// Sometimes a rank computes a microbatch of a shard that it doesn't own: in a spot check, in a dispute, after a result
// that is not finite, and in a rehearsal on standby. Reading it could mean downloading the whole shard. So the rank
// borrows the samples from the owner, as the dataset returns them, and treats them like its own from there on:
//
//	owner      dataset ─► Task.Lend ─► id x y │ id x y │ ... │ digests of row groups │ any weights │ CRC-32C
//	borrower                           loan, a dataset of one microbatch ─► validate ─► augment ─► compute

// LoanRequest identifies a microbatch of a step (Update) or of the validation set (Evaluate).
type LoanRequest struct {
	Kind  Kind
	Step  uint64
	Index int
}

func (r LoanRequest) microbatch() microbatch {
	return microbatch{kind: r.Kind, step: r.Step, index: r.Index}
}

// Borrow asks the owner of a shard for the result of [Task.Lend], and passes it to accept. It reports whether accept
// has returned nil for an answer. It must give up after a short time, and be safe for concurrent use.
type Borrow func(ctx context.Context, shard int, r LoanRequest, accept func(encoded []byte) error) (lent bool)

// SetBorrow makes the engine borrow the microbatches that are not in [Attempt.Shards]. Otherwise it reads them itself.
// The task must have shards.
func (e *Engine) SetBorrow(borrow Borrow) { e.loans.borrow = borrow }

// ErrNotOwned is returned by [Task.Lend] for a microbatch of another node's shard.
var ErrNotOwned = errors.New("the microbatch belongs to another node's shard")

// Lend reads a microbatch for another node, and encodes its samples. own are the shards of this node. Any goroutine may
// call it.
func (t *Task) Lend(ctx context.Context, own shard.Range, r LoanRequest) ([]byte, error) {
	mb := r.microbatch()
	if !t.Sharded() || !t.hasMicrobatch(mb) {
		return nil, fmt.Errorf("cannot lend microbatch %d of %q at step %d: the run has none", r.Index, r.Kind, r.Step)
	}
	if !contains(own, t.shardOf(mb)) {
		return nil, ErrNotOwned
	}
	data, indices := t.samplesOf(mb, nil)
	info := data.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	encoded := make([]byte, 0, t.LoanBytes())
	data, batch := supply.NewBatch(data)
	digests, err := batch.Load(ctx, indices)
	if err != nil {
		return nil, err
	}
	for _, i := range indices {
		id, err := t.readRaw(ctx, mb, data, i, x, y)
		if errors.Is(err, supply.ErrSkipped) {
			id = skippedID
		} else if err != nil {
			return nil, fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(info.Name), i, err)
		}
		encoded = binary.LittleEndian.AppendUint64(encoded, id)
		encoded = append(encoded, tensors.Bytes(x)...)
		encoded = append(encoded, tensors.Bytes(y)...)
	}
	encoded = findings{digests: digests}.append(encoded)
	if weights := dataset.Weights(data); weights != nil {
		for _, i := range indices {
			encoded = binary.LittleEndian.AppendUint32(encoded, math.Float32bits(weights.Weight(i)))
		}
	}
	return binary.LittleEndian.AppendUint32(encoded, loanChecksum(mb, encoded)), nil
}

// readRaw reads sample i of a microbatch, without augmentation.
func (t *Task) readRaw(
	ctx context.Context, mb microbatch, data dataset.Dataset, i int, x, y []float32,
) (id uint64, err error) {
	if mb.kind == Update {
		return dataset.ReadIn(ctx, data, dataset.Pass{Seed: t.Job.Seed, Number: t.Plan.Epoch(mb.step)}, i, x, y)
	}
	return dataset.ReadContext(ctx, data, i, x, y)
}

// hasMicrobatch reports whether the run has a microbatch.
func (t *Task) hasMicrobatch(mb microbatch) bool {
	switch {
	case mb.kind == Update:
		return contains(shard.Range{Hi: t.Plan.Microbatches(mb.step)}, mb.index)
	case mb.kind == Evaluate && t.Validation != nil:
		return contains(shard.Range{Hi: t.EvalPlan.Microbatches()}, mb.index)
	case mb.kind == Evaluate && t.HasPeriods():
		beginsPeriod := mb.step == t.Plan.PeriodOf(mb.step).First
		return beginsPeriod && contains(shard.Range{Hi: t.evalMicrobatches(mb.step)}, mb.index)
	}
	return false
}

func contains(r shard.Range, i int) bool { return r.Lo <= i && i < r.Hi }

const (
	loanIDBytes = 8
	weightBytes = 4
	skippedID   = ^uint64(0) // stands for a skipped row
)

// LoanBytes returns the maximum length of a result of [Task.Lend].
func (t *Task) LoanBytes() int {
	return t.Plan.Micro*(lentSampleBytes(t.Train.Info())+digestBytes+weightBytes) + findingsFixed + crc32.Size
}

func lentSampleBytes(info dataset.Info) int { return loanIDBytes + 4*(info.InputLen()+info.Target) }

// loanChecksum covers the microbatch too, so that the answer to another request is rejected.
func loanChecksum(mb microbatch, samples []byte) uint32 {
	sum := crc32.Checksum(fmt.Appendf(nil, "%s %d %d\n", mb.kind, mb.step, mb.index), castagnoli)
	return crc32.Update(sum, castagnoli, samples)
}

// loan is a dataset of which only the samples of one borrowed microbatch can be read. It is immutable.
type loan struct {
	dataset.Dataset
	samples map[int][]byte  // encoded, by index in the dataset
	weights map[int]float32 // likewise; nil if the dataset has none
	digests []supply.Digest // of their row groups
}

// decodeLoan verifies a result of Task.Lend. data and indices describe the samples of mb.
func (t *Task) decodeLoan(mb microbatch, data dataset.Dataset, indices []int, encoded []byte) (*loan, error) {
	size := lentSampleBytes(data.Info())
	end := len(encoded) - crc32.Size
	if end < len(indices)*size {
		return nil, fmt.Errorf("got %d bytes of samples, want %d", len(encoded), len(indices)*size+crc32.Size)
	}
	if binary.LittleEndian.Uint32(encoded[end:]) != loanChecksum(mb, encoded[:end]) {
		return nil, errors.New("the samples do not match their checksum")
	}
	found, weights, err := parseFindings(encoded[len(indices)*size:end], t.Supply.Groups)
	if err != nil {
		return nil, err
	}
	l := &loan{Dataset: data, samples: make(map[int][]byte, len(indices)), digests: found.digests}
	for j, i := range indices {
		l.samples[i] = encoded[j*size:][:size]
	}
	if dataset.Weights(data) == nil {
		return l, nil
	}
	if len(weights) != weightBytes*len(indices) {
		return nil, fmt.Errorf("got %d bytes of weights for %d samples", len(weights), len(indices))
	}
	l.weights = make(map[int]float32, len(indices))
	for j, i := range indices {
		l.weights[i] = math.Float32frombits(binary.LittleEndian.Uint32(weights[weightBytes*j:]))
	}
	return l, nil
}

// Load implements supply.Batch.
func (l *loan) Load(context.Context, []int) ([]supply.Digest, error) { return l.digests, nil }

// Read implements dataset.Dataset.
func (l *loan) Read(i int, x, y []float32) (id uint64, err error) {
	sample := l.samples[i]
	if binary.LittleEndian.Uint64(sample) == skippedID {
		return 0, supply.ErrSkipped
	}
	values := sample[loanIDBytes:]
	copy(tensors.Bytes(x), values)
	copy(tensors.Bytes(y), values[4*len(x):])
	return binary.LittleEndian.Uint64(sample), nil
}

// Weights implements dataset.Weighted.
func (l *loan) Weights() bool { return l.weights != nil }

// Weight implements dataset.Weighted.
func (l *loan) Weight(i int) float32 { return l.weights[i] }

// loans borrows microbatches for the workers of an engine. It keeps those of the last step, because retries and
// rehearsals compute them again.
type loans struct {
	borrow Borrow // nil if the engine reads all samples itself

	mu   sync.Mutex
	own  shard.Range // Attempt.Shards of the latest attempt
	step uint64      // of the microbatches in kept
	kept map[microbatch]*loan
}

// begin is called before an attempt.
func (l *loans) begin(a *Attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own = a.Shards
	if a.SpotCheckStep() > l.step {
		l.kept = nil
	}
}

// borrows reports whether a microbatch is to be borrowed. l may be nil.
func (l *loans) borrows(t *Task, mb microbatch) bool {
	if l == nil || l.borrow == nil || mb == (microbatch{}) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !contains(l.own, t.shardOf(mb))
}

// find returns a microbatch that was borrowed before, or nil.
func (l *loans) find(mb microbatch) *loan {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.kept[mb]
}

// keep stores a borrowed microbatch, and drops those of other steps.
func (l *loans) keep(mb microbatch, borrowed *loan) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.kept == nil || l.step != mb.step {
		l.step, l.kept = mb.step, map[microbatch]*loan{}
	}
	l.kept[mb] = borrowed
}

// borrow replaces s.source by a loan of the planned microbatch, if another rank owns it and lends it.
func (s *samples) borrow() (isLent bool) {
	mb, l := s.planned, s.loans
	if !l.borrows(s.task, mb) {
		return false
	}
	borrowed := l.find(mb)
	accept := func(encoded []byte) (err error) {
		borrowed, err = s.task.decodeLoan(mb, s.data, s.indices, encoded)
		return err
	}
	if borrowed == nil && !l.borrow(s.ctx, s.task.shardOf(mb), LoanRequest{mb.kind, mb.step, mb.index}, accept) {
		return false
	}
	l.keep(mb, borrowed)
	s.planned = microbatch{} // so that the next load starts from the dataset again
	s.source, s.places = source{borrowed, borrowed}, s.places[:0]
	return true
}
