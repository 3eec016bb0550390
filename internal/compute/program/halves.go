package program

// The format has no type of 16 bits. A variable with such a storage is a vector of uint32 instead, whose bytes are its
// elements in little-endian order, and two zeros if their number is odd. Ordinary operations convert it, so every
// executor gets the same bits.

// Words returns the shape of the vector that stores a tensor in 16 bits.
func Words(s Shape) Shape { return Uint32.Of((s.Len() + 1) / 2) }

// Narrow returns the [Words] with the nearest numbers to the elements of x. A tie goes to the even one.
func (s Storage) Narrow(b *Builder, x Value) Value {
	w, n := wordBuilder{b}, b.Shape(x).Len()
	bits := w.bitcast(b.Reshape(x, n), Uint32)
	var halves Value
	if s == BFloat16 {
		halves = w.roundedOff(bits, 16) // a NaN is the canonical one, so no carry reaches its sign
	} else {
		halves = w.toFloat16(bits)
	}
	if n%2 == 1 {
		halves, n = b.Concatenate(0, halves, b.Full(Uint32.Of(1), 0)), n+1
	}
	everyOther := func(first int) Value {
		return b.Op(Op{Code: Slice, Args: []Value{halves}, Ranges: []Range{{Start: first, Limit: n, Stride: 2}}})
	}
	return b.Apply(Or, everyOther(0), w.with(ShiftLeft, everyOther(1), 16))
}

// Widen returns the tensor of float32 with a shape that some [Words] store.
func (s Storage) Widen(b *Builder, words Value, shape Shape) Value {
	w, pairs := wordBuilder{b}, Uint32.Of(b.Shape(words).Len(), 2)
	shifted := b.Apply(ShiftRightLogical, b.Broadcast(words, pairs.Dims, 0), w.with(ShiftLeft, b.Iota(pairs, 1), 4))
	bits := w.with(ShiftLeft, shifted, 16)
	if s == Float16 {
		bits = w.fromFloat16(bits)
	}
	elements := b.Reshape(w.bitcast(bits, Float32), pairs.Len())
	return b.Reshape(b.Slice(elements, 0, 0, shape.Len()), shape.Dims...)
}

// Some numbers, as the bits of a float32.
const (
	signBit            = 0x8000_0000
	infinityBits       = 0x7f80_0000
	oneHalfBits        = 0x3f00_0000
	leastNormalFloat16 = 0x3880_0000 // 2⁻¹⁴
	beyondFloat16      = 0x4780_0000 // 2¹⁶
	biasDifference     = 0x3800_0000 // of the exponents of float32 and float16
)

// Some numbers, as the bits of a float16.
const (
	halfLeastNormal = 0x0400
	halfInfinity    = 0x7c00
	halfNaN         = 0x7e00
)

// droppedBits is the number of bits of a fraction that float16 lacks.
const droppedBits = 13

// A wordBuilder computes with the bits of floats.
type wordBuilder struct{ *Builder }

// with applies an operation to x and a number.
func (w wordBuilder) with(code Code, x Value, y float64) Value { return w.Apply(code, x, w.like(x, y)) }

func (w wordBuilder) like(x Value, y float64) Value { return w.Full(w.Shape(x), y) }

func (w wordBuilder) bitcast(x Value, to Type) Value {
	return w.Op(Op{Code: Bitcast, Args: []Value{x}, Results: []Shape{to.Of(w.Shape(x).Dims...)}})
}

// roundedOff divides by a power of two, and rounds to the nearest integer.
func (w wordBuilder) roundedOff(x Value, bits int) Value {
	isOdd := w.with(And, w.with(ShiftRightLogical, x, float64(bits)), 1)
	belowHalf := float64(int(1)<<(bits-1) - 1)
	return w.with(ShiftRightLogical, w.Apply(Add, w.with(Add, x, belowHalf), isOdd), float64(bits))
}

func (w wordBuilder) toFloat16(bits Value) Value {
	size := w.with(And, bits, signBit-1)
	half := w.roundedOff(w.with(Subtract, size, biasDifference), droppedBits)

	// The last bit of 0.5 is worth the least subnormal number, so this addition rounds.
	subnormal := w.with(Subtract, w.bitcast(w.with(Add, w.bitcast(size, Float32), 0.5), Uint32), oneHalfBits)
	half = w.Apply(Select, w.with(Less, size, leastNormalFloat16), subnormal, half)
	half = w.Apply(Select, w.with(Less, size, beyondFloat16), half, w.like(half, halfInfinity))
	half = w.Apply(Select, w.with(Greater, size, infinityBits), w.like(half, halfNaN), half)
	return w.Apply(Or, half, w.with(ShiftRightLogical, w.with(And, bits, signBit), 16))
}

// fromFloat16 returns the bits of a float32, given those of a float16 in the upper half of a word.
func (w wordBuilder) fromFloat16(upper Value) Value {
	size := w.with(ShiftRightLogical, w.with(And, upper, signBit-1), 16)
	shifted := w.with(ShiftLeft, size, droppedBits)
	bits := w.with(Add, shifted, biasDifference)
	subnormal := w.bitcast(w.with(Multiply, w.Convert(size, Float32), 0x1p-24), Uint32)
	bits = w.Apply(Select, w.with(Less, size, halfLeastNormal), subnormal, bits)
	bits = w.Apply(Select, w.with(Less, size, halfInfinity), bits, w.with(Or, shifted, infinityBits))
	return w.Apply(Or, bits, w.with(And, upper, signBit))
}
