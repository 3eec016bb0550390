package step

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// If every rank received every part of a large exchange, its traffic would grow with the number of microbatches. So a
// large exchange is an integer all-reduce, like that of the gradient, in two rounds:
//
//  1. Each microbatch sends a summary in place of its part: a checksum, and the largest exponent of each block.
//  2. All ranks round their parts to the grids of these exponents, and the all-reduce sums the integers.
//
// The checks of exchange_checks.go treat the summary as the part. They also compare the sum of the integers that were
// sent with that of the totals.

// LargeExchange is the length above which an exchange is an integer all-reduce.
const LargeExchange = traced.LargeExchange

const (
	gridBlock = traced.GridBlock
	totalBits = traced.TotalBits

	leastExponent     = -900 // of a grid, so that its inverse is finite
	nonFiniteExponent = math.MaxInt16
)

// sentBytes returns the bytes that a microbatch sends to all ranks in an exchange.
func sentBytes(size exchangeSize) int {
	if size.Values <= LargeExchange {
		return 8*size.Values + size.GatheredBytes
	}
	return 4 + 2*((size.Values+gridBlock-1)/gridBlock) + size.GatheredBytes
}

// appendPart appends the first of these bytes: the part itself, or its summary.
func appendPart(b []byte, part []float64) []byte {
	if len(part) <= LargeExchange {
		return append(b, tensors.Bytes(part)...)
	}
	b = binary.LittleEndian.AppendUint32(b, kernel.CRC32C(0, tensors.Bytes(part)))
	for block := range slices.Chunk(part, gridBlock) {
		b = binary.LittleEndian.AppendUint16(b, uint16(largestExponent(block)))
	}
	return b
}

// largestExponent returns an exponent e such that all values are below 2^e in magnitude.
func largestExponent(values []float64) int16 {
	var largest float64
	for _, x := range values {
		largest = max(largest, math.Abs(x))
	}
	if largest == 0 {
		return leastExponent
	}
	if largest != largest || math.IsInf(largest, 0) {
		return nonFiniteExponent
	}
	_, exponent := math.Frexp(largest)
	return int16(max(exponent, leastExponent))
}

// largeSum is the second round of a large exchange.
type largeSum struct {
	exponents []int16 // of each block, over all microbatches
	termBits  int     // of one microbatch's integers

	// Value i has the elements 2i and 2i+1 in both vectors.
	terms  []float64 // the sum of this rank's integers, and 0
	totals []float32 // the upper and the lower bits of the sum of all
}

// newLargeSum returns the second round for parts of some length, given their summaries by microbatch.
func newLargeSum(length int, summaries [][]byte) *largeSum {
	s := &largeSum{
		exponents: slices.Repeat([]int16{leastExponent}, (length+gridBlock-1)/gridBlock),
		termBits:  totalBits - bits.Len(uint(len(summaries))),
		terms:     make([]float64, 2*length),
		totals:    make([]float32, 2*length),
	}
	for _, summary := range summaries {
		for i := 0; summary != nil && i < len(s.exponents); i++ {
			s.exponents[i] = max(s.exponents[i], int16(binary.LittleEndian.Uint16(summary[4+2*i:])))
		}
	}
	return s
}

// add rounds a part to the grids, and adds it to this rank's terms. It returns the sum of its integers mod 2^64.
func (s *largeSum) add(part []float64) (checksum uint64) {
	for block, exponent := range s.exponents {
		if exponent == nonFiniteExponent {
			continue
		}
		scale := math.Ldexp(1, s.termBits-int(exponent))
		for i := block * gridBlock; i < min((block+1)*gridBlock, len(part)); i++ {
			term := math.RoundToEven(part[i] * scale)
			s.terms[2*i] += term
			checksum += uint64(int64(term))
		}
	}
	return checksum
}

// splitTotals implements allreduce.Op.Finish. Every rank checks the totals itself, so it returns no checksum.
func splitTotals(_, _ int, total []float64, _ [][]byte, out []float32) uint64 {
	for i := 0; i < len(total); i += 2 {
		out[i] = float32(total[i])
		out[i+1] = float32(total[i] - float64(out[i]))
	}
	return 0
}

// result returns the sum of all parts, and the sum of its integers mod 2^64. A block with a value that is not finite
// becomes NaN.
func (s *largeSum) result() (sum []float64, checksum uint64) {
	sum = make([]float64, len(s.totals)/2)
	for block, exponent := range s.exponents {
		unit := math.NaN()
		if exponent != nonFiniteExponent {
			unit = math.Ldexp(1, int(exponent)-s.termBits)
		}
		for i := block * gridBlock; i < min((block+1)*gridBlock, len(sum)); i++ {
			total := float64(s.totals[2*i]) + float64(s.totals[2*i+1])
			if !(math.Abs(total) <= 1<<totalBits) { // it is corrupt, and its conversion would depend on the processor
				total = 1<<totalBits + 1
			}
			integer := int64(total)
			sum[i] = float64(integer) * unit
			checksum += uint64(integer)
		}
	}
	return sum, checksum
}

// PrepareExchange sets up the all-reduce with which the ranks send their Contribution.Exchange. In the second round of
// a large exchange, it has a vector.
func PrepareExchange(op *allreduce.Op, a *Attempt) {
	if s := a.exchanged.large; s != nil {
		op.Vec, op.Out, op.Finish, op.Align, op.Eager = s.terms, s.totals, splitTotals, 2, true
	}
}
