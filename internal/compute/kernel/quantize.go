package kernel

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

var quantizeKernel = define("quantize", quantizeGeneric)

// QuantizeBlock is the number of elements that share a unit in Quantize.
const QuantizeBlock = 64

// Quantize rounds elements at, at+1, ... of a vector stochastically to signed integers of 4 to 8 bits times a power of
// two, so that the expected value of each stays the same. Blocks begin at the multiples of QuantizeBlock in the vector,
// and are cut at the ends of x. For each block b:
//
//	unit := the least power of two with max(2^-100, |x[i]|) ≤ 7 * 2^(bits-4) * unit for all i of the block
//	for i, j := range its elements and their places in the block {
//		r := the lower 16 bits of s.Uint32(32*b + j) if j < 32, else the upper 16 bits of s.Uint32(32*b + j-32)
//		x[i] = floor(x[i]/unit + (r+0.5)/65536) * unit
//	}
//
// Every operation is rounded to float32. A block with a NaN or an infinity is left as it is.
func Quantize(x []float32, at, bits int, s rng.Stream) {
	k0, k1 := s.Key()
	finer := uint32(bits-4) << 23
	for len(x) > 0 {
		skip, first := at%QuantizeBlock, uint64(at/QuantizeBlock*philoxPerBlock)
		n := min(len(x), quantizePiece) &^ (QuantizeBlock - 1)
		if skip == 0 && n > 0 {
			quantizeKernel.run(x[:n], k0, k1, first, finer)
		} else {
			var block [QuantizeBlock]float32
			n = copy(block[skip:], x)
			quantizeGeneric(block[:], k0, k1, first, finer)
			copy(x, block[skip:skip+n])
		}
		x, at = x[n:], at+n
	}
}

const (
	philoxPerBlock = QuantizeBlock / 8 // blocks of the stream that a block of elements takes
	quantizePiece  = 8192              // elements of one call of assembly
	infinityBits   = 0x7f800000
	leastTopBits   = (127 - 100) << 23
)

// quantizeGeneric quantizes whole blocks. Random numbers begin at block first of the stream.
func quantizeGeneric(x []float32, k0, k1 uint32, first uint64, finer uint32) {
	s := rng.OfKey(k0, k1)
	for ; len(x) > 0; x, first = x[QuantizeBlock:], first+philoxPerBlock {
		block, top := (*[QuantizeBlock]float32)(x), uint32(leastTopBits)
		for _, v := range block {
			top = max(top, math.Float32bits(v)&absMask32)
		}
		if top >= infinityBits {
			continue
		}
		unit, inverse := quantizationUnit(top, finer)
		round := func(v float32, r uint32) float32 {
			noise := float32(float32(2*r+1) * 0x1p-17)
			return float32(math.Floor(float64(float32(v*inverse)+noise))) * unit
		}
		for i := range philoxPerBlock {
			for k, word := range s.Block(first + uint64(i)) {
				j := 4*i + k
				block[j], block[j+32] = round(block[j], word&0xffff), round(block[j+32], word>>16)
			}
		}
	}
}

// quantizationUnit returns the unit of some values, and its inverse. top holds the bits of their largest magnitude.
// finer is subtracted from the bits of the unit that integers of 4 bits would have.
func quantizationUnit(top, finer uint32) (unit, inverse float32) {
	bits := (top+0x1fffff)&infinityBits - 2<<23 - finer // a mantissa above 1.75 carries into the exponent
	return math.Float32frombits(bits), math.Float32frombits(254<<23 - bits)
}
