package nn

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// merger is the plan by which a stage merges the outputs of several others.
type merger interface {
	bind(mem *arena, maxBatch int) mergeOp
}

// mergeOp is a merger with its buffers. It reads the outputs of its sources, and passes them their gradients in reverse order.
type mergeOp interface {
	forward(w *Workspace, sources []*stageOp) (y []float32)
	backward(w *Workspace, dy []float32, sources []*stageOp)
}

// concatenation concatenates the rows of its sources.
//
//	x_b [n, rows·width_b]   y [n, rows·Σ width_b]
type concatenation struct {
	rows   int
	widths []int // of a row, for each source
	total  int

	part []float32
}

// concatenate returns the merger that concatenates outputs along the last axis, and the shape of the result.
func concatenate(shapes [][]int) (merger, []int, error) {
	shape := slices.Clone(shapes[0])
	last := len(shape) - 1
	c := concatenation{rows: 1}
	for _, s := range shapes {
		if len(s) != len(shape) || !slices.Equal(s[:last], shape[:last]) {
			return nil, nil, mismatch(shapes[0], s, "shapes that differ only in the last axis")
		}
		c.widths = append(c.widths, s[last])
		c.total += s[last]
	}
	for _, d := range shape[:last] {
		c.rows *= d
	}
	shape[last] = c.total
	return c, shape, nil
}

func isConcatenation(m merger) bool {
	_, ok := m.(concatenation)
	return ok
}

func mismatch(a, b []int, want string) error {
	return fmt.Errorf("cannot merge inputs of shapes %s and %s: expected %s", shapeString(a), shapeString(b), want)
}

func (c concatenation) bind(mem *arena, maxBatch int) mergeOp {
	mem.output(maxBatch * c.rows * c.total)
	c.part = mem.take(mem.fill.of(maxBatch * c.rows * slices.Max(c.widths)))
	return &c
}

func (c *concatenation) forward(w *Workspace, sources []*stageOp) []float32 {
	rows := len(sources[0].y) / c.widths[0]
	y, left := w.output(rows*c.total), 0
	for i, s := range sources {
		pass(w, rows, slot{left, c.total, c.widths[i]}, y, s.y, func(at slot, p part) {
			place(p.rows(p.dst, at.total), p.rows(p.src, at.width), at.left, at.total, at.width)
		})
		left += c.widths[i]
	}
	return y
}

func (c *concatenation) backward(w *Workspace, dy []float32, sources []*stageOp) {
	rows, left := len(dy)/c.total, c.total
	for i := len(sources) - 1; i >= 0; i-- {
		left -= c.widths[i]
		if !sources[i].learns() {
			continue
		}
		source, dx := sources[i], c.part[:rows*c.widths[i]]
		if !source.given {
			dx = source.grad[:len(dx)]
		}
		pass(w, rows, slot{left, c.total, c.widths[i]}, dx, dy, func(at slot, p part) {
			pick(p.rows(p.dst, at.width), p.rows(p.src, at.total), at.left, at.total, at.width)
		})
		if source.given {
			source.receive(w, dx)
		}
		source.given = true
	}
}

// slot is the columns of one source in the rows of a concatenation.
type slot struct{ left, total, width int }

// place copies rows of a width into rows of a total width, from column left on.
func place(dst, src []float32, left, total, width int) {
	for ; len(src) > 0; src, dst = src[width:], dst[total:] {
		copy(dst[left:], src[:width])
	}
}

// pick is the inverse of place.
func pick(dst, src []float32, left, total, width int) {
	for ; len(dst) > 0; dst, src = dst[width:], src[total:] {
		copy(dst[:width], src[left:])
	}
}

// operand is a source of an element-wise merge. Each of its outer·inner values is broadcast to middle values of the result, which
// has outer·middle·inner:
//
//	[1, 1, C] of [H, W, C]: outer 1, middle H·W, inner C      [H, W, 1]: outer H·W, middle C, inner 1
type operand struct{ outer, middle, inner int }

func (o operand) len() int { return o.outer * o.inner }

