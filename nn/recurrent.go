package nn

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// recurrentSpec is a recurrent layer, which a [Bidirectional] can run both ways.
type recurrentSpec interface {
	LayerSpec
	cell() cell
	plan(r recurrent) plan
}

// cell has the options of a recurrent layer.
type cell struct {
	gates, units   int
	activation     string // "" means tanh
	sequences      bool
	dropout, carry float64 // rates, of inputs and of h

	kernel, recurrent, bias         string // initializers
	kernelPenalty, recurrentPenalty Regularizer
	biasShape                       []int // nil: no bias
	forgets                         bool  // the bias is initialized by forgetBias
}

func (c cell) validate() error {
	return errors.Join(
		checkUnits("units", c.units),
		checkCellActivation(cmp.Or(c.activation, "tanh")),
		checkFraction("dropout", c.dropout),
		checkFraction("recurrent_dropout", c.carry),
		checkInitializer("kernel_initializer", c.kernel),
		checkInitializer("recurrent_initializer", c.recurrent),
		checkInitializer("bias_initializer", c.bias),
		c.kernelPenalty.validate("kernel_regularizer"),
		c.recurrentPenalty.validate("recurrent_regularizer"),
	)
}

// recurrent appends a recurrent layer. It reads sequences backwards if reverse, and outputs 0 at padded timesteps if zeroMasked.
func (b *builder) recurrent(l recurrentSpec, reverse, zeroMasked bool) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	c := l.cell()
	r := recurrent{
		t: b.shape[0], d: b.shape[1], u: c.units, gates: c.gates, sequences: c.sequences, reverse: reverse, zeroMasked: zeroMasked,
		slot: b.mask, inner: b.inner(), frozen: b.frozen, masks: 1,
	}
	function := cmp.Or(c.activation, "tanh")
	r.activation, r.fused = cellActivation(activations[function]), function == "tanh"
	if b.keras && c.carry > 0 {
		r.masks = r.gates
	}
	in, carry := b.draw(), b.draw()
	b.deterministic = b.deterministic && c.dropout == 0 && c.carry == 0
	if c.dropout > 0 {
		r.in = newDropout(c.dropout, r.masks*r.d, in)
	}
	if c.carry > 0 {
		r.carry = newDropout(c.carry, r.masks*r.u, carry)
	}
	var err error
	if r.kernel, err = b.tensor("kernel", c.kernel, r.d, r.gates*r.u); err != nil {
		return err
	}
	b.regularize(c.kernelPenalty)
	if r.recur, err = b.tensor("recurrent_kernel", c.recurrent, r.u, r.gates*r.u); err != nil {
		return err
	}
	b.regularize(c.recurrentPenalty)
	if c.forgets {
		c.bias = forgetBias
	}
	if c.biasShape != nil {
		if r.bias, err = b.tensor("bias", c.bias, c.biasShape...); err != nil {
			return err
		}
	}
	if _, err := volume([]int{r.t, r.gates, max(r.u, r.d)}); err != nil {
		return fmt.Errorf("the gate activations are too large: %w", err)
	}
	shape := []int{r.t, r.u}
	if !r.sequences {
		shape = shape[1:]
	}
	return b.push(operation{
		plan: l.plan(r), name: l.Kind(), shape: shape, keepsTime: r.sequences, reusable: true, ownGradient: true, packed: true,
		flops: int64(r.t) * 2 * int64(r.kernel.Len+r.recur.Len),
	})
}

