package column

import (
	"math"
	"math/big"
)

// Sum adds float64 values exactly, following Neal, "Fast exact summation using small and large superaccumulators" (2015): it
// accumulates into a multi-limb integer and defers carries.
type Sum struct {
	first int     // limb i counts units of 2^(32·(first+i) − 1074)
	limbs []int64 // each can absorb 2^31 addends between carries
}

// Add adds a finite value.
func (s *Sum) Add(x float64) { s.add(x, 1) }

// add adds a value several times.
func (s *Sum) add(x float64, times int64) {
	bits := math.Float64bits(x)
	exponent, m := int(bits>>52)&0x7ff, bits&(1<<52-1)
	if exponent > 0 {
		m |= 1 << 52
		exponent--
	}
	if m == 0 {
		return
	}
	at := exponent>>5 - s.first
	if at < 0 || at+3 > len(s.limbs) {
		at = s.grow(exponent >> 5)
	}
	shift := uint(exponent & 31)
	low, high := m<<shift, m>>(64-shift)
	l := s.limbs[at : at+3]
	if int64(bits) < 0 {
		times = -times
	}
	l[0] += times * int64(low&math.MaxUint32)
	l[1] += times * int64(low>>32)
	l[2] += times * int64(high)
}

// grow makes room for three limbs starting at place, plus one for the carry. It returns the index of the first.
func (s *Sum) grow(place int) int {
	first, end := place, place+4
	if len(s.limbs) > 0 {
		first, end = min(first, s.first), max(end, s.first+len(s.limbs))
	}
	limbs := make([]int64, end-first)
	copy(limbs[max(0, s.first-first):], s.limbs)
	s.first, s.limbs = first, limbs
	return place - first
}

// Merge adds another sum.
func (s *Sum) Merge(o *Sum) {
	if len(o.limbs) == 0 {
		return
	}
	s.grow(o.first)
	s.grow(o.first + len(o.limbs) - 3)
	for i, l := range o.limbs {
		s.limbs[o.first-s.first+i] += l
	}
	for i := range len(s.limbs) - 1 {
		carry := s.limbs[i] >> 32
		s.limbs[i] -= carry << 32
		s.limbs[i+1] += carry
	}
}

// Rat returns the sum.
func (s *Sum) Rat() *big.Rat {
	n, limb := new(big.Int), new(big.Int)
	for i := len(s.limbs) - 1; i >= 0; i-- {
		n.Add(n.Lsh(n, 32), limb.SetInt64(s.limbs[i]))
	}
	n.Lsh(n, uint(32*s.first))
	return new(big.Rat).SetFrac(n, new(big.Int).Lsh(big.NewInt(1), 1074))
}

// Stats holds summary statistics of a numeric column.
type Stats struct {
	N            int64
	Low, High    float64 // minimum and maximum; 0 if N is 0
	sum, squares Sum
}

// Add adds a finite number.
func (g *Stats) Add(v float64) { g.AddCopies(v, 1) }

// AddCopies adds a finite number several times. times must be at least 1.
func (g *Stats) AddCopies(v float64, times int) {
	if g.N == 0 {
		g.Low, g.High = v, v
	}
	g.N += int64(times)
	if v <= g.Low { // min alone is slower
		g.Low = min(g.Low, v)
	}
	if v >= g.High {
		g.High = max(g.High, v)
	}
	g.sum.add(v, int64(times))
	square := float64(v * v)
	if square <= math.MaxFloat64 {
		g.squares.add(square, int64(times))
		g.squares.add(math.FMA(v, v, -square), int64(times)) // the rounding error of square
	}
}

// Merge adds the statistics of other rows.
func (g *Stats) Merge(o *Stats) {
	if o.N == 0 {
		return
	}
	if g.N == 0 {
		g.Low, g.High = o.Low, o.High
	}
	g.N += o.N
	g.Low, g.High = min(g.Low, o.Low), max(g.High, o.High)
	g.sum.Merge(&o.sum)
	g.squares.Merge(&o.squares)
}

// Moments returns the mean and the population standard deviation. N must be at least 1. Mean and variance are computed exactly
// and rounded once.
func (g *Stats) Moments() (mean, deviation float64) {
	n := new(big.Rat).SetInt64(g.N)
	m := new(big.Rat).Quo(g.sum.Rat(), n)
	v := new(big.Rat).Quo(g.squares.Rat(), n)
	v.Sub(v, new(big.Rat).Mul(m, m))
	mean, _ = m.Float64()
	variance, _ := v.Float64()
	return mean, math.Sqrt(max(0, variance)) // tiny squares underflow to 0
}
