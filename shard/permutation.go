package shard

import (
	"fmt"
	"math/bits"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// rounds of the Feistel network. Four are enough for wide halves (Luby and Rackoff, 1988); small data sets have narrow halves, so
// there are twice as many.
const rounds = 8

// permutation is the shuffled order of the samples in one epoch: a bijection of [0, n) that depends on the seed and the epoch. It
// needs constant memory, and constant time to look up any position.
//
// It is a Feistel network on the fewest bits that hold n, with round keys from Philox. A result outside [0, n) is permuted again
// until it is inside (cycle walking: Black and Rogaway, "Ciphers with arbitrary finite domains", 2002). That takes less than two
// passes on average, since the domain is less than twice as large as n.
type permutation struct {
	n      uint64
	lo, hi uint // widths of the two halves in bits, equal or one apart
	keys   [rounds]uint64

	isIdentity bool // the network is not used
}

// newPermutation returns the order of n samples in an epoch.
func newPermutation(seed, epoch uint64, n int) permutation {
	return permutationOf(rng.New(seed, rng.Shuffle, epoch, 0, 0), n)
}

// permutationOf returns the order of n samples whose keys are the first numbers of a stream.
func permutationOf(s rng.Stream, n int) permutation {
	if n < 0 {
		panic(fmt.Sprintf("shard: cannot shuffle %d samples", n))
	}
	width := uint(0)
	if n > 0 {
		width = uint(bits.Len64(uint64(n) - 1))
	}
	p := permutation{n: uint64(n), lo: width / 2, hi: width - width/2}
	for i := range p.keys {
		p.keys[i] = s.Uint64(uint64(i))
	}
	return p
}

// At returns the sample at position i of the epoch, 0 ≤ i < n.
func (p *permutation) At(i int) int {
	x := uint64(i)
	if x >= p.n {
		panic(fmt.Sprintf("shard: position %d out of range for %d samples", i, p.n))
	}
	if p.isIdentity {
		return i
	}
	for {
		if x = p.pass(x); x < p.n {
			return int(x)
		}
	}
}

// fill sets dst to the samples at the positions from first on. It interleaves four positions to hide the latency of the rounds.
func (p *permutation) fill(dst []int, first int) {
	maskLo, maskHi := uint64(1)<<p.lo-1, uint64(1)<<p.hi-1
	for ; len(dst) >= 4 && !p.isIdentity; dst, first = dst[4:], first+4 {
		x := uint64(first)
		l0, l1, l2, l3 := x&maskLo, (x+1)&maskLo, (x+2)&maskLo, (x+3)&maskLo
		h0, h1, h2, h3 := x>>p.lo, (x+1)>>p.lo, (x+2)>>p.lo, (x+3)>>p.lo
		for r := 0; r < rounds; r += 2 {
			k := p.keys[r]
			h0, h1, h2, h3 = h0^scramble(l0^k)&maskHi, h1^scramble(l1^k)&maskHi, h2^scramble(l2^k)&maskHi, h3^scramble(l3^k)&maskHi
			k = p.keys[r+1]
			l0, l1, l2, l3 = l0^scramble(h0^k)&maskLo, l1^scramble(h1^k)&maskLo, l2^scramble(h2^k)&maskLo, l3^scramble(h3^k)&maskLo
		}
		for i, x := range [...]uint64{h0<<p.lo | l0, h1<<p.lo | l1, h2<<p.lo | l2, h3<<p.lo | l3} {
			for x >= p.n {
				x = p.pass(x)
			}
			dst[i] = int(x)
		}
	}
	for i := range dst {
		dst[i] = p.At(first + i)
	}
}

// pass is the network: a bijection of [0, 2^(lo+hi)), since each round would undo itself.
func (p *permutation) pass(x uint64) uint64 {
	maskLo, maskHi := uint64(1)<<p.lo-1, uint64(1)<<p.hi-1
	l, h := x&maskLo, x>>p.lo
	for r := 0; r < rounds; r += 2 {
		h ^= scramble(l^p.keys[r]) & maskHi
		l ^= scramble(h^p.keys[r+1]) & maskLo
	}
	return h<<p.lo | l
}

// Mix hashes a sample ID to 64 bits, so that different sets of samples have different sums mod 2^64; plain IDs would give equal
// sums for {1, 4} and {2, 3}. It is a bijection (SplitMix64: Steele, Lea, Flood, 2014).
func Mix(id uint64) uint64 { return scramble(id + 0x9e3779b97f4a7c15) }

// scramble is the finaliser of SplitMix64.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
