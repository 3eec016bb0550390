package kernel

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

var (
	waveKernel     = define("wave", waveGeneric)
	waveGradKernel = define("waveGrad", waveGradGeneric)
)

// Wave sets dst[i] to sin(2π·x[i]), with an error below 2^-21. From 2^21 turns on, the result is 0. dst may be x.
func Wave(dst, x []float32) { apply(waveKernel, dst, x) }

// WaveGrad sets dx[i] to dy[i]·2π·cos(2π·x[i]). dx may be dy.
func WaveGrad(dx, dy, x []float32) { apply2(waveGradKernel, dx, dy, x) }

const (
	mostTurns  = 1 << 21
	turnsMagic = 0x1.8p23 // adding it rounds to an integer
	twoPi32    = 0x1.921fb6p2
)

// sineCoeff32 are the coefficients of t⁹, t⁷ ... t in the least-squares polynomial for sin(2πt) at Chebyshev nodes.
var sineCoeff32 = [5]float32{0x1.3c4958p5, -0x1.3232dap6, 0x1.46676cp6, -0x1.4abbb6p5, 0x1.921fb4p2}

// partOfTurn returns x less the nearest integer, which is exact.
func partOfTurn(x float32) float32 {
	x = min(max(x, -mostTurns), mostTurns)
	return x - (float32(x+turnsMagic) - turnsMagic)
}

// quarterSine returns sin(2πt) for |t| ≤ 1/4.
func quarterSine(t float32) float32 {
	square, p := float32(t*t), sineCoeff32[0]
	for _, c := range sineCoeff32[1:] {
		p = fmath.FMA32(p, square, c)
	}
	return float32(p * t)
}

func waveGeneric(dst, x []float32) {
	for i, e := range x {
		t := partOfTurn(e)
		dst[i] = quiet32(quarterSine(max(min(t, 0.5-t), -0.5-t)))
	}
}

func waveGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		distance := math.Float32frombits(math.Float32bits(partOfTurn(e)) & absMask32)
		slope := float32(quarterSine(0.25-distance) * twoPi32)
		dx[i] = quiet32(float32(dy[i] * slope))
	}
}
