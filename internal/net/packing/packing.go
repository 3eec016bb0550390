// Package packing is the low-level lossless compression of all-reduce vectors; most users don't need it.
//
// Partial sums are integers in float64, results are float32. Their bits are far from
// random: neighbours in a gradient are of similar size, a sum of a few float32 ends in
// many zeros, and the rows of an embedding that no sample has used are zero. So a block
// of 64 elements stores once what its elements have in common:
//
//	           ┌sign┬─ exponent ─┬────────── mantissa ──────────┐
//	element    │ s  │ 10000101100│ 0110111001…1010110000000…0000│
//	           └────┴────┬───────┴──────────────┬───────────────┘
//	                     │ less the least       │ less the zeros that all
//	                     │ of the block         │ elements of the block end in
//	             ┌────┬──┴─┬────────────────────┴─┐
//	code         │ s  │ 101│ 0110111001…1010110  │  w bits, the same for all 64
//	             └────┴────┴──────────────────────┘
//
// Only +0 has the code 0: the smallest exponent is taken one lower if an element would
// have no other bit. A block of +0 only takes one byte.
//
// All values are restored bit for bit, also NaN, Inf, -0 and fractions, which an attempt
// that overflows may contain. They only take more space: 515 bytes for a block of 64
// arbitrary float64. bench/experiments.md has the sizes of real gradients.
//
// # Format
//
// The elements of a vector, in order, in blocks of 64; the last block may have fewer.
// Numbers of more than a byte are little-endian.
//
//	block  = 0                            all elements are +0
//	       | header code⁸ … code⁸         w bytes per group of up to eight elements
//	header = w + drop·2^7 + base·2^13     3 bytes; w from 1 to 64
//	code⁸  = the w/8 lowest bytes of eight codes, one code after the other,
//	         then w%8 bytes, of which the i-th has bit 8·(w/8)+i of each code,
//	         that of the first code lowest
//
// The highest of a code's w bits is the sign s. With m for the others, the element's
// bits are s·2^63 if m is 0 (+0 or -0), otherwise s·2^63 xor m·2^drop + base·2^52, mod
// 2^64. A float32 is treated as the upper half of 64 bits: its exponent begins at bit
// 55, so 55 replaces 52, and drop is at least 32. Codes after the last element are 0.
//
// Every processor packs a vector to the same bytes. A decoder accepts any block in which
// w + drop is at most 64, drop at most 52 (55) and base has 11 (8) bits. It never reads
// or writes outside of its arguments, and allocates nothing but its error.
//
// # Quantized vectors
//
// By default, a job with sync sends vectors of four bits per element, which take five in this format. For slow
// links, [Coder] writes them in a second format, with a Huffman code. The decoders read both.
package packing

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// MaxInts returns the maximum number of bytes that AppendInts adds for n elements.
func MaxInts(n int) int { return kernel.PackMax64(n) }

// MaxFloats returns the maximum number of bytes that AppendFloats adds for n elements.
func MaxFloats(n int) int { return kernel.PackMax32(n) }

// AppendInts appends packed v to dst. It allocates only if dst has no spare capacity for
// MaxInts(len(v)) bytes and 64 more, all of which it may overwrite.
func AppendInts(dst []byte, v []float64) []byte { return kernel.Pack64(dst, v) }

// AppendFloats appends packed v to dst. It allocates only if dst has no spare capacity for
// MaxFloats(len(v)) bytes and 64 more, all of which it may overwrite.
func AppendFloats(dst []byte, v []float32) []byte { return kernel.Pack32(dst, v) }

// AddInts adds the elements packed in src to acc. A sum that is NaN becomes
// 0x7ff8000000000000, as everywhere in package kernel. If src is not exactly len(acc)
// elements, it returns an error, and acc may be partly modified.
func AddInts(acc []float64, src []byte) error {
	if isCoded(src) {
		return decodeCoded(acc, src, true, kernel.UnpackAdd64)
	}
	done, read := kernel.UnpackAdd64(acc, src)
	return check(done, len(acc), src[read:], kernel.PackFault64)
}

// DecodeInts sets dst to the elements packed in src. If src is not exactly len(dst)
// elements, it returns an error, and dst may be partly modified.
func DecodeInts(dst []float64, src []byte) error {
	if isCoded(src) {
		return decodeCoded(dst, src, false, kernel.Unpack64)
	}
	done, read := kernel.Unpack64(dst, src)
	return check(done, len(dst), src[read:], kernel.PackFault64)
}

// DecodeFloats is DecodeInts for the output of AppendFloats.
func DecodeFloats(dst []float32, src []byte) error {
	if isCoded(src) {
		return decodeCoded(dst, src, false, kernel.Unpack32)
	}
	done, read := kernel.Unpack32(dst, src)
	return check(done, len(dst), src[read:], kernel.PackFault32)
}

// check returns an error if fewer than n elements were unpacked, or if bytes are left over.
func check(done, n int, rest []byte, fault func(src []byte, n int) string) error {
	switch {
	case done < n:
		return fmt.Errorf("packing: block %d, elements [%d, %d) of %d: %s",
			done/kernel.PackBlock, done, min(done+kernel.PackBlock, n), n, fault(rest, n-done))
	case len(rest) > 0:
		return fmt.Errorf("packing: %d trailing bytes after the last of %d elements", len(rest), n)
	}
	return nil
}
