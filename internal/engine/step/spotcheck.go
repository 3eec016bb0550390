package step

import (
	"context"
	"hash/crc32"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/rowsum"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/shard"
)

// Spot checks detect ranks that compute incorrect gradients. State checksums can't, because the all-reduce gives every rank the same
// incorrect gradient. So each rank periodically reports the digest of one of its microbatches, and a neighboring rank computes it too:
//
//	rank 0   ▣ □ □   and ▣ of rank 1          ▣ its digest is reported
//	rank 1   □ ▣ □   and ▣ of rank 2
//	rank 2   □ □ ▣   and ▣ of rank 0
//
// If two digests of one microbatch differ, the attempt is retried, and all ranks report their
// digest of it (Attempt.Dispute). A rank is at fault if the majority contradicts it, or if its
// two digests differ. If there is no majority, ranks with a device compute it once more, on their CPUs.
//
// Overflows and non-finite results are checked in the same way: the rank reports its microbatch with the largest overflow, and all ranks
// compute that one in the retry. So one faulty rank can't raise exponents, cause an update to be skipped, or end the run.
//
// With sync, spot checks are still single microbatches: those of an attempt's first step, whose parameters every rank has. Only
// an overflow or a result that is not finite makes all ranks compute a whole virtual worker.

// spotCheck computes the entry mb of the attempt's spot checks, only for its digest.
func (w *worker) spotCheck(ctx context.Context, a *Attempt, mb int, params []float32) (err error) {
	w.ctx, w.attempt, w.checking = ctx, a, true
	defer func() { w.checking = false }()
	w.timed(&w.engine.spotCheckTime, func() {
		if a.Dispute.aboutVirtualWorker() {
			err = w.computeUnit(a, mb, params, microbatch{})
		} else {
			err = w.pass(a.spotChecked(mb), microbatch{}, params, false, w.injectFault)
		}
	})
	return err
}

// noteSpotCheck records the digest of the current microbatch if the attempt spot-checks it.
func (w *worker) noteSpotCheck(a *Attempt) {
	if a.Dispute.record() != nil && !w.checking { // the pass had the sums of the retry
		return
	}
	for i, mb := range a.SpotChecks {
		if w.current.loaded == a.spotChecked(mb) && !a.Dispute.aboutVirtualWorker() {
			w.engine.spotDigests[i] = w.digest()
		}
	}
}

// digest returns a checksum of all results of the current microbatch: gradient, losses, metrics and the parts of its
// exchanges. It is notFinite if one of the first three is NaN or infinite.
func (w *worker) digest() uint64 {
	w.hash = sampleHash{}
	w.engine.passes.hashResults(w, &w.hash)
	if w.current.loaded.kind != Update {
		return w.hash.with(nil)
	}
	w.hash.sum ^= w.lockstep.checksum
	for i := range w.task.tables() {
		w.hash.addRows(w.rowGradient(i))
	}
	w.fillSparse()
	return w.hash.with(w.grads)
}

// with returns the digest of the samples' losses and metrics together with a vector.
func (h *sampleHash) with(v []float32) uint64 {
	if h.bad {
		return notFinite
	}
	sum := uint32(0)
	for piece := range slices.Chunk(v, pieceLen) {
		if kernel.MaxExponent(piece) == 0xff {
			return notFinite
		}
		sum = kernel.CRC32C(sum, tensors.Bytes(piece))
	}
	return uint64(sum) | uint64(h.sum)<<32
}

// notFinite is the digest of all results that contain NaN or an infinity: the bits of a NaN
// depend on the processor.
const notFinite = ^uint64(0)

// sampleHash is a checksum of the losses and metrics of samples.
type sampleHash struct {
	sum  uint32
	bad  bool       // some values are not finite
	mark [2]float64 // memory for add
}

func (h *sampleHash) add(values []float64) {
	h.sum = crc32.Update(h.sum, castagnoli, tensors.Bytes(values))
	h.bad = h.bad || exact.SeenOf(values) == exact.NonFinite
}

// addRows adds the gradient of a sparse table.
func (h *sampleHash) addRows(r rowsum.Rows) {
	h.sum = kernel.CRC32C(h.sum, tensors.Bytes(r.Indices))
	h.sum = kernel.CRC32C(h.sum, tensors.Bytes(r.Values))
	h.bad = h.bad || kernel.MaxExponent(r.Values) == 0xff
}

// DrawMicrobatch picks a pseudorandom microbatch of a share in the step that an attempt checks, or of the whole step if
// the share is empty. For a given rank and attempt, all ranks pick the same microbatch.
func DrawMicrobatch(t *Task, a *Attempt, rank int, share shard.Range) int {
	x := shard.Mix(t.Job.Seed)
	for _, y := range [...]uint64{a.Transition, uint64(a.Retries), uint64(rank)} {
		x = shard.Mix(x ^ y)
	}
	if a.Order != nil && share.Len() > 0 {
		unit := a.Order[share.Lo+int(shard.Mix(x)%uint64(share.Len()))]
		share = shard.Range{Lo: unit, Hi: unit + 1}
	}
	r := t.microbatchesOf(a.SpotCheckStep(), share)
	if r.Len() == 0 {
		r = shard.Range{Hi: CheckableMicrobatches(t, a)}
	}
	return r.Lo + int(x%uint64(r.Len()))
}

// CheckableMicrobatches returns the number of microbatches of the step that an attempt checks.
func CheckableMicrobatches(t *Task, a *Attempt) int {
	if a.Kind == Update && a.Fed != nil {
		return Microbatches(t, a)
	}
	return t.scheme.microbatchesAt(t, a.SpotCheckStep())
}

// An audit compares the whole state of all ranks and makes spot checks. Any rank can request
// one in its header (FlagAudit).
const (
	auditShare      = 0.008 // maximum fraction of the training time spent on audits
	minAuditSteps   = 8
	earlyAuditSteps = 256 // the longest interval of a node that has trained for a short time
)

// AuditInterval returns the number of updates between audits. step is the duration of an update, and audit that of an
// audit on the slowest rank, which may be far slower than those that compute the updates.
//
// The interval exceeds earlyAuditSteps only as far as the node had trained by its last audit, in updates. So it at most
// doubles, and one audit that happened to be slow cannot postpone the next one for long.
func AuditInterval(step, audit time.Duration, trained uint64) uint64 {
	if step <= 0 {
		return minAuditSteps
	}
	steps := float64(audit) / float64(float64(step)*auditShare)
	return uint64(min(max(steps, minAuditSteps), float64(max(earlyAuditSteps, trained))))
}

// A GradientFault changes elements [lo, lo+len(grads)) of a microbatch's gradient before they
// are rounded, as a faulty processor would. Workers call it.
type GradientFault func(a *Attempt, microbatch, lo int, grads []float32)

// InjectFault makes the engine compute incorrect gradients, for tests.
func (e *Engine) InjectFault(f GradientFault) { e.fault = f }

func (w *worker) injectFault(lo int, g []float32) {
	if f := w.engine.fault; f != nil {
		f(w.attempt, w.current.loaded.index, lo, g)
	}
}

// injectRowFault passes the row gradients of the last pass to the fault, as if they began their tables.
func (w *worker) injectRowFault() {
	for i, table := range w.task.tables() {
		if values := w.rowGradient(i).Values; len(values) > 0 {
			w.injectFault(table.Off, values)
		}
	}
}
