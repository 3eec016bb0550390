package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// batchNorm: see [BatchNormalization]. With m rows of c values in the batch,
//
//	mean_j = Σ x_ij / m    variance_j = Σ (x_ij - mean_j)² / m
//	x̂_ij = (x_ij - mean_j)·s_j,  s_j = 1/sqrt(variance_j + epsilon)
//	y_ij = f(gamma_j·x̂_ij + beta_j)
//
// where f is the following activation, if that is element-wise. Sums are accumulated in float64, row by row, over differences from
// the first row. One pass thus gives mean and variance, without the cancellation of a plain sum of squares when the mean is large.
//
// Passes over a large batch are memory-bound. So the operation is fused with the adjacent convolutions, which call it on each
// chunk of the batch while that is in the cache (see [fusedNorms]):
//
//	conv ─► x ─► observe: sums       forward           read: y, which is never stored whole ─► conv
//	conv ◄─ dx ◄─ inputGrad          backward           back: f', sums ◄─ dy ◄─ conv
//
// If the batch is split among threads, only the leading part accumulates sums during that pass. The remaining rows are then split
// by columns. Large samples have sums of their own instead: see batchnorm_samples.go.
//
// A synchronized operation takes its sums over the global batch: see batchnorm_synchronized.go.
type batchNorm struct {
	norm
	mean, variance Tensor
	synchronized   bool // and not frozen
	bySample       bool // each sample has sums of its own; not if frozen

	end    activation    // f; zero if there is none
	clamps bool          // f is a clamp
	limits kernel.Limits // its bounds, or those of the identity

	fed  bool // the previous operation calls observe and inputGrad
	read bool // the next operation calls apply and back, and y is not stored

	own       bool      // the last forward used the batch's own statistics
	rows      int       // rows of the batch accumulated in sum so far
	returned  int       // rows accumulated in gradients so far
	at, inv   []float64 // [c] mean and s of the last forward
	sum       []float64 // [2, c]: mean and variance of the batch
	global    []float64 // [1 + 2·c] if synchronized: m, Σ x and Σ x² over the global batch
	gradients []float64 // [2, c]: Σ dy and Σ dy·(x - mean); then Σ dy·x̂
	factors   []float64 // [3, c] arguments of the kernels
	ofSamples []float64 // [maxBatch, 3, c] if bySample: see sumsOf
	block     []float32 // what the gradient of f is computed from, some rows at a time
}

// blockFloats bounds the elements that several kernels process in turn, so that they stay in the L1 cache.
const blockFloats = 1 << 12

// endWith fuses an activation into the operation, unless it has one. It rejects sigmoid, because a loss may need the logits.
func (b *batchNorm) endWith(function string, a activation) bool {
	if a.apply == nil || b.end.apply != nil || function == "sigmoid" {
		return false
	}
	b.end = a
	switch function {
	case "relu":
		b.limits, b.clamps = kernel.ReLULimit, true
	case "relu6":
		b.limits, b.clamps = kernel.ReLU6Limit, true
	}
	return true
}

func (b batchNorm) bind(mem *arena, maxBatch int) op {
	if !b.read {
		mem.output(maxBatch * b.width)
	}
	b.at, b.inv = mem.wider(b.c), mem.wider(b.c)
	b.sum, b.gradients, b.factors = mem.wider(2*b.c), mem.wider(2*b.c), mem.wider(3*b.c)
	if b.synchronized {
		b.global = mem.wider(1 + 2*b.c)
	}
	if b.bySample {
		b.ofSamples = mem.wider(3 * maxBatch * b.c)
	}
	if b.end.gradient != nil && !mem.pooled {
		b.block = mem.take(b.blockRows() * b.c)
	}
	return &b
}

func (b *batchNorm) blockRows() int { return max(minBlockRows, blockFloats/b.c) }

// minBlockRows is the minimum number of rows in a block, which amortizes the per-column setup.
const minBlockRows = 16

// blocks calls do for successive blocks of rows of a matrix.
func (b *batchNorm) blocks(n int, do func(lo, hi int)) {
	some := b.blockRows() * b.c
	for lo := 0; lo < n; lo += some {
		do(lo, min(lo+some, n))
	}
}

func (b *batchNorm) forward(w *Workspace, x []float32) []float32 {
	b.x = x
	if !b.fed {
		b.begin(w)
	}
	switch {
	case b.own:
		b.completeSums(w)
		b.finishStats()
		if b.synchronized && !b.synchronizeStats(w) {
			return nil
		}
		b.useStats(w)
	case b.fed && w.predicts:
		return x // observe has overwritten it
	case b.fed && !b.read:
		return b.y
	}
	if b.read {
		return x
	}
	b.y = w.output(len(x))
	pass(w, len(x)/b.c, b, b.y, x, func(b *batchNorm, p part) { b.apply(p.rows(p.dst, b.c), p.rows(p.src, b.c)) })
	return b.y
}

