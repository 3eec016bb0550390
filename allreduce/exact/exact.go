// Package exact is the fixed-point summation that makes training reproducible. It adds the gradients, losses and
// metrics of microbatches as integers on a power-of-two grid, so the result is bit-identical for any order and grouping
// of the additions.
//
// # Usage
//
// Package allreduce shows a step with fixed exponents. If the size of the gradients is unknown, the exponents are a
// part of the state, and begin as [StartExponents]:
//
//	for {
//		sum.Reset(exponents)
//		sum.Add(gradient) // once for each microbatch of this rank
//
//		seen := slices.Clone(sum.Seen())
//		for _, other := range seenOfAllRanks { // exchanged by the AllGather of a ring
//			exact.MergeSeen(seen, other)
//		}
//		if _, found := exact.FirstNonFinite(seen); found {
//			return errors.New("the gradient is not finite")
//		}
//		slack := exact.Slack(terms, 32)
//		if exact.Overflow(exponents, seen) || exact.Coarse(exponents, seen, slack) {
//			exact.Raise(exponents, seen)
//			exact.Lower(exponents, seen, slack)
//			continue
//		}
//		// Sum over the ring, and apply the result.
//		exact.Commit(exponents, seen)
//		return nil
//	}
//
// # The grid
//
// The sum of floats depends on their order, and the order in a ring depends on its
// size. So each tensor has an exponent e, chosen so that |g| < 2^e for every element
// g of every microbatch's gradient, and each element is rounded once, to nearest
// even, to
//
//	n = g · 2^(B−e),  |n| ≤ 2^B,  B = 53 − ceil(log2 V)
//
// where V is the maximum number of terms. Such integers, held in float64,
// add exactly up to 2^53 on every processor, in any order, on any number of
// threads and nodes. The total becomes float32 once (Finish).
//
//	g ──round──► n ─┐
//	g ──round──► n ─┼─ + (exact, any order) ──► total ──· 2^(e−B) / denom──► float32
//	g ──round──► n ─┘
//	└──exponent──► max (exact, any order) ──► seen ──► Overflow? Raise, retry : Commit
//
// Whether e was large enough is known only afterwards. The ranks exchange the
// largest exponent seen in each tensor. If it exceeds e, every rank raises e (Raise)
// and the attempt is retried. One retry is always enough, and gives the bits that the
// right e would have given at once. Otherwise Commit computes e for the next step.
// Both depend on replicated values only, so all nodes have the same exponents.
//
// After one huge gradient, e is far too large for the next ones, which would be
// rounded to a few bits or to 0. The ranks find that too (Coarse), and retry with a
// smaller e (Lower).
//
// # Why nothing is lost at the edges
//
// Exponents of tensors live in [−126, 136] and B in [0, 53], so every scale is
// a power of two between 2^−136 and 2^179 and every float32, subnormals
// included, times any of them is a normal float64: scaling never rounds and
// never underflows, in either direction. Subnormals have the exponent field 0
// and fit each grid; with V up to 2^30 they are exact on the finest one. A
// value that overflows its grid may lose bits, but then the attempt is
// discarded.
//
// A total is never −0: accumulators start at +0, and in round-to-nearest
// neither +0 + −0 nor x + −x is −0. Finish adds +0 to what was received, so that
// packing may rely on it.
package exact

import (
	"fmt"
	"math"
	"math/bits"
)

// Exponents are of the form max exponent field − 126, so that |g| < 2^exponent.
const (
	// MinExponent is the smallest exponent of a grid, and that of a sum
	// whose size is still unknown.
	MinExponent = -126
	// NonFinite is the exponent seen in a tensor with a NaN or an Inf.
	NonFinite = 255 - 126
	// None is the exponent seen in a tensor without normal numbers. Such a
	// tensor fits any grid and leaves its exponent unchanged.
	None = math.MinInt16
)

// headroom is added to the exponent seen for the next step's grid: a gradient may
// grow by 2^8 from one step to the next without a retry.
const headroom = 8

// mantissa is the number of bits of an integer that float64 holds exactly.
const mantissa = 53

// Window is one tensor's place in the flat vector: elements [Lo, Hi).
type Window struct{ Lo, Hi int }

// Bits returns B, the size of one rounded term in bits, for a sum of at most the given number of terms: terms · 2^B ≤ 2^53.
func Bits(terms int) int {
	if terms < 1 {
		panic(fmt.Sprintf("exact: a sum of %d terms", terms))
	}
	b := mantissa - bits.Len64(uint64(terms)-1)
	if b < 0 {
		panic(fmt.Sprintf("exact: %d terms leave no bits for each", terms))
	}
	return b
}

// Overflow reports whether some tensor has elements of 2^e or more, so that the
// attempt must be retried with larger exponents or, if FirstNonFinite returns true,
// abandoned. It is false if and only if the sum is exact.
func Overflow(exps, seen []int16) bool {
	mustMatch(exps, seen)
	for i, s := range seen {
		if s == NonFinite || s > exps[i] {
			return true
		}
	}
	return false
}

// Beyond returns by how many powers of two the exponent seen is too large for a grid:
// 0 if it fits, NoNumber for a NaN or an Inf.
func Beyond(seen, e int16) int {
	if seen == NonFinite {
		return NoNumber
	}
	return max(0, int(seen)-int(e))
}

// NoNumber is the result of Beyond for a NaN or an Inf.
const NoNumber = math.MaxInt16

// Raise sets each exponent to max(e, seen), for the retry of an attempt that
// overflowed. It panics if FirstNonFinite returns true for seen.
func Raise(exps, seen []int16) {
	mustBeFinite(exps, seen)
	for i, s := range seen {
		exps[i] = max(exps[i], s)
	}
}

// Commit sets each exponent for the next step, after an attempt that did not
// overflow: max(seen+8, e−1, −126), unchanged for None. So a grid follows a growing
// gradient at once and a shrinking one slowly.
func Commit(exps, seen []int16) {
	mustBeFinite(exps, seen)
	for i, s := range seen {
		if s != None {
			exps[i] = max(s+headroom, exps[i]-1, MinExponent)
		}
	}
}

// MergeSeen sets each exponent in dst to the maximum of dst and src.
func MergeSeen(dst, src []int16) {
	mustMatch(dst, src)
	for i, s := range src {
		dst[i] = max(dst[i], s)
	}
}

// FirstNonFinite returns the first tensor with a NaN or an Inf. An attempt always
// includes every microbatch and tensor, so the result does not depend on which rank
// computed which microbatch.
func FirstNonFinite(seen []int16) (tensor int, ok bool) {
	for i, s := range seen {
		if s == NonFinite {
			return i, true
		}
	}
	return 0, false
}

// StartExponents returns the exponents of n grids at the start of a run.
func StartExponents(n int) []int16 {
	exps := make([]int16, n)
	for i := range exps {
		exps[i] = MinExponent
	}
	return exps
}

// pow2 returns 2^k, for k in the range of normal float64 exponents.
func pow2(k int) float64 {
	return math.Float64frombits(uint64(k+1023) << 52)
}

func mustMatch(a, b []int16) {
	if len(a) != len(b) {
		panic(fmt.Sprintf("exact: exponents of %d and %d tensors", len(a), len(b)))
	}
}

func mustBeFinite(exps, seen []int16) {
	mustMatch(exps, seen)
	if i, bad := FirstNonFinite(seen); bad {
		panic(fmt.Sprintf("exact: tensor %d is not finite", i))
	}
}
