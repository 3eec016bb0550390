package step

import (
	"sort"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/shard"
)

// A quantization rounds the contribution of each virtual worker, and their mean, to a few bits. Apart from the noise,
// it is all that the sum of an update needs to know of the scheme.
type quantization struct {
	bits int

	// windows has the parts of the sum that are quantized, in their order. Batch statistics and second moments are not
	// among them: they are few, and must not change sign.
	windows []exact.Window
}

// apply quantizes x, which holds the elements of a summed vector from lo on. It may split a block of kernel.Quantize
// only at the end of a window.
func (q *quantization) apply(x []float32, lo int, noise rng.Stream) {
	hi := lo + len(x)
	first := sort.Search(len(q.windows), func(i int) bool { return q.windows[i].Hi > lo })
	for _, w := range q.windows[first:] {
		if w.Lo >= hi {
			break
		}
		from, to := max(lo, w.Lo), min(hi, w.Hi)
		kernel.Quantize(x[from-lo:to-lo], from, q.bits, noise)
	}
}

// quantizeMean makes the all-reduce of an attempt quantize the mean that it computes, if the scheme has that.
func (s scheme) quantizeMean(t *Task, a *Attempt, op *allreduce.Op) {
	if !s.hasVirtualWorkers(a) {
		return
	}
	mean, noise := op.Finish, t.noise(a, ofMean)
	op.Align = kernel.QuantizeBlock
	op.Finish = func(lo, hi int, total []float64, headers [][]byte, out []float32) uint64 {
		sum := mean(lo, hi, total, headers, out)
		s.quantization.apply(out, lo, noise)
		return sum
	}
}

// quantizationOf returns what a device needs to quantize a share of an attempt: the bits, the noise of each unit, and
// after these that of the mean. The bits are 0 if the sum is exact.
func (s scheme) quantizationOf(t *Task, a *Attempt, share shard.Range) (bits int, noise []rng.Stream) {
	if !s.hasVirtualWorkers(a) {
		return 0, nil
	}
	for place := share.Lo; place < share.Hi; place++ {
		noise = append(noise, t.noise(a, a.Unit(place)))
	}
	return s.quantization.bits, append(noise, t.noise(a, ofMean))
}

// ofMean stands for the mean of all virtual workers, in Task.noise.
const ofMean = -1

// noise returns the random stream that quantizes a virtual worker's contribution to an update.
func (t *Task) noise(a *Attempt, unit int) rng.Stream {
	return rng.New(t.Job.Seed, rng.Quantize, t.updateKey(a), uint64(unit+1), 0)
}

// tableNoise is noise for one of the sparse tables.
func (t *Task) tableNoise(step uint64, unit, table int) rng.Stream {
	return rng.New(t.Job.Seed, rng.Quantize, t.stepKey(step), uint64(unit+1), uint64(table+1))
}