// begin is called before the first chunk of a batch.
func (b *batchNorm) begin(w *Workspace) {
	if b == nil {
		return
	}
	b.own, b.rows, b.returned = w.train && !b.frozen, 0, 0
	clear(b.gradients)
	if b.own {
		clear(b.sum)
		return
	}
	if b.fed && !b.read && !w.predicts { // observe writes the output
		b.y = w.output(w.n * b.width)
	}
	for j, v := range b.mean.of(w.params) {
		b.at[j] = float64(v)
	}
	for j, v := range b.variance.of(w.params) {
		b.inv[j] = b.inverse(float64(v))
	}
	b.setFactors(w)
}

// observe processes elements lo to hi of the input, which are whole rows. The chunks of a part arrive in order.
func (b *batchNorm) observe(p part, x []float32, lo, hi int) {
	switch {
	case b == nil:
	case b.own && b.bySample:
		b.accumulateSamples(p.s, x, lo, hi)
	case b.own:
		if p.leads() {
			b.accumulate(p.s, x[:hi])
		}
	case p.w.predicts:
		b.apply(x[lo:hi], x[lo:hi])
	case !b.read:
		b.apply(b.y[lo:hi], x[lo:hi])
	}
}

// completeSums adds what observe has not added to the statistics.
func (b *batchNorm) completeSums(w *Workspace) {
	if !b.bySample {
		b.accumulate(&w.scratch, b.x)
		return
	}
	if !b.fed {
		pass(w, w.n, b, nil, b.x, func(b *batchNorm, p part) {
			b.accumulateSamples(p.s, p.src, p.lo*b.width, p.hi*b.width)
		})
	}
	b.joinStats(w.n)
}

// accumulate extends the statistics to cover the first rows of the batch.
func (b *batchNorm) accumulate(s *kernel.Scratch, x []float32) {
	if b.rows == 0 {
		for j, v := range x[:b.c] {
			b.at[j] = float64(v)
		}
	}
	kernel.NormSums(s, b.sum[:b.c], b.sum[b.c:], x[b.rows*b.c:], b.at)
	b.rows = len(x) / b.c
}

// finishStats computes mean and variance, after the last row.
func (b *batchNorm) finishStats() {
	mean, variance, rows := b.sum[:b.c], b.sum[b.c:], float64(b.rows)
	for j := range mean {
		d := mean[j] / rows
		mean[j] = b.at[j] + d
		variance[j] = max(0, variance[j]/rows-float64(d*d))
	}
}

// useStats prepares apply for the mean and the variance of the batch.
func (b *batchNorm) useStats(w *Workspace) {
	for j := range b.at {
		b.at[j], b.inv[j] = b.sum[j], b.inverse(b.sum[b.c+j])
	}
	b.setFactors(w)
}

// setFactors sets the factors and shifts of apply.
func (b *batchNorm) setFactors(w *Workspace) {
	gamma, beta := b.scale(w.params)
	factors, shifts := b.factors[:b.c], b.factors[b.c:2*b.c]
	for j, s := range b.inv {
		factors[j], shifts[j] = float64(s*float64(factor(gamma, j))), 0
	}
	for j, v := range beta {
		shifts[j] = float64(v)
	}
}

// apply computes rows of y from those of x. y may be x.
func (b *batchNorm) apply(y, x []float32) {
	if b.end.apply == nil || b.clamps {
		b.normalize(y, x)
		return
	}
	b.blocks(len(x), func(lo, hi int) {
		b.normalize(y[lo:hi], x[lo:hi])
		b.end.apply(y[lo:hi], y[lo:hi])
	})
}

// applyTo is like apply, but also stores in v what the activation's gradient is computed from. If that is
// its output, v must be y.
func (b *batchNorm) applyTo(y, v, x []float32) {
	if !b.end.ofInput {
		b.apply(y, x)
		return
	}
	b.blocks(len(x), func(lo, hi int) {
		b.normalize(v[lo:hi], x[lo:hi])
		b.end.apply(y[lo:hi], v[lo:hi])
	})
}

func (b *batchNorm) normalize(y, x []float32) {
	kernel.NormLimit(y, x, b.at, b.factors[:b.c], b.factors[b.c:2*b.c], b.limits)
}

// back propagates rows of the gradient at y through the activation. They begin at element first of the batch.
// It also adds them to the sums of their samples or, in a leading part, to the gradients of gamma and beta.
// x holds the same rows of the input, and v what applyTo stored for them, or nil if it wasn't called.
// The chunks of a part arrive in order.
func (b *batchNorm) back(p part, first int, dy, v, x []float32) {
	if b == nil || b.frozen && b.end.gradient == nil {
		return
	}
	b.blocks(len(x), func(lo, hi int) {
		d, x := dy[lo:hi], x[lo:hi]
		switch {
		case b.end.gradient == nil:
		case v != nil:
			b.end.gradient(d, d, v[lo:hi])
		default:
			block := p.buffer(blockBuffer, b.block, len(x))
			b.normalize(block, x)
			if !b.end.ofInput && !b.clamps {
				b.end.apply(block, block)
			}
			b.end.gradient(d, d, block)
		}
		if b.bySample {
			b.addSampleRows(p.s, first+lo, d, x)
		} else if !b.frozen && p.leads() {
			b.addRows(p.s, d, x)
		}
	})
}

