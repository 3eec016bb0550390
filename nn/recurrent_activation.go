package nn

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// The fused kernels of lstm and gru compute tanh. With any other activation, their cells consist of element-wise
// kernels. The candidate's sum then stays among the gates, because some derivatives are computed from the input.

// cellActivation is the element-wise activation of a recurrent layer.
type cellActivation activation

func checkCellActivation(function string) error {
	elementWise := slices.DeleteFunc(Activations(), func(name string) bool { return activations[name].add != nil })
	return field.OneOf("activation", function, elementWise...)
}

// forward is y = f(x).
func (a *cellActivation) forward(y, x []float32) {
	if a.apply == nil {
		copy(y, x)
		return
	}
	a.apply(y, x)
}

// backward is dx = dy·f'(x), where y = f(x). dx may be dy or x.
func (a *cellActivation) backward(dx, dy, x, y []float32) {
	switch {
	case a.gradient == nil:
		copy(dx, dy)
	case a.ofInput:
		a.gradient(dx, dy, x)
	default:
		a.gradient(dx, dy, y)
	}
}

// flush sets gradients smaller than 2^-100 to 0, before they vanish into subnormal numbers, which are slow.
func flush(gradient []float32) {
	const magnitude, tiny = 1<<31 - 1, (127 - 100) << 23
	for i, x := range gradient {
		bits := math.Float32bits(x)
		if bits&magnitude < tiny {
			bits = 0
		}
		gradient[i] = math.Float32frombits(bits)
	}
}

// unfused is the memory that lstm and gru need for another activation than tanh.
type unfused struct {
	candidates []float32 // [t, n, u], after the activation
	spare      []float32 // [n, u]
}

func (r *recurrent) bindUnfused(mem *arena, maxBatch int) unfused {
	if r.fused {
		return unfused{}
	}
	return unfused{mem.take(maxBatch * r.t * r.u), mem.take(maxBatch * r.u)}
}

// unfusedCells is kernel.LSTMForward for an unpadded run in step s.
func (l *lstm) unfusedCells(w *Workspace, s int, some run, z []float32) {
	u := l.u
	for i := some.lo; i < some.hi; i++ {
		at, gates := s*w.n+i, row(z, some.row+i-some.lo, 4*u)
		in, forget, sum, out := gates[:u], gates[u:2*u], gates[2*u:3*u], gates[3*u:]
		candidate, c, tc := row(l.candidates, at, u), row(l.c, at+w.n, u), row(l.tc, at, u)
		kernel.Sigmoid(gates[:2*u], gates[:2*u])
		kernel.Sigmoid(out, out)
		l.activation.forward(candidate, sum)
		multiply(c, forget, row(l.c, at, u))
		addTo(c, multiply(row(l.spare, i, u), in, candidate))
		l.activation.forward(tc, c)
		multiply(row(l.h, at+w.n, u), out, tc)
	}
}

// unfusedCellsBack is kernel.LSTMBackward for an unpadded run in step s.
func (l *lstm) unfusedCellsBack(w *Workspace, s int, some run, z []float32) {
	u := l.u
	flush(some.samples(l.dh, u))
	flush(some.samples(l.dc, u))
	for i := some.lo; i < some.hi; i++ {
		at, gates := s*w.n+i, row(z, some.row+i-some.lo, 4*u)
		in, forget, sum, out := gates[:u], gates[u:2*u], gates[2*u:3*u], gates[3*u:]
		candidate, c, tc := row(l.candidates, at, u), row(l.c, at+w.n, u), row(l.tc, at, u)
		dh, dc, spare := row(l.dh, i, u), row(l.dc, i, u), row(l.spare, i, u)
		l.activation.backward(spare, multiply(spare, dh, out), c, tc)
		addTo(dc, spare)
		kernel.SigmoidGrad(out, multiply(spare, dh, tc), out)
		l.activation.backward(sum, multiply(spare, dc, in), sum, candidate)
		kernel.SigmoidGrad(in, multiply(spare, dc, candidate), in)
		multiply(spare, dc, row(l.c, at, u))
		multiply(dc, dc, forget)
		kernel.SigmoidGrad(forget, spare, forget)
	}
}

// unfusedCells is kernel.GRUForward for an unpadded run in step s.
func (g *gru) unfusedCells(w *Workspace, s int, some run, a, b []float32) {
	u := g.u
	for i := some.lo; i < some.hi; i++ {
		at, k := s*w.n+i, some.row+i-some.lo
		gates := row(a, k, 3*u)
		keep, reset, sum := gates[:u], gates[u:2*u], gates[2*u:]
		candidate, next, spare := row(g.candidates, at, u), row(g.h, at+w.n, u), row(g.spare, i, u)
		kernel.Sigmoid(gates[:2*u], gates[:2*u])
		addTo(sum, multiply(spare, reset, row(b, k, u)))
		g.activation.forward(candidate, sum)
		kernel.Blend(next, candidate, multiply(spare, keep, candidate), 1, -1)
		addTo(next, multiply(spare, keep, row(g.h, at, u)))
	}
}

// unfusedCellsBack is kernel.GRUBackward for an unpadded run in step s.
func (g *gru) unfusedCellsBack(w *Workspace, s int, some run, a, b []float32) {
	u := g.u
	flush(some.samples(g.dh, u))
	for i := some.lo; i < some.hi; i++ {
		at, k := s*w.n+i, some.row+i-some.lo
		gates, carried := row(a, k, 3*u), row(b, k, u)
		keep, reset, sum := gates[:u], gates[u:2*u], gates[2*u:]
		candidate, dh, spare := row(g.candidates, at, u), row(g.dh, i, u), row(g.spare, i, u)

		kernel.Blend(spare, dh, multiply(spare, dh, keep), 1, -1)
		g.activation.backward(sum, spare, sum, candidate)

		kernel.Blend(spare, row(g.h, at, u), candidate, 1, -1)
		multiply(spare, spare, dh)
		multiply(dh, dh, keep)
		kernel.SigmoidGrad(keep, spare, keep)

		multiply(spare, sum, carried)
		multiply(carried, sum, reset)
		kernel.SigmoidGrad(reset, spare, reset)
	}
}
