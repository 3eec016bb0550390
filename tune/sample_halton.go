package tune

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// halton returns point t of a scrambled Halton sequence. Any prefix of it covers the space more evenly than random points do,
// in each parameter and in pairs. (Owen: "A randomized Halton algorithm in R", 2017.)
func (s *Search) halton(t int) Values {
	return s.pick(func(i int) float64 { return radicalInverse(s.Seed, i, t) })
}

// radicalInverse mirrors the digits of t at the decimal point, in the base of a dimension. Each digit goes through a random
// permutation that depends on the digits before it.
func radicalInverse(seed uint64, dimension, t int) float64 {
	base := primes[dimension%len(primes)]
	x, weight, prefix := 0.0, 1.0, uint64(1)
	for weight > 1.0/(1<<40) {
		digit := t % base
		t /= base
		weight /= float64(base)
		x += float64(weight * float64(permuted(rng.New(seed, rng.Tune, 1<<41, uint64(dimension), prefix), base, digit)))
		prefix = prefix*uint64(base) + uint64(digit) + 1
	}
	return min(x, 1-1.0/(1<<53))
}

// permuted returns the image of i under a random permutation of 0 to n−1.
func permuted(s rng.Stream, n, i int) int {
	p := make([]int, n)
	for j := range p {
		k := int(rng.Unit64(s.Uint64(uint64(j))) * float64(j+1))
		p[j], p[k] = p[k], j
	}
	return p[i]
}

// primes are the bases of the dimensions.
var primes = firstPrimes(maxParams)

func firstPrimes(n int) (out []int) {
	for k := 2; len(out) < n; k++ {
		if !slices.ContainsFunc(out, func(p int) bool { return k%p == 0 }) {
			out = append(out, k)
		}
	}
	return out
}
