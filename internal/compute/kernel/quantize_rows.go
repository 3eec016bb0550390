package kernel

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

var (
	streamBlocksKernel = define("streamBlocks", streamBlocksGeneric)
	quantizeRowsKernel = define("quantizeRows", quantizeRowsGeneric)
)

const (
	bytesPerBlock  = 16 // of a stream; each serves one element of a row
	blocksAtOnce   = 4  // that the assembly draws
	elementsAtOnce = 8  // that it quantizes
)

// QuantizeRows is Quantize to 4 bits for rows [len(indices), width] of a table. The elements of a row x share a unit.
// Its random numbers depend on its index, and not on which other rows are quantized:
//
//	for j := range x {
//		r := byte j%16 of stream.Block(index * ceil(width/16) + j/16), the least significant byte of a word first
//		q := x[j]/unit, truncated to a multiple of 2^-16
//		x[j] = floor(q + (r+0.5)/256) * unit
//	}
//
// A row with a NaN or an infinity is left as it is. The table must have fewer than 2^32 such blocks.
func QuantizeRows(s *Scratch, rows []float32, indices []uint32, width int, stream rng.Stream) {
	same("QuantizeRows", len(rows), len(indices)*width)
	run := quantizeRowsKernel.run
	if width%elementsAtOnce != 0 {
		run = quantizeRowsGeneric
	}
	const pieceBlocks = 128 // with their elements, they fit in the L1 cache
	blocksPerRow := (width + bytesPerBlock - 1) / bytesPerBlock
	for some := range slices.Chunk(indices, max(1, pieceBlocks/blocksPerRow)) {
		run(rows[:len(some)*width], s.rowNoise.draw(some, blocksPerRow, stream), width, blocksPerRow*bytesPerBlock)
		rows = rows[len(some)*width:]
	}
}

// rowNoise is the memory for the random numbers of QuantizeRows.
type rowNoise struct {
	numbers []uint64 // of the blocks
	bytes   []byte
}

// draw returns the bytes of some consecutive blocks of a stream for each index. They are valid until the next call.
func (r *rowNoise) draw(indices []uint32, blocksPerRow int, stream rng.Stream) []byte {
	numbers := r.numbers[:0]
	for _, index := range indices {
		for j := range blocksPerRow {
			numbers = append(numbers, uint64(index)*uint64(blocksPerRow)+uint64(j))
		}
	}
	for len(numbers)%blocksAtOnce != 0 {
		numbers = append(numbers, 0)
	}
	r.numbers, r.bytes = numbers, slices.Grow(r.bytes[:0], len(numbers)*bytesPerBlock)[:len(numbers)*bytesPerBlock]
	k0, k1 := stream.Key()
	streamBlocksKernel.run(r.bytes, numbers, k0, k1)
	return r.bytes
}

// streamBlocksGeneric stores the blocks of a stream that have some numbers.
func streamBlocksGeneric(dst []byte, numbers []uint64, k0, k1 uint32) {
	stream := rng.OfKey(k0, k1)
	for i, number := range numbers {
		for k, word := range stream.Block(number) {
			binary.LittleEndian.PutUint32(dst[i*bytesPerBlock+4*k:], word)
		}
	}
}

// quantizeRowsGeneric quantizes at least one row. The noise of each begins noiseStride bytes after that of the last.
func quantizeRowsGeneric(rows []float32, noise []byte, width, noiseStride int) {
	for i := range len(rows) / width {
		x, top := rows[i*width:][:width], uint32(leastTopBits)
		for _, v := range x {
			top = max(top, math.Float32bits(v)&absMask32)
		}
		if top >= infinityBits {
			continue
		}
		unit, inverse := quantizationUnit(top, 0)
		for j, r := range noise[i*noiseStride:][:width] {
			// In integers, the sum with the noise is exact, and the shift rounds down.
			scaled := int32(float32(x[j]*inverse) * 0x1p16)
			x[j] = float32((scaled+int32(r)<<8+1<<7)>>16) * unit
		}
	}
}
