package fast

import (
	"slices"
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// An input of float32 may be stored in 16 bits: see Options.Stored. Views of it stay so, and products and the gathers
// of rows read it where it is. Any other operation gets a widened copy, which no two of them share. So a large weight
// is not in memory as float32 from a forward pass until its backward pass.

// StoredShape returns the shape in which a run takes an input that is stored in 16 bits.
func StoredShape(s program.Shape) program.Shape { return program.Uint8.Of(2 * s.Len()) }

func (v view) isNarrow() bool { return v.of.storage != "" }

// halves returns the elements of a tensor that is stored in 16 bits.
func (w *Workspace) halves(t *tensor) kernel.Half {
	bits := unsafe.Slice((*uint16)(unsafe.Pointer(unsafe.SliceData(w.bytes(t)))), t.len)
	return kernel.Half{Bits: bits, Float16: t.storage == program.Float16}
}

// readable returns the operands of an operation, with a copy in float32 for each that it cannot read in 16 bits.
func (g *graph) readable(op *program.Op, args []view) []view {
	if !slices.ContainsFunc(args, view.isNarrow) {
		return args
	}
	switch op.Code {
	case program.Broadcast, program.Transpose, program.Reverse, program.Slice:
		return args
	case program.Reshape:
		if _, isView := args[0].Reshaped(op.Results[0].Dims); isView {
			return args
		}
	case program.Dot, program.Gather: // their lowerings decide, unless package plain computes them
		if !slices.ContainsFunc(args, func(v view) bool { return v.Len() == 0 }) {
			return args
		}
	}
	return g.allWidened(args)
}

func (g *graph) allWidened(views []view) []view {
	widened := make([]view, len(views))
	for i, v := range views {
		widened[i] = g.widened(v)
	}
	return widened
}

// widened returns a view with the same elements in float32.
func (g *graph) widened(v view) view {
	if !v.isNarrow() {
		return v
	}
	result := g.newTensor(program.Float32, v.of.len)
	g.addTask(&widening{result, v.of}, result, v)
	return view{result, v.layout}
}

// A widening converts a whole tensor. Its items are pieces of widenedPiece elements.
type widening struct{ result, operand *tensor }

const widenedPiece = 1 << 13

func (t *widening) run(w *Workspace) error {
	w.share(t, ceilDiv(t.result.len, widenedPiece), kernel.PassCost(widenedPiece))
	return nil
}

func (t *widening) compute(w *Workspace, _ *kernel.Scratch, lo, hi int) {
	lo, hi = lo*widenedPiece, min(hi*widenedPiece, t.result.len)
	w.halves(t.operand).Widen(w.floats(t.result)[lo:hi], lo)
}

// narrowOnTheRight returns the factors of a product such that only the second has 16 bits, and only if the kernel can
// read it where it is.
func (g *graph) narrowOnTheRight(a, b factor) (left, right factor) {
	if a.isNarrow() && !b.isNarrow() {
		a, b = b, a
	}
	a.view = g.widened(a.view)
	if _, isInPlace := asMatrices(b.view, b.batch, b.InMemoryOrder(b.free), b.sum); !isInPlace {
		b.view = g.widened(b.view)
	}
	return a, b
}

// A narrowGather is a gather of contiguous slices from a tensor that is stored in 16 bits.
type narrowGather struct {
	locator
	result, operand *tensor
}

func (g *narrowGather) run(w *Workspace) error {
	w.share(g, g.vectors.Len(), g.sliceCost())
	return nil
}

func (g *narrowGather) compute(w *Workspace, _ *kernel.Scratch, lo, hi int) {
	result, operand, n := w.floats(g.result), w.halves(g.operand), g.slicesWindow.Len()
	for slice := lo; slice < hi; slice++ {
		at, _ := g.find(w, slice)
		operand.Widen(result[g.inSlices.Position(slice):][:n], at)
	}
}
