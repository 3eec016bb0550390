package column

import (
	"math"
	"math/bits"
	"slices"
)

// This file surveys floats without their text.

// The biased exponents of fractions. Smaller numbers may be written as 1e-40, and greater ones are integers.
const (
	firstExponent = 1023 - 64
	numExponents  = 64 + 52
)

// IsFraction reports whether v is finite, no integer, and at least 2^-64 in magnitude.
func IsFraction(v float64) bool {
	exponent := math.Float64bits(v) >> 52 & 0x7ff
	return exponent-firstExponent < numExponents && v != float64(int64(v))
}

// AddFractions adds those of some values for which [IsFraction] is true, and returns their number. The values are in
// the order of their rows. field returns the row of values[i] and its text, whose [Mark] must be [Point].
//
// It is like Add for each such field, except that [Survey.Distinct] does not count them. The survey must be neither
// Exact nor Opaque.
func (s *Survey) AddFractions(values []float64, field func(i int) (row int, text []byte)) int {
	first := slices.IndexFunc(values, IsFraction)
	if first < 0 {
		return 0
	}
	n := 0
	for some := range slices.Chunk(values[first:], maxBinned) {
		n += s.plain.addFractions(some)
	}
	row, text := field(first)
	s.Rows += n
	s.marks[Point].add(row, text, n)
	s.parts.add(row, text, n)
	s.ids.nonIntegers, s.ids.nonCodes = true, true
	return n
}

// maxBinned is the number of squared significands, of 106 bits each, whose sum fits in a uint128.
const maxBinned = 1 << 22

// addFractions adds the fractions among at most maxBinned values, and returns their number. It sums the significands
// of each exponent and sign as integers, which is exact, and several times as fast as a [Sum].
func (g *Stats) addFractions(values []float64) (n int) {
	var bins [numExponents][2]struct{ sum, squares uint128 }
	low, high := math.Inf(1), math.Inf(-1)
	for _, v := range values {
		if !IsFraction(v) {
			continue
		}
		n++
		if v < low || v > high {
			low, high = min(low, v), max(high, v)
		}
		b := math.Float64bits(v)
		bin, significand := &bins[b>>52&0x7ff-firstExponent][b>>63], b&(1<<52-1)|1<<52
		bin.sum.add(0, significand)
		bin.squares.add(bits.Mul64(significand, significand))
	}
	g.Merge(&Stats{N: int64(n), Low: low, High: high})
	for i := range bins {
		scale := firstExponent + i - 1023 - 52
		for k, sign := range [...]int64{1, -1} {
			g.sum.addScaled(bins[i][k].sum, scale, sign)
			g.squares.addScaled(bins[i][k].squares, 2*scale, 1)
		}
	}
	return n
}

type uint128 struct{ high, low uint64 }

func (u *uint128) add(high, low uint64) {
	low, carry := bits.Add64(u.low, low, 0)
	high, _ = bits.Add64(u.high, high, carry)
	u.high, u.low = high, low
}

// addScaled adds sign · u · 2^scale, in pieces that a float64 holds exactly.
func (s *Sum) addScaled(u uint128, scale int, sign int64) {
	for ; u != (uint128{}); scale += 32 {
		s.add(math.Ldexp(float64(uint32(u.low)), scale), sign)
		u = uint128{u.high >> 32, u.high<<32 | u.low>>32}
	}
}