// operands returns how outputs are broadcast to their common shape. Missing axes are prepended, as in Keras.
func operands(shapes [][]int) (ops []operand, shape []int, err error) {
	for _, s := range shapes {
		if len(s) > len(shape) {
			shape = append(slices.Clone(s[:len(s)-len(shape)]), shape...)
		}
		for i, d := range s {
			if at := &shape[len(shape)-len(s)+i]; *at == 1 {
				*at = d
			}
		}
	}
	for _, s := range shapes {
		o := operand{1, 1, 1}
		for i, d := range shape {
			own := 1
			if j := i - (len(shape) - len(s)); j >= 0 {
				own = s[j]
			}
			switch {
			case own == d && o.middle == 1:
				o.outer *= d
			case own == d:
				o.inner *= d
			case own == 1 && (o.inner == 1 || d == 1):
				o.middle *= d
			default:
				return nil, nil, mismatch(shapes[0], s, "equal shapes")
			}
		}
		ops = append(ops, o)
	}
	return ops, shape, nil
}

// spread is dst = x for each of n samples, with x broadcast to the common shape.
func (o operand) spread(w *Workspace, n int, dst, x []float32) {
	if o.middle == 1 {
		w.copy(dst, x)
		return
	}
	o.each(w, n, dst, x, func(block, values []float32) {
		for ; len(block) > 0; block = block[len(values):] {
			copy(block, values)
		}
	})
}

// each calls f with each block of the common shape and the values that are repeated in it.
func (o operand) each(w *Workspace, n int, y, x []float32, f func(block, values []float32)) {
	type blocks struct {
		operand
		f func(block, values []float32)
	}
	pass(w, n*o.outer, blocks{o, f}, y, x, func(o blocks, p part) {
		for i := p.lo; i < p.hi; i++ {
			o.f(row(p.dst, i, o.middle*o.inner), row(p.src, i, o.inner))
		}
	})
}

// add is y += x, with x broadcast to the common shape.
func (o operand) add(w *Workspace, y, x []float32) {
	switch {
	case o.middle == 1:
		w.addTo(y, x)
	case o.inner == 1:
		o.each(w, w.n, y, x, func(block, values []float32) {
			for i := range block {
				block[i] += values[0]
			}
		})
	default:
		o.each(w, w.n, y, x, kernel.AddBias)
	}
}

// multiply is y *= x, with x broadcast to the common shape.
func (o operand) multiply(w *Workspace, y, x []float32) {
	switch {
	case o.middle == 1:
		w.apply2(kernel.MulRows, y, y, x)
	case o.inner == 1:
		o.each(w, w.n, y, x, func(block, values []float32) { kernel.Scale(block, block, values[0]) })
	default:
		o.each(w, w.n, y, x, func(block, values []float32) { kernel.MulRows(block, block, values) })
	}
}

// gather reduces a gradient of the common shape to that of the operand, by summing over the broadcast axes. buf is storage for the
// result.
func (o operand) gather(w *Workspace, n int, dy, buf []float32) []float32 {
	if o.middle == 1 {
		return dy
	}
	dx := buf[:n*o.len()]
	o.each(w, n, dy, dx, func(block, values []float32) {
		if len(values) == 1 {
			values[0] = kernel.Sum(block)
		} else {
			kernel.SumRows(values, block, false)
		}
	})
	return dx
}

// elementwise is a merger that computes each value from one value of each source.
type elementwise struct {
	operands []operand
	width    int // of a sample
	how      combine
	padded   []timeAxis // of the operands; nil if it makes no difference

	overwritten int // the source whose output becomes the result, or -1: see sum_in_place.go

	y []float32

	// Scratch buffers of the same size, valid during a call.
	d, part []float32
	filled  []float32 // an operand whose padding is replaced
}

// combine is the operation of an element-wise merge.
type combine byte

const (
	adding combine = iota
	subtracting
	averaging
	multiplying
	maximizing
)

// combined returns an element-wise merger of outputs, and the shape of the result. padded is nil if no padding affects the result.
func combined(how combine, shapes [][]int, padded []timeAxis) (merger, []int, error) {
	ops, shape, err := operands(shapes)
	if err != nil {
		return nil, nil, err
	}
	width, err := volumeUpTo(maxSequence, shape)
	return elementwise{operands: ops, width: width, how: how, padded: padded, overwritten: -1}, shape, err
}

func (e elementwise) bind(mem *arena, maxBatch int) mergeOp {
	if e.overwritten < 0 {
		mem.output(maxBatch * e.width)
	}
	mem.share(e.borrow(nil, mem.fill.of(maxBatch*e.width)))
	return &e
}

