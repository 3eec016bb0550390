package ndarray

import "math"

// RoundBFloat16 returns the bits of the bfloat16 that is nearest to v, with ties to even. They are valid only if it is finite.
func RoundBFloat16(v float32) (_ uint16, finite bool) {
	bits := math.Float32bits(v)
	bits += 1<<15 - 1 + bits>>16&1
	return uint16(bits >> 16), v == v && bits>>23&0xff != 0xff
}

// RoundFloat16 is like [RoundBFloat16] for float16.
func RoundFloat16(v float32) (_ uint16, finite bool) {
	bits := math.Float32bits(v)
	sign := uint16(bits>>16) & (1 << 15)
	bits &^= 1 << 31
	x := math.Float32frombits(bits)
	if x < 0x1p-14 { // subnormal numbers have the spacing that float32 has above 0.5, so the addition rounds
		return sign | uint16(math.Float32bits(x+0.5)), true
	}
	bits -= (127 - 15) << 23 // the biases of the exponents
	bits += 1<<12 - 1 + bits>>13&1
	return sign | uint16(bits>>13), x < 65520
}