// addGradients extends the gradients of gamma and beta to cover the first rows of the batch, skipping those that back has added.
func (b *batchNorm) addGradients(s *kernel.Scratch, dy, x []float32) {
	if b != nil && !b.frozen && !b.bySample && b.returned*b.c < len(x) {
		b.addRows(s, dy[b.returned*b.c:], x[b.returned*b.c:])
	}
}

// addRows adds the next rows to the gradients of gamma and beta.
func (b *batchNorm) addRows(s *kernel.Scratch, dy, x []float32) {
	kernel.NormGradSums(s, b.gradients[:b.c], b.gradients[b.c:], dy, x, b.at)
	b.returned += len(x) / b.c
}

// backward, with the batch's own statistics, over its m rows:
//
//	dgamma_j = Σ dy_ij·x̂_ij    dbeta_j = Σ dy_ij
//	dx_ij = gamma_j·s_j·(dy_ij - dbeta_j/m - x̂_ij·dgamma_j/m)
//
// and dx_ij = gamma_j·s_j·dy_ij with moving statistics. Here dy is the gradient before the activation.
func (b *batchNorm) backward(w *Workspace, dy []float32) []float32 {
	if !b.read {
		d := w.scratch.Dynamic(kernel.PassCost(len(dy)))
		if w.splitsInHalves(kernel.PassCost(b.width), 2*b.width) {
			d = d.Coarse()
		}
		divide(w, d, len(dy)/b.item(), b, dy, b.x, func(b *batchNorm, p part) {
			var v []float32
			if !b.end.ofInput {
				v = p.rows(b.y, b.item())
			}
			b.back(p, p.lo*b.item(), p.rows(p.dst, b.item()), v, p.rows(p.src, b.item()))
		})
		b.addGradients(&w.scratch, dy, b.x)
	}
	if b.bySample {
		b.joinGradients(w.n)
	}
	if !b.frozen {
		b.learn(w)
	}
	if !b.inner {
		return nil
	}
	rows := float64(len(dy) / b.c)
	if b.synchronized && b.own {
		rows = b.global[0]
		if !w.exchange(b.gradients) {
			return nil
		}
	}
	b.gradientFactors(w, rows)
	if !b.fed {
		pass(w, len(dy)/b.c, b, dy, b.x, func(b *batchNorm, p part) { b.inputGrad(p.rows(p.dst, b.c), p.rows(p.src, b.c)) })
	}
	return dy
}

// item returns the elements of the smallest part that a thread may propagate.
func (b *batchNorm) item() int {
	if b.bySample {
		return b.width
	}
	return b.c
}

// learn writes the gradients of the parameters.
func (b *batchNorm) learn(w *Workspace) {
	b.writeStatistics(w)
	plain, along := b.gradients[:b.c], b.gradients[b.c:]
	for j := range along {
		along[j] = float64(along[j] * b.inv[j])
	}
	dgamma, dbeta := b.scale(w.grads)
	narrow(dgamma, along)
	narrow(dbeta, plain)
	b.final(w, b.mean)
}

// inputGrad converts rows of dy to rows of dx in place. x holds the same rows of the input.
func (b *batchNorm) inputGrad(dy, x []float32) {
	if b == nil {
		return
	}
	p, q, r := b.factors[:b.c], b.factors[b.c:2*b.c], b.factors[2*b.c:]
	if b.frozen {
		kernel.NormApply(dy, dy, q, p, r) // q and r are zeros
		return
	}
	kernel.NormGrad(dy, dy, x, b.at, p, q, r)
}

// gradientFactors computes p, q and r of dx_ij = p_j·dy_ij + q_j·(x_ij - mean_j) + r_j.
func (b *batchNorm) gradientFactors(w *Workspace, rows float64) {
	gamma, _ := b.scale(w.params)
	p, q, r := b.factors[:b.c], b.factors[b.c:2*b.c], b.factors[2*b.c:]
	for j := range p {
		p[j], q[j], r[j] = float64(b.inv[j]*float64(factor(gamma, j))), 0, 0
		if b.own {
			q[j] = -float64(float64(p[j]*b.inv[j])*b.gradients[b.c+j]) / rows
			r[j] = -float64(p[j]*b.gradients[j]) / rows
		}
	}
}

// writeStatistics writes the batch statistics, times the number of samples, to their part of the gradient vector. It writes zeros
// if the forward pass used the moving statistics.
func (b *batchNorm) writeStatistics(w *Workspace) {
	mean, variance := b.mean.of(w.grads), b.variance.of(w.grads)
	if !b.own {
		clear(mean)
		clear(variance)
		return
	}
	n := float64(w.n)
	for j := range mean {
		mean[j], variance[j] = float32(b.sum[j]*n), float32(b.sum[b.c+j]*n)
	}
}