// recurrent is what all recurrent layers have in common. In its vectors time is the first axis: the
// rows of step s of all samples lie together.
//
//	x [n, t·d]   xs [t, n, d]   h [1+t, n, u], h[0] = 0   y [n, t·u] or [n, u]
//
// Padded timesteps only copy the state. The operands of products, such as xs and the gates, have no rows for them: see at.
//
// Everything that does not depend on the previous timestep is computed as one matrix product over a block of timesteps. A block is
// small enough that its gates stay in the cache, and large enough for an efficient product.
//
//	forward    block by block:  z = x·W + b     then in each step  z += h·U, gates
//	backward   from the last:   in each step  gates, dh = dz·Uᵀ, dx = dz·Wᵀ
//	                            then dW += xᵀ·dz, dU += hᵀ·dz, db += Σ dz
//
// So a gradient of weights is a sum over blocks from the last to the first, and over
// steps and samples in their order in each.
//
// The samples are independent and are split among threads, so no timestep waits for another thread. After each block of the
// backward pass, the weight gradients are split among them.
type recurrent struct {
	t, d, u, gates int
	kernel, recur  Tensor // W [d, gates·u] and U [u, gates·u]
	bias           Tensor // Len 0: there is none
	sequences      bool   // y is h of every step, not of the last
	reverse        bool   // from the end of a sequence to its beginning
	zeroMasked     bool   // padded timesteps output 0, not the previous state
	slot           int    // of the mask, in Workspace.masks; -1: none
	inner, frozen  bool
	in, carry      dropout // of x and of h; width 0: none
	masks          int     // of each dropout: 1, or one for each gate; see recurrent_gate_dropout.go
	activation     cellActivation
	fused          bool // the activation is tanh, for which lstm and gru have kernels

	xs, h, y []float32
	dropped  []float32 // the rows of h for the products, after dropout; unused without dropout and mask
	mask     []float32 // [n, t], 0 for padding; nil if there is none
	dh       []float32 // [n, u], the gradient of h in the current step
	product  []float32 // [n, u], dz·Uᵀ, with dropout or a mask
	dxs      []float32 // [n, d], dx of the current step, with a mask or dropout per gate
	before   []int     // [t·n + 1], with a mask: the number of unmasked rows before row s·n + i
	wT, uT   []float32 // W and U transposed, during a backward
	span     int       // steps in a block
}

// blockRows bounds the rows of a block of several steps: their gates take 512 KiB with 128
// units.
const blockRows = 256

// bindTo takes the memory that all recurrent layers need.
func (r *recurrent) bindTo(mem *arena, maxBatch int) {
	r.xs = mem.take(maxBatch * r.t * max(r.d, r.in.width))
	r.h = mem.take(maxBatch * (r.t + 1) * r.u)
	steps := 1
	if r.sequences {
		steps = r.t
	}
	r.y = mem.take(maxBatch * steps * r.u)
	r.dh = mem.take(maxBatch * r.u)
	if r.in.width > 0 {
		r.in.mask = mem.take(maxBatch * r.in.width)
	}
	if r.carry.width > 0 {
		r.carry.mask = mem.take(maxBatch * r.carry.width)
	}
	if r.slot >= 0 {
		r.before = mem.ints(maxBatch*r.t + 1)
	}
	if r.slot >= 0 || r.masks > 1 {
		r.dxs = mem.take(maxBatch * r.d)
	}
	if r.carry.width > 0 || r.slot >= 0 {
		r.dropped = mem.take(maxBatch * r.t * r.masks * r.u)
		r.product = mem.take(maxBatch * r.u)
	}
	mem.share(r.kernel.Len + r.recur.Len)
}

// begin computes the dropout masks, and sets h[0].
func (r *recurrent) begin(w *Workspace) {
	if r.slot >= 0 {
		r.mask = w.masks[r.slot].values
		for k := range r.t * w.n {
			r.before[k+1] = r.before[k]
			if r.real(k/w.n, k%w.n) {
				r.before[k+1]++
			}
		}
	}
	for _, d := range []*dropout{&r.in, &r.carry} {
		if d.active = w.train && d.width > 0; d.active {
			d.fillMask(w)
		}
	}
	r.span = max(1, blockRows/w.n)
	clear(r.h[:w.n*r.u])
}

// time is the place in the sequence that step s reads.
func (r *recurrent) time(s int) int {
	if r.reverse {
		return r.t - 1 - s
	}
	return s
}

// real reports whether step s of sample i is not padding.
func (r *recurrent) real(s, i int) bool {
	return r.mask == nil || r.mask[i*r.t+r.time(s)] != 0
}

// run is consecutive samples that are either all padded in a step or all unpadded.
type run struct {
	lo, hi int
	real   bool
	row    int // the number of the part's unpadded samples before it
}

// next advances to the following run of a part in step s, and reports whether there is one. The zero run precedes the first.
func (r *recurrent) next(p part, s int, u *run) bool {
	if u.real {
		u.row += u.hi - u.lo
	}
	if u.lo = max(u.hi, p.lo); u.lo == p.hi {
		return false
	}
	u.hi, u.real = p.hi, r.real(s, u.lo)
	if r.mask != nil {
		for u.hi = u.lo + 1; u.hi < p.hi && r.real(s, u.hi) == u.real; u.hi++ {
		}
	}
	return true
}

