package reference

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Elementwise returns a case with each element-wise operation on a type. The n elements of an operand are a mixture of
// random bits, moderate numbers and special ones.
func Elementwise(from program.Type, n int) Case {
	var b program.Builder
	operands := []program.Value{b.Input(from.Of(n)), b.Input(from.Of(n))}
	var outputs []program.Value
	try := func(op program.Op) {
		if _, err := program.Infer(&op, slices.Repeat([]program.Shape{from.Of(n)}, len(op.Args))); err == nil {
			outputs = append(outputs, b.Op(op))
		}
	}
	for _, code := range program.Codes() {
		switch {
		case code == program.Convert, code == program.Bitcast:
			for _, to := range program.Types() {
				try(program.Op{Code: code, Args: operands[:1], Results: []program.Shape{to.Of()}})
			}
		case code.IsElementwise():
			try(program.Op{Code: code, Args: operands[:1]})
			try(program.Op{Code: code, Args: operands})
		}
	}
	c := built(fmt.Sprint("the element-wise operations on ", from), &b, outputs...)
	c.Inputs = [][]program.Tensor{{mixture(from.Of(n), 1)}, {mixture(from.Of(n), 2)}}
	return c.Case()
}

var specials = []float64{
	0, math.Copysign(0, -1), 1, -1, 2, 0.5, -0.5, 2.5, 3, -3, 8, 32, 64, math.Inf(1), math.Inf(-1), math.NaN(),
	1e-40, -1e-310, 709.7, -745, 1 << 31, -(1 << 31), 1 << 63, 1 << 64,
}

func mixture(s program.Shape, seed uint64) program.Tensor {
	t, stream, size := program.NewTensor(s), rng.New(seed, rng.Data, 0, 0, 0), s.Type.Size()
	for i := range s.Len() {
		bits, choice := stream.Uint64(2*uint64(i)), stream.Uint64(2*uint64(i)+1)
		x := math.Ldexp(rng.Unit64(bits)-0.5, int(choice>>8%16)-4)
		if choice%4 == 1 {
			x = specials[bits%uint64(len(specials))]
		}
		switch {
		case s.Type == program.Bool:
			bits %= 2
		case choice%4 == 0:
		case s.Type == program.Float32:
			bits = uint64(math.Float32bits(float32(x)))
		case s.Type == program.Float64:
			bits = math.Float64bits(x)
		case choice%4 == 1:
			bits = 1<<(8*size-1) - bits%2
		default:
			bits = bits%80 - 10
		}
		copy(t.Data[i*size:], binary.LittleEndian.AppendUint64(nil, bits)[:size])
	}
	return t
}
