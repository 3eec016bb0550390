package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// A sum over all rows of a batch is one chain, which only one thread can extend. So a batch normalization of large
// samples sums each sample by itself, on the thread that has it in its cache, and then adds the samples in order.

// leastSampleRows is the number of rows from which adding the sums of a sample costs little beside computing them.
const leastSampleRows = 128

// sumsOf returns the two sums of sample i, and the row from which the forward pass takes its differences.
func (b *batchNorm) sumsOf(i int) (first, second, origin []float64) {
	sums := b.ofSamples[3*b.c*i:][:3*b.c]
	return sums[:b.c], sums[b.c : 2*b.c], sums[2*b.c:]
}

// pieceAt returns the sample that has element lo of the batch, and the end of its elements before hi. It clears the
// sums of a sample that begins there.
func (b *batchNorm) pieceAt(lo, hi int) (sample, end int) {
	sample = lo / b.width
	if lo == sample*b.width {
		clear(b.ofSamples[3*b.c*sample:][:2*b.c])
	}
	return sample, min(hi, (sample+1)*b.width)
}

// accumulateSamples adds elements lo to hi of the input to the statistics of their samples.
func (b *batchNorm) accumulateSamples(s *kernel.Scratch, x []float32, lo, hi int) {
	for lo < hi {
		i, end := b.pieceAt(lo, hi)
		sum, square, origin := b.sumsOf(i)
		if lo == i*b.width {
			for j := range origin {
				origin[j] = float64(x[lo+j])
			}
		}
		kernel.NormSums(s, sum, square, x[lo:end], origin)
		lo = end
	}
}

// joinStats adds the statistics of n samples, as differences from the first row of the batch.
func (b *batchNorm) joinStats(n int) {
	_, _, first := b.sumsOf(0)
	copy(b.at, first)
	rows := float64(b.width / b.c)
	for i := range n {
		sum, square, origin := b.sumsOf(i)
		for j, at := range b.at {
			shift := origin[j] - at
			shifted := sum[j] + float64(rows*shift)
			b.sum[j] += shifted
			b.sum[b.c+j] += square[j] + float64(shift*(sum[j]+shifted))
		}
	}
	b.rows = n * b.width / b.c
}

// addSampleRows adds rows that begin at element first of the batch to the gradients of their samples.
func (b *batchNorm) addSampleRows(s *kernel.Scratch, first int, dy, x []float32) {
	for lo, hi := first, first+len(x); lo < hi; {
		i, end := b.pieceAt(lo, hi)
		plain, along, _ := b.sumsOf(i)
		kernel.NormGradSums(s, plain, along, dy[lo-first:end-first], x[lo-first:end-first], b.at)
		lo = end
	}
}

// joinGradients adds the gradients of n samples.
func (b *batchNorm) joinGradients(n int) {
	for i := range n {
		for j, v := range b.ofSamples[3*b.c*i:][:2*b.c] {
			b.gradients[j] += v
		}
	}
}