// samples cuts the run out of x [n, width].
func (u run) samples(x []float32, width int) []float32 { return rows(x, u.lo, u.hi, width) }

// rows cuts an unpadded run out of x, which has a row for each unpadded sample of the part.
func (u run) rows(x []float32, width int) []float32 { return rows(x, u.row, u.row+u.hi-u.lo, width) }

// at returns the row of sample i in step s, in a matrix without padded rows.
func (r *recurrent) at(w *Workspace, s, i int) int {
	if r.mask == nil {
		return s*w.n + i
	}
	return r.before[s*w.n+i]
}

// unpadded cuts the part's samples of step s out of a matrix without padded rows.
func (r *recurrent) unpadded(p part, x []float32, s, width int) []float32 {
	return rows(x, r.at(p.w, s, p.lo), r.at(p.w, s, p.hi), width)
}

// block cuts the steps from lo to hi out of a matrix without padded rows.
func (r *recurrent) block(w *Workspace, x []float32, lo, hi, width int) []float32 {
	return rows(x, r.at(w, lo, 0), r.at(w, hi, 0), width)
}

// vector returns the row of sample i and step s in the layer's input or output, or nil if it is not stored.
func (r *recurrent) vector(w *Workspace, x []float32, s, i, width int) []float32 {
	steps, at := timeAxis{r.slot, r.t}.stored(w, i)
	if t := r.time(s); t >= steps.lo && t < steps.hi {
		return row(x, at+t-steps.lo, width)
	}
	return nil
}

// division returns how the samples are split among threads for the given number of timesteps. Each part reads all weights in every
// timestep, so it needs several samples. With too few, the products of each timestep are parallelized instead.
func (r *recurrent) division(w *Workspace, steps int) kernel.Division {
	const least = 4
	return kernel.Static(min(w.n/least, w.scratch.Threads(kernel.ProductCost(r.at(w, r.t, 0)/r.t, steps, r.kernel.Len+r.recur.Len))))
}

// rows cuts rows lo to hi out of x [rows, width].
func rows(x []float32, lo, hi, width int) []float32 { return x[lo*width : hi*width : hi*width] }

// step cuts the part's samples of step s out of x [steps, n, width].
func step(p part, x []float32, s, width int) []float32 { return p.rows(x[s*p.w.n*width:], width) }

// inputs computes y = x·W + bias for the steps from lo to hi, and their part of xs. x is the part's src.
func (r *recurrent) inputs(p part, bias, y []float32, lo, hi int) {
	if r.perGate(&r.in) {
		r.gateInputs(p, bias, y, lo, hi)
		return
	}
	w, width := p.w, r.gates*r.u
	for s := lo; s < hi; s++ {
		for i := p.lo; i < p.hi; i++ {
			if !r.real(s, i) {
				continue
			}
			dst := row(r.xs, r.at(w, s, i), r.d)
			copy(dst, r.vector(w, p.src, s, i, r.d))
			if r.in.active {
				multiply(dst, dst, row(r.in.mask, i, r.d))
			}
		}
	}
	some := 1
	if p.hi-p.lo == w.n { // the rows of all steps follow one another
		some = hi - lo
	}
	for s := lo; s < hi; s += some {
		first, end := r.at(w, s, p.lo), r.at(w, s+some-1, p.hi)
		kernel.Affine(p.s, end-first, width, r.d, r.xs[first*r.d:], r.kernel.of(w.params), bias, y[first*width:], false)
	}
}

// previous returns h of the step before s, after dropout, for the part's unpadded samples.
func (r *recurrent) previous(p part, s int) []float32 {
	if !r.copiesState() {
		return step(p, r.h, s, r.u)
	}
	if r.perGate(&r.carry) {
		return r.gateCopies(p, s, &r.carry, r.dropped, func(i int) []float32 { return row(r.h, s*p.w.n+i, r.u) })
	}
	h, dst := r.h[s*p.w.n*r.u:], r.unpadded(p, r.dropped, s, r.u)
	for u := (run{}); r.next(p, s, &u); {
		switch {
		case !u.real:
		case r.carry.active:
			multiply(u.rows(dst, r.u), u.samples(h, r.u), u.samples(r.carry.mask, r.u))
		default:
			copy(u.rows(dst, r.u), u.samples(h, r.u))
		}
	}
	return dst
}

