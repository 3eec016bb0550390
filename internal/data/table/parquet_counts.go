package table

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// In two encodings of Parquet, a few bytes can stand for billions of values, which the library's decoders allocate.
// This file compares these counts with the header of the page first.

var errManyValues = errors.New("it has more values than its header declares")

// runsOf returns the runs that hold the first n values of some bits each, in the hybrid of RLE and bit-packing.
func runsOf(content []byte, bits, n int) ([]byte, error) {
	const padding = 4096 // values; writers fill their last run up to 512 at most
	end := uint64(0)
	for left := int64(n); left > 0 && end < uint64(len(content)); {
		head, size := binary.Uvarint(content[end:])
		if size <= 0 {
			return nil, io.ErrUnexpectedEOF
		}
		values, bytes := head>>1, min(head>>1, 1)*uint64(bits+7)/8
		if isPacked := head&1 != 0; isPacked {
			groups := min(values, 1<<32)
			values, bytes = 8*groups, groups*uint64(bits)
			needed := (min(values, uint64(left))*uint64(bits) + 7) / 8 // a writer may omit the padding
			if end+uint64(size)+needed > uint64(len(content)) {
				return nil, io.ErrUnexpectedEOF
			}
		}
		if values > uint64(left)+padding {
			return nil, errManyValues
		}
		left, end = left-int64(values), end+uint64(size)+bytes
	}
	return content[:min(end, uint64(len(content)))], nil
}

// skipDeltas returns what follows a list in the encoding DELTA_BINARY_PACKED, which may have n values of some bits.
// Some writers omit the padding of its last miniblock. missing is the size of that in bytes.
func skipDeltas(content []byte, n int, bits byte) (rest []byte, missing int, err error) {
	const maxBlock = 1 << 16 // values, as in the library
	w := thriftWalker{rest: content}
	block, miniblocks, count := w.unsigned(), w.unsigned(), w.unsigned()
	w.signed() // the first value
	switch {
	case count > uint64(n):
		return nil, 0, errManyValues
	case block > maxBlock || miniblocks == 0 || miniblocks > block:
		return nil, 0, errors.New("its blocks of deltas have an invalid size")
	}
	each := block / miniblocks
	for done := uint64(1); done < count && w.err == nil; {
		w.signed() // the least delta
		widths := w.rest[:min(miniblocks, uint64(len(w.rest)))]
		w.skip(uint64(len(widths)))
		for i := 0; i < len(widths) && done < count; i, done = i+1, done+each {
			if widths[i] > bits {
				return nil, 0, fmt.Errorf("its deltas have %d bits, but at most %d are valid", widths[i], bits)
			}
			width := uint64(widths[i])
			needed, whole := (min(each, count-done)*width+7)/8, each*width/8
			present := min(whole, uint64(len(w.rest)))
			w.skip(max(needed, present))
			missing += int(whole - present)
		}
	}
	return w.rest, missing, w.err
}
