package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// A vectorFunc applies an element-wise operation to the memory of up to three operands. dst may be an operand whose
// elements have the same size.
type vectorFunc = func(dst, x, y, z []byte)

// A scalarSet says which operands of a vectorFunc are single elements.
type scalarSet uint8

const (
	scalarX scalarSet = 1 << iota
	scalarY
	scalarZ
)

func (s scalarSet) has(operand int) bool { return s>>operand&1 != 0 }

// A form identifies a vectorFunc by its operation, the types of its last operand and its result, and its scalars.
type form struct {
	code     program.Code
	from, to program.Type
	scalars  scalarSet
}

// vectorFuncOf returns the function for an element-wise node, and which operands it takes as scalars.
func vectorFuncOf(n *node) (vectorFunc, scalarSet) {
	if n.code == copyCode {
		return copyVector, 0
	}
	f := form{code: n.code, from: n.args[len(n.args)-1].of.typ, to: n.results[0].typ}
	for i, arg := range n.args {
		if arg.IsUniform() && arg.Len() > 1 {
			f.scalars |= 1 << i
		}
	}
	if apply := vectorFuncs[f]; apply != nil {
		return apply, f.scalars
	}
	f.scalars = 0
	if apply := vectorFuncs[f]; apply != nil {
		return apply, 0
	}
	return plain.Elementwise(f.code, f.from, f.to), 0
}

// isCheap reports whether a node's instruction takes about as long as an addition.
func (n *node) isCheap() bool {
	switch n.code {
	case copyCode:
		return true
	case program.Add, program.Subtract, program.Multiply, program.Abs, program.Maximum,
		program.Minimum, program.Select, program.Convert:
		return vectorFuncs[form{n.code, n.args[len(n.args)-1].of.typ, n.results[0].typ, 0}] != nil
	}
	return false
}

func copyVector(dst, x, _, _ []byte) { copy(dst, x) }

// bitsOfFloats is the Bitcast of float32, which gives all NaNs the same bits.
func bitsOfFloats(dst, x, _, _ []byte) {
	copy(dst, x)
	canonicalizers[program.Float32](dst, nil, nil, nil)
}

// A table has the forms for which package kernel has a function with the bits of package plain.
type table map[form]vectorFunc

var vectorFuncs = newTable()

func newTable() table {
	t := table{}
	t.addFloats()
	t.addWords(program.Int32)
	t.addWords(program.Uint32)
	t.addLogic()
	t.addConversions()
	addChoices[float32](t, program.Float32)
	addChoices[int32](t, program.Int32)
	addChoices[uint32](t, program.Uint32)
	return t
}

func (t table) addFloats() {
	add := func(code program.Code, scalars scalarSet, apply vectorFunc) {
		t[form{code, program.Float32, program.Float32, scalars}] = apply
	}
	add(program.Abs, 0, unary(kernel.Abs))
	add(program.Sqrt, 0, unary(kernel.Sqrt))
	add(program.Rsqrt, 0, unary(kernel.Rsqrt))
	add(program.Floor, 0, unary(kernel.Floor))
	add(program.Ceil, 0, unary(kernel.Ceil))
	add(program.RoundEven, 0, unary(kernel.RoundEven))
	add(program.Exp, 0, unary(kernel.Exp32))
	add(program.Expm1, 0, unary(kernel.Expm1F32))
	add(program.Log, 0, unary(kernel.Log32))
	add(program.Log1p, 0, unary(kernel.Log1p32))
	add(program.Logistic, 0, unary(kernel.Logistic32))
	add(program.Tanh, 0, unary(kernel.Tanh32))
	add(program.Erf, 0, unary(kernel.Erf32))
	add(program.Erfc, 0, unary(kernel.Erfc32))

	add(program.Add, 0, pairwise(kernel.Add))
	add(program.Subtract, 0, pairwise(kernel.Subtract))
	add(program.Multiply, 0, pairwise(kernel.Multiply))
	add(program.Divide, 0, pairwise(kernel.Divide))
	add(program.Maximum, 0, pairwise(kernel.Greatest))
	add(program.Minimum, 0, pairwise(kernel.Least))
	add(program.Power, 0, pairwise(kernel.Pow32))

	add(program.Add, scalarY, scalarLast(kernel.AddScalar))
	add(program.Subtract, scalarY, scalarLast(func(dst, x []float32, y float32) { kernel.AddScalar(dst, x, -y) }))
	add(program.Multiply, scalarY, scalarLast(kernel.Scale))
	add(program.Divide, scalarY, scalarLast(kernel.DivideBy))
	add(program.Maximum, scalarY, scalarLast(kernel.AtLeast))
	add(program.Minimum, scalarY, scalarLast(kernel.AtMost))
	add(program.Subtract, scalarX, scalarFirst(kernel.SubtractFrom))
	add(program.Divide, scalarX, scalarFirst(kernel.DivideInto))
}

