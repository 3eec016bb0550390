package nn

import (
	"math/bits"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// The backward pass of a convolution has three steps:
//
//	prepare      dy ─► d      x ─► read
//	propagate    d ─► dx
//	learn        dW += readᵀ·d
//
// The first two are independent for each sample. The third extends a chain over the pixels, so threads can split it
// only by weights, and each must then read the samples of all others. So a batch of large samples is cut into groups.
// Each group has chains of its own, and one thread runs all steps for it. The groups are then added in order:
//
//	samples     0 1 │ 2 3 │ 4 5 │ 6 7
//	dW       =  dW₀ + dW₁ + dW₂ + dW₃
//
// The groups depend only on the layer and the size of the batch. If they do not suit the number of threads, these split
// the first two steps by samples, and the third by weights, with the same result.

// These constants decide the bits of a gradient, so they change only with the numerics version.
const (
	mostSampleGroups = 32

	// The least terms of a chain in a group, so that adding the groups costs little beside computing them.
	leastGroupPixels          = 256
	leastGroupTiles           = 128 // of Winograd's form, whose groups also need a transform
	leastDepthwiseGroupPixels = 32  // its products are bound by memory, like the additions

	leastGroupFloatsPerWeight = 2 // otherwise reading another thread's samples costs less than reading its sums
)

// sampleGroups has the gradients of the groups of a convolution.
type sampleGroups struct {
	least int // samples of a group; 0 if the batch is always one group

	// During a backward pass.
	n, count        int       // samples and groups
	kernels, biases []float32 // one row for each group; for a single group, these are the gradient itself
}

// groupSamples returns the groups of a convolution. One of its samples has some floats of input and output, and adds
// some terms to each chain.
func (b *builder) groupSamples(weights Tensor, floats, terms, leastTerms int) sampleGroups {
	if weights.Use == Frozen || numerics.ChainedConvolution.In(b.numerics) {
		return sampleGroups{}
	}
	forTerms := (leastTerms + terms - 1) / terms
	forWeights := (leastGroupFloatsPerWeight*weights.Len + floats - 1) / floats
	return sampleGroups{least: max(forTerms, forWeights)}
}

// countOf returns the number of groups of n samples. It is a power of two, which suits most numbers of threads.
func (g *sampleGroups) countOf(n int) int {
	if g.least == 0 || n < g.least {
		return 1
	}
	return min(1<<(bits.Len(uint(n/g.least))-1), mostSampleGroups)
}

// room returns the floats that begin needs.
func (g *sampleGroups) room(mem *arena, maxBatch int, weights, bias Tensor) int {
	count := g.countOf(maxBatch)
	if count == 1 || mem.pooled { // inference has no backward pass
		return 0
	}
	return lines(count*weights.Len) + count*bias.Len
}

// begin prepares the backward pass of a layer that is not frozen.
func (g *sampleGroups) begin(w *Workspace, room []float32, weights, bias Tensor) {
	g.n, g.count = w.n, g.countOf(w.n)
	if g.count == 1 {
		g.kernels, g.biases = weights.of(w.grads), bias.orNil(w.grads)
		return
	}
	g.kernels = room[:g.count*weights.Len]
	g.biases = room[lines(len(g.kernels)):][:g.count*bias.Len]
}

// division returns how threads share whole groups, given the cost of a sample. It reports false if too many of them
// would have to wait.
func (g *sampleGroups) division(w *Workspace, each kernel.Cost) (_ kernel.Division, suits bool) {
	if g.count < 2 {
		return kernel.Division{}, false
	}
	d := w.scratch.Dynamic(kernel.Cost(w.n) * each)
	turns := (g.count + d.Threads() - 1) / d.Threads()
	return d, 4*g.count >= 3*turns*d.Threads()
}

// first returns the first sample of a group.
func (g *sampleGroups) first(group int) int { return group * g.n / g.count }

// A groupPiece is some consecutive samples of one group.
type groupPiece struct {
	hi           int // the end of the samples
	kernel, bias []float32
	continues    bool // the group has earlier samples
	ends         bool // the group has no later samples
}

// pieceAt returns the longest piece that begins with sample lo, and has none from hi on.
func (g *sampleGroups) pieceAt(lo, hi int) groupPiece {
	group := ((lo+1)*g.count - 1) / g.n
	end := g.first(group + 1)
	return groupPiece{
		hi:        min(hi, end),
		kernel:    row(g.kernels, group, len(g.kernels)/g.count),
		bias:      row(g.biases, group, len(g.biases)/g.count),
		continues: lo > g.first(group),
		ends:      hi >= end,
	}
}

// learnBias adds the rows of d, the gradient of the piece's output, to that of the bias, if there is one.
func (p groupPiece) learnBias(s *kernel.Scratch, d []float32) {
	if len(p.bias) > 0 {
		s.SumRows(p.bias, d, p.continues)
	}
}

// finish completes the gradient of the layer's tensors.
func (g *sampleGroups) finish(w *Workspace, weights, bias Tensor) {
	if g.count > 1 {
		w.scratch.SumRows(weights.of(w.grads), g.kernels, false)
	}
	if g.count > 1 && bias.Len > 0 {
		w.scratch.SumRows(bias.of(w.grads), g.biases, false)
	}
	w.final(weights)
}
