package fmath

import (
	"math"
	"math/bits"
)

// TwoOverPi has the bits of 2/π. Its first word is the integer part.
var TwoOverPi = [...]uint64{
	0x0000000000000000, 0xa2f9836e4e441529, 0xfc2757d1f534ddc0, 0xdb6295993c439041, 0xfe5163abdebbc561,
	0xb7246e3a424dd2e0, 0x06492eea09d1921c, 0xfe1deb1cb129a73e, 0xe88235f52ebb4484, 0xe99c7026b45f7e41,
	0x3991d639835339f4, 0x9c845f8bbdf9283b, 0x1ff897ffde05980f, 0xef2f118b5a0a6d1f, 0x6d367ecf27cb09b7,
	0x4f463f669e5fea2d, 0x7527bac7ebe5f17b, 0x3d0739f78a5292ea, 0x6bfb5fb11f8d5d08, 0x56033046fc7b6bab,
}

// reduceLarge is reduce for a finite x above LargeAngle (Payne and Hanek, "Radian reduction for trigonometric
// functions", 1983). It multiplies the significand of x by the 192 bits of 2/π that matter: those before them add whole
// turns, and those after them less than 2^-137 of a quarter turn.
func reduceLarge(x float64) (q int, r double) {
	u := math.Float64bits(x)
	significand, exponent := u&(1<<52-1)|1<<52, int(u>>52)-1075
	first := exponent + 62 // the bit of TwoOverPi whose product with the lowest bit of x is half a turn
	word := func(i int) uint64 {
		return TwoOverPi[first/64+i]<<(first%64) | TwoOverPi[first/64+i+1]>>(64-first%64)
	}
	carried, _ := bits.Mul64(significand, word(2))
	high, low := bits.Mul64(significand, word(1))
	low, carry := bits.Add64(low, carried, 0)
	high += significand*word(0) + carry

	// high and low are a number of quarter turns, with two bits before the point. Subtract the nearest integer.
	quarters := (high + 1<<61) >> 62
	high -= quarters << 62
	fraction := twoSum(float64(float64(int64(high)>>32)*0x1p-30), float64(float64(uint32(high))*0x1p-62))
	fraction = fraction.add(twoSum(float64(float64(low>>32)*0x1p-94), float64(float64(uint32(low))*0x1p-126)))
	return int(quarters), fraction.mul(eighthTurns(2))
}
