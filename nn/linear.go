package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// Int8 is the value of [Spec.Precision] for 8-bit products. In training, the three matrix products of each dense layer, projection and
// tied output projection then quantize both factors to blocks of 8-bit integers, if the kernel has at least 64 rows and columns. The
// weights, the adapters, all other operations and all of inference stay float32. Results are bit-identical on every CPU.
const Int8 = "int8"

// linear is y = x·W + b: the products that dense layers, projections and the ends of language models have in common.
//
//	x [rows, in]   W [in, units], or its transpose   y [rows, units], a part of rows that are stride apart
type linear struct {
	in, units    int
	kernel, bias Tensor // bias has Len 0 if there is none
	transposed   bool
	int8         bool
	follows      bool // it has the same input as the preceding product
	mask         int  // index of the rows' mask in Workspace.masks, or -1
	tail         tailMark
}

func (b *builder) linear(weights, bias Tensor, in int, transposed bool) linear {
	weights.mayStayNarrow()
	units := weights.Len / in
	l := linear{in: in, units: units, kernel: weights, bias: bias, transposed: transposed, int8: b.int8 && min(in, units) >= kernel.Int8Block}
	l.mask, l.tail = b.mask, b.markTail(b.mask, l.int8 && !b.frozen) // the gradient of the kernel quantizes blocks of rows
	if l.int8 && weights.held != nil {
		b.m.quantizable = append(b.m.quantizable, l)
	}
	return l
}

// QuantizedWeights are held tensors in the form that [Int8] products read. Workspaces may share them.
type QuantizedWeights map[heldFactor]kernel.Quantized

// heldFactor is a held tensor, or its transpose.
type heldFactor struct {
	held       *heldTensor
	transposed bool
}

// QuantizedBytes returns the most memory that [Model.Quantize] can use.
func (m *Model) QuantizedBytes() (bytes int) {
	for _, l := range m.quantizable {
		bytes += l.quantizedBytes()
	}
	return bytes
}

func (l *linear) quantizedBytes() int {
	return kernel.QuantizedBytes(l.in, l.units) + kernel.QuantizedBytes(l.units, l.in)
}

// Quantize prepares as many held tensors for [Workspace.Quantized] as fit into maxBytes, each for the forward and the backward pass.
func (m *Model) Quantize(maxBytes int) QuantizedWeights {
	return m.QuantizeEach(maxBytes, func(n int, do func(int)) {
		for i := range n {
			do(i)
		}
	})
}

// QuantizeEach is like [Model.Quantize]. each must call do for 0 to n-1, and may do so concurrently.
func (m *Model) QuantizeEach(maxBytes int, each func(n int, do func(i int))) QuantizedWeights {
	var chosen []linear
	for _, l := range m.quantizable {
		if bytes := l.quantizedBytes(); bytes <= maxBytes {
			maxBytes -= bytes
			chosen = append(chosen, l)
		}
	}
	forward, backward := make([]kernel.Quantized, len(chosen)), make([]kernel.Quantized, len(chosen))
	each(len(chosen), func(i int) {
		var s kernel.Scratch
		l := chosen[i]
		forward[i] = s.Quantize(l.factor(nil, false), l.in, l.units)
		backward[i] = s.Quantize(l.factor(nil, true), l.units, l.in)
	})
	all := QuantizedWeights{}
	for i, l := range chosen {
		all[heldFactor{l.kernel.held, l.transposed}] = forward[i]
		all[heldFactor{l.kernel.held, !l.transposed}] = backward[i]
	}
	return all
}

// factor returns W, or its transpose.
func (l *linear) factor(params []float32, transpose bool) kernel.Factor {
	if l.transposed {
		return kernel.Factor{Values: l.kernel.values(params), Stride: l.in, Transposed: !transpose}
	}
	return kernel.Factor{Values: l.kernel.values(params), Stride: l.units, Transposed: transpose}
}

func factorOf(x []float32, stride int, transposed bool) kernel.Factor {
	return kernel.Factor{Values: kernel.Values{Float32: x}, Stride: stride, Transposed: transposed}
}

// output computes y, optionally with relu.
func (l *linear) output(w *Workspace, rows int, x, y []float32, stride int, relu bool) {
	for r := range l.readRows(w, rows, y, l.units, stride) {
		w.scratch.Multiply(&kernel.Product{
			M: r.len(), N: l.units, K: l.in, A: factorOf(x[r.lo*l.in:], l.in, false), B: l.factor(w.params, false), C: y[r.lo*stride:], Stride: stride,
			Bias: l.bias.orNil(w.params), ReLU: relu, Int8: l.int8 && w.train, SameA: l.follows, Quantized: w.Quantized[heldFactor{l.kernel.held, l.transposed}],
		})
	}
}

// inputGradient computes dx = dy·Wᵀ, or adds that.
func (l *linear) inputGradient(w *Workspace, rows int, dy []float32, stride int, dx []float32, add bool) {
	for r := range l.readRows(w, rows, dx, l.in, l.in) {
		w.scratch.Multiply(&kernel.Product{
			M: r.len(), N: l.in, K: l.units, A: factorOf(dy[r.lo*stride:], stride, false), B: l.factor(w.params, true), C: dx[r.lo*l.in:], Stride: l.in,
			Accumulate: add, Int8: l.int8 && w.train, Quantized: w.Quantized[heldFactor{l.kernel.held, !l.transposed}],
		})
	}
}

// weightGradient computes dW = xᵀ·dy, or adds that. With int8, its blocks are made of the rows as they are stored: see packing.go.
func (l *linear) weightGradient(w *Workspace, rows int, x, dy []float32, stride int, add bool) {
	p := kernel.Product{
		M: l.in, N: l.units, K: rows, A: factorOf(x, l.in, true), B: factorOf(dy, stride, false), C: l.kernel.of(w.grads), Stride: l.units,
		Accumulate: add, Int8: l.int8 && w.train,
	}
	if l.transposed {
		p.M = l.units
		p.N = l.in
		p.A = factorOf(dy, stride, true)
		p.B = factorOf(x, l.in, false)
		p.Stride = l.in
	}
	w.scratch.Multiply(&p)
}
