package fast

import (
	"bytes"
	"math"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// constant returns a view of the given elements. If they are all equal, it is a broadcast scalar.
func (g *graph) constant(shape program.Shape, data []byte) view {
	size := shape.Type.Size()
	if len(data) == 0 || !bytes.Equal(data[size:], data[:len(data)-size]) {
		return g.newConstant(shape, data)
	}
	key := append([]byte{0, byte(shape.Type)}, data[:size]...)
	scalar := g.remember(key, func() []view { return []view{g.newConstant(shape.Type.Of(), data[:size])} })[0]
	return scalar.repeated(shape.Dims)
}

func (g *graph) newConstant(shape program.Shape, data []byte) view {
	t := g.newTensor(shape.Type, shape.Len())
	t.constant = program.Tensor{Shape: shape, Data: data}.Clone().Data // which is aligned
	t.invariant, t.placed, t.home = true, true, constantHome
	g.constantBytes += len(data)
	return t.as(shape.Dims...)
}

// repeated returns an array of the given dimensions that has the first element of v everywhere.
func (v view) repeated(dims []int) view { return v.with(v.Broadcast(dims, nil)) }

// scalar returns the bytes of the element that a constant view has everywhere, or nil if it is no such view.
func (v view) scalar() []byte {
	if v.of.constant == nil || !v.IsUniform() {
		return nil
	}
	size := v.of.typ.Size()
	return v.of.constant[v.Offset*size:][:size]
}

// float32 returns the number that a constant view of that type has everywhere.
func (v view) float32() (x float32, ok bool) {
	if v.of.typ != program.Float32 || v.scalar() == nil {
		return 0, false
	}
	return cast[float32](v.scalar())[0], true
}

// isPositiveZero reports whether a view is a constant that has the float32 +0 everywhere.
func (v view) isPositiveZero() bool {
	x, ok := v.float32()
	return ok && math.Float32bits(x) == 0
}

// full returns an array of one float32.
func (g *graph) full(dims []int, x float32) view {
	return g.constant(program.Float32.Of(dims...), program.TensorOf(program.Float32.Of(), x).Data)
}

// zero returns the scalar 0 of a type.
func (g *graph) zero(typ program.Type) view { return g.constant(typ.Of(), make([]byte, typ.Size())) }

// folded returns the result of an element-wise operation whose operands are constant scalars.
func (g *graph) folded(code program.Code, typ program.Type, args []view) (_ view, ok bool) {
	var scalars [maxOperands][]byte
	for i, arg := range args {
		if scalars[i] = arg.scalar(); scalars[i] == nil {
			return view{}, false
		}
	}
	result := program.NewTensor(typ.Of())
	plain.Elementwise(code, args[len(args)-1].of.typ, typ)(result.Data, scalars[0], scalars[1], scalars[2])
	return g.constant(typ.Of(args[0].Dims...), result.Data), true
}