// carryForward computes h·U, for the result h of previous and cols columns of U from the column from on. It writes or
// adds them to z, whose rows lie stride apart.
func (r *recurrent) carryForward(p part, h, z []float32, stride, from, cols int, add bool) {
	if r.perGate(&r.carry) {
		r.gateProducts(p, h, r.recur, gateColumns{z, stride, from, cols}, add)
		return
	}
	recur := r.recur.of(p.w.params)[from:]
	kernel.Gemm(p.s, false, false, len(h)/r.u, cols, r.u, h, r.u, recur, r.gates*r.u, z, stride, add)
}

// copiesState reports whether the products read dropped instead of h.
func (r *recurrent) copiesState() bool { return r.carry.active || r.mask != nil }

// emit copies h of step s to its place in the output.
func (r *recurrent) emit(p part, s int) {
	h := step(p, r.h, s+1, r.u)
	if !r.sequences {
		if s == r.t-1 {
			copy(p.rows(r.y, r.u), h)
		}
		return
	}
	for i := p.lo; i < p.hi; i++ {
		y := r.vector(p.w, r.y, s, i, r.u)
		if r.zeroMasked && !r.real(s, i) {
			clear(y)
			continue
		}
		copy(y, row(h, i-p.lo, r.u))
	}
}

// output returns what emit has written.
func (r *recurrent) output(w *Workspace) []float32 {
	if !r.sequences {
		return r.y[:w.n*r.u]
	}
	return r.y[:timeAxis{r.slot, r.t}.rows(w)*r.u]
}

// beginBack initializes dh to the gradient of the last h, excluding the output of its timestep, and transposes the weights, which
// every timestep reads.
func (r *recurrent) beginBack(w *Workspace, dy []float32) {
	dh, width := r.dh[:w.n*r.u], r.gates*r.u
	if r.sequences {
		clear(dh)
	} else {
		copy(dh, dy)
	}
	r.uT, r.wT = w.work[:r.recur.Len], w.work[r.recur.Len:][:r.kernel.Len]
	kernel.Transpose(r.uT, r.recur.of(w.params), width)
	if r.inner {
		kernel.Transpose(r.wT, r.kernel.of(w.params), width)
	}
}

// cells is what differs between recurrent layers in a backward pass.
type cells interface {
	// back computes the gradients of some samples in step s. The part has dx as dst and dy as src.
	back(p part, s int)
	// weights adds the steps from lo to hi to the gradients of all weights.
	weights(w *Workspace, lo, hi int)
}

// blocksBack passes the blocks from the last to the first.
func (r *recurrent) blocksBack(w *Workspace, c cells, dx, dy []float32) {
	type block struct {
		cells
		lo, hi int
	}
	for lo := (r.t - 1) / r.span * r.span; lo >= 0; lo -= r.span {
		hi := min(lo+r.span, r.t)
		divide(w, r.division(w, hi-lo), w.n, block{c, lo, hi}, dx, dy, func(b block, p part) {
			for s := b.hi - 1; s >= b.lo && !p.cancelled(); s-- {
				b.back(p, s)
			}
		})
		if w.aborted {
			return
		}
		if !r.frozen {
			c.weights(w, lo, hi)
		}
	}
	if !r.frozen {
		w.final(r.kernel)
	}
}

// stepBack adds the gradient of the output of step s to dh.
func (r *recurrent) stepBack(p part, s int) {
	if !r.sequences {
		return
	}
	for i := p.lo; i < p.hi; i++ {
		if dy := r.vector(p.w, p.src, s, i, r.u); dy != nil && (!r.zeroMasked || r.real(s, i)) {
			addTo(row(r.dh, i, r.u), dy)
		}
	}
}