// addWords adds the arithmetic of a type of 32-bit integers.
func (t table) addWords(typ program.Type) {
	add := func(code program.Code, scalars scalarSet, apply vectorFunc) { t[form{code, typ, typ, scalars}] = apply }
	add(program.Add, 0, pairwise(kernel.AddWords))
	add(program.Subtract, 0, pairwise(kernel.SubtractWords))
	add(program.Multiply, 0, pairwise(kernel.MultiplyWords))
	add(program.And, scalarY, scalarLast(kernel.AndScalar))
	add(program.Or, scalarY, scalarLast(kernel.OrScalar))
	add(program.Xor, scalarY, scalarLast(kernel.XorScalar))
	add(program.ShiftLeft, scalarY, scalarLast(kernel.ShiftLeft))
	add(program.ShiftRightLogical, scalarY, scalarLast(kernel.ShiftRight))
}

func (t table) addLogic() {
	for _, typ := range program.Types() {
		if !typ.IsFloat() {
			t[form{program.And, typ, typ, 0}] = pairwise(kernel.And)
			t[form{program.Or, typ, typ, 0}] = pairwise(kernel.Or)
			t[form{program.Xor, typ, typ, 0}] = pairwise(kernel.Xor)
		}
	}
	t[form{program.Not, program.Bool, program.Bool, 0}] = unary(kernel.Not)
}

func (t table) addConversions() {
	t[form{program.Convert, program.Int32, program.Float32, 0}] = unary(kernel.FromInt32)
	t[form{program.Convert, program.Uint32, program.Float32, 0}] = unary(kernel.FromUint32)
	t[form{program.Convert, program.Float32, program.Int32, 0}] = unary(kernel.ToInt32)
	t[form{program.Convert, program.Float32, program.Uint32, 0}] = unary(kernel.ToUint32)
	for _, from := range []program.Type{program.Int32, program.Uint32} {
		t[form{program.Bitcast, from, program.Float32, 0}] = copyVector
		t[form{program.Bitcast, program.Float32, from, 0}] = bitsOfFloats
		for _, to := range []program.Type{program.Int32, program.Uint32} {
			t[form{program.Bitcast, from, to, 0}] = copyVector
			t[form{program.Convert, from, to, 0}] = copyVector
		}
	}
}

// addChoices adds the operations between Bool and a type of 32 bits.
func addChoices[T kernel.Word](t table, typ program.Type) {
	relations := map[program.Code]kernel.Relation{
		program.Equal: kernel.Equal, program.NotEqual: kernel.NotEqual,
		program.Less: kernel.Less, program.LessEqual: kernel.LessOrEqual,
		program.Greater: kernel.Greater, program.GreaterEqual: kernel.GreaterOrEqual,
	}
	for code, r := range relations {
		t[form{code, typ, program.Bool, 0}] = func(dst, x, y, _ []byte) {
			kernel.Compare(dst, r, cast[T](x), cast[T](y))
		}
		t[form{code, typ, program.Bool, scalarY}] = func(dst, x, y, _ []byte) {
			kernel.CompareScalar(dst, r, cast[T](x), cast[T](y)[0])
		}
	}
	t[form{program.Select, typ, typ, 0}] = func(dst, p, x, y []byte) {
		kernel.Select(cast[T](dst), p, cast[T](x), cast[T](y))
	}
	t[form{program.Select, typ, typ, scalarY}] = func(dst, p, x, y []byte) {
		kernel.SelectThen(cast[T](dst), p, cast[T](x)[0], cast[T](y))
	}
	t[form{program.Select, typ, typ, scalarZ}] = func(dst, p, x, y []byte) {
		kernel.SelectElse(cast[T](dst), p, cast[T](x), cast[T](y)[0])
	}
	t[form{program.Select, typ, typ, scalarY | scalarZ}] = func(dst, p, x, y []byte) {
		kernel.SelectScalars(cast[T](dst), p, cast[T](x)[0], cast[T](y)[0])
	}
	t[form{program.Convert, program.Bool, typ, 0}] = func(dst, p, _, _ []byte) {
		kernel.SelectScalars(cast[T](dst), p, 1, 0)
	}
}

func unary[D, X program.Element](f func(dst []D, x []X)) vectorFunc {
	return func(dst, x, _, _ []byte) { f(cast[D](dst), cast[X](x)) }
}

func pairwise[T program.Element](f func(dst, x, y []T)) vectorFunc {
	return func(dst, x, y, _ []byte) { f(cast[T](dst), cast[T](x), cast[T](y)) }
}

func scalarLast[T program.Element](f func(dst, x []T, y T)) vectorFunc {
	return func(dst, x, y, _ []byte) { f(cast[T](dst), cast[T](x), cast[T](y)[0]) }
}

func scalarFirst[T program.Element](f func(dst, y []T, x T)) vectorFunc {
	return func(dst, x, y, _ []byte) { f(cast[T](dst), cast[T](y), cast[T](x)[0]) }
}