// borrow takes the scratch buffers, of n floats each, from the shared scratch memory, if there is any, and returns their total size.
func (e *elementwise) borrow(work []float32, n int) (used int) {
	for _, b := range []struct {
		to    *[]float32
		needs bool
	}{
		{&e.d, e.how != adding},
		{&e.part, e.how == maximizing || slices.ContainsFunc(e.operands, func(o operand) bool { return o.middle > 1 })},
		{&e.filled, e.padded != nil},
	} {
		if !b.needs {
			continue
		}
		if work != nil {
			*b.to = work[used:][:n]
		}
		used += lines(n)
	}
	return used
}

// plain reports whether the merge has two operands of the same shape, which it reads as they are. It then needs no copy.
func (e *elementwise) plain() bool {
	return len(e.operands) == 2 && e.operands[0].middle == 1 && e.operands[1].middle == 1 && !e.replaces(0) && !e.replaces(1)
}

// gates reports whether the merge is a plain product.
func (e *elementwise) gates() bool { return e.how == multiplying && e.plain() }

func (e *elementwise) forward(w *Workspace, sources []*stageOp) []float32 {
	size := w.n * e.width
	if e.operands[0].middle == 1 { // it may be packed
		size = len(sources[0].y)
	}
	if e.overwritten < 0 {
		e.y = w.output(size)
	} else {
		e.y = sources[e.overwritten].y
	}
	y := e.y
	e.borrow(w.work, size)
	if e.gates() {
		w.apply2(kernel.MulRows, y, sources[0].y, sources[1].y)
		e.clearPadding(w, y)
		return y
	}
	if e.how == adding && e.plain() {
		w.apply2(kernel.Add, y, sources[0].y, sources[1].y)
		return y
	}
	e.operands[0].spread(w, w.n, y, e.operand(w, sources, 0))
	for i, o := range e.operands[1:] {
		x := e.operand(w, sources, i+1)
		switch e.how {
		case adding, averaging:
			o.add(w, y, x)
		case subtracting:
			negated := e.d[:len(x)]
			kernel.Scale(negated, x, -1)
			o.add(w, y, negated)
		case multiplying:
			o.multiply(w, y, x)
		case maximizing:
			d := e.d[:len(y)]
			o.spread(w, w.n, d, x)
			w.apply2(kernel.Maximum, y, y, d)
		}
	}
	if e.how == averaging {
		kernel.Scale(y, y, 1/float32(len(sources)))
	}
	if e.how == multiplying {
		e.clearPadding(w, y)
	}
	return y
}

func (e *elementwise) backward(w *Workspace, dy []float32, sources []*stageOp) {
	e.borrow(w.work, len(dy))
	if e.how == averaging {
		kernel.Scale(dy, dy, 1/float32(len(sources)))
	}
	if e.how == maximizing {
		e.share(w, dy, sources)
		return
	}
	if e.how == multiplying {
		e.clearPadding(w, dy)
	}
	for i := len(sources) - 1; i >= 0; i-- {
		if !sources[i].learns() {
			continue
		}
		d := dy
		switch {
		case e.gates() && !sources[i].given:
			w.apply2(kernel.MulRows, sources[i].grad[:len(dy)], dy, sources[1-i].y)
			sources[i].given = true
			continue
		case e.gates():
			d = e.d[:len(dy)]
			w.apply2(kernel.MulRows, d, dy, sources[1-i].y)
		case e.how == multiplying:
			d = e.d[:len(dy)]
			w.copy(d, dy)
			for j, o := range e.operands {
				if j != i {
					o.multiply(w, d, e.operand(w, sources, j))
				}
			}
		case e.how == subtracting && i > 0:
			d = e.d[:len(dy)]
			kernel.Scale(d, dy, -1)
		}
		dx := e.operands[i].gather(w, w.n, d, e.part)
		if e.replaces(i) {
			e.padded[i].fill(w, dx, 0)
		}
		sources[i].receive(w, dx)
	}
}

// share routes the gradient of each maximum to the first source that attains it.
func (e *elementwise) share(w *Workspace, dy []float32, sources []*stageOp) {
	for i, s := range sources {
		x, d := e.part[:len(dy)], e.d[:len(dy)]
		e.operands[i].spread(w, w.n, x, e.operand(w, sources, i))
		kernel.MaximumGrad(d, dy, x, e.y[:len(dy)])
		if s.learns() {
			s.receive(w, e.operands[i].gather(w, w.n, d, e.part))
		}
	}
}

// addTo is dst_i += x_i.
func addTo(dst, x []float32) { kernel.AddBias(dst, x[:len(dst)]) }