// carryBack adds dz·Uᵀ to dh in step s, for cols columns of U from the column from on. dz holds these columns, in rows that lie stride
// apart.
func (r *recurrent) carryBack(p part, s int, dz []float32, stride, from, cols int) {
	if r.perGate(&r.carry) {
		dh := func(i int) []float32 { return row(r.dh, i, r.u) }
		r.gatesBack(p, s, &r.carry, gateColumns{dz, stride, from, cols}, r.uT, r.product, dh)
		return
	}
	n := len(dz) / stride
	if !r.carry.active && n == p.hi-p.lo {
		kernel.Gemm(p.s, false, false, n, r.u, cols, dz, stride, r.uT[from*r.u:], r.u, p.rows(r.dh, r.u), r.u, true)
		return
	}
	product := p.rows(r.product, r.u)
	for u := (run{}); from == 0 && !r.carry.active && r.next(p, s, &u); {
		if u.real {
			copy(u.rows(product, r.u), u.samples(r.dh, r.u))
		}
	}
	kernel.Gemm(p.s, false, false, n, r.u, cols, dz, stride, r.uT[from*r.u:], r.u, product, r.u, from > 0 || !r.carry.active)
	for u := (run{}); from+cols == r.gates*r.u && r.next(p, s, &u); {
		dh := u.samples(r.dh, r.u)
		switch {
		case !u.real:
		case r.carry.active:
			addTo(dh, multiply(u.rows(product, r.u), u.rows(product, r.u), u.samples(r.carry.mask, r.u)))
		default:
			copy(dh, u.rows(product, r.u))
		}
	}
}

// inputBack writes dx of step s from dz, the gradient at x·W + b, if any operation before
// this one needs it.
func (r *recurrent) inputBack(p part, dz []float32, s int) {
	if !r.inner {
		return
	}
	if r.perGate(&r.in) {
		r.gateInputsBack(p, dz, s)
		return
	}
	width := r.gates * r.u
	var product []float32
	stride := r.d
	if r.mask == nil {
		product, stride = p.dst[(p.lo*r.t+r.time(s))*r.d:], r.t*r.d
	} else {
		product = p.rows(r.dxs, r.d)
	}
	kernel.Gemm(p.s, false, false, len(dz)/width, r.d, width, dz, width, r.wT, r.d, product, stride, false)
	for i := p.lo; i < p.hi && (r.in.active || r.mask != nil); i++ {
		dx := r.vector(p.w, p.dst, s, i, r.d)
		if !r.real(s, i) {
			clear(dx)
			continue
		}
		if r.mask != nil {
			product = product[copy(dx, product):]
		}
		if r.in.active {
			multiply(dx, dx, row(r.in.mask, i, r.d))
		}
	}
}

// inputGrad returns memory for dx, or nil if no operation before this one needs it.
func (r *recurrent) inputGrad(w *Workspace) []float32 {
	if !r.inner {
		return nil
	}
	return w.otherGrad(timeAxis{r.slot, r.t}.rows(w) * r.d)
}

// sums adds the steps from lo to hi to the gradient of U, for cols columns from the column
// from on. dz holds these columns, in rows that lie stride apart.
func (r *recurrent) sums(w *Workspace, dz []float32, stride, from, cols, lo, hi int) {
	if r.perGate(&r.carry) {
		some := gateColumns{r.block(w, dz, lo, hi, stride), stride, from, cols}
		r.gateSums(w, r.block(w, r.dropped, lo, hi, r.carry.width), r.recur, some, hi < r.t)
		return
	}
	h := r.h
	if r.copiesState() {
		h = r.dropped
	}
	h = r.block(w, h, lo, hi, r.u)
	kernel.Gemm(&w.scratch, true, false, r.u, cols, len(h)/r.u, h, r.u, r.block(w, dz, lo, hi, stride), stride,
		r.recur.of(w.grads)[from:], r.gates*r.u, hi < r.t)
}

// inputSums adds the steps from lo to hi to the gradients of W and of the bias on x·W.
func (r *recurrent) inputSums(w *Workspace, dz []float32, lo, hi int) {
	width := r.gates * r.u
	dz = r.block(w, dz, lo, hi, width)
	if r.perGate(&r.in) {
		r.gateSums(w, r.block(w, r.xs, lo, hi, r.in.width), r.kernel, r.allGates(dz), hi < r.t)
	} else {
		kernel.GemmTN(&w.scratch, r.d, width, len(dz)/width, r.block(w, r.xs, lo, hi, r.d), dz, r.kernel.of(w.grads), hi < r.t)
	}
	if r.bias.Len > 0 {
		w.scratch.SumRows(r.bias.of(w.grads)[:width], dz, hi < r.t)
	}
}

// multiply is dst_i = x_i·f_i.
func multiply(dst, x, f []float32) []float32 {
	dst = dst[:len(x)]
	kernel.Multiply(dst, x, f[:len(x)])
	return dst
}
