package table

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// splitAt appends the parts of a row between the separators. It tests eight bytes at a time, since most fields are too
// short for [bytes.IndexByte].
func splitAt(sep byte, row []byte, dst [][]byte) [][]byte {
	const ones, lowBits, longField = 0x0101010101010101, 0x7f7f7f7f7f7f7f7f, 32
	begin, at := 0, 0
	for ; at+8 <= len(row); at += 8 {
		word := binary.LittleEndian.Uint64(row[at:]) ^ ones*uint64(sep)
		found := ^(word&lowBits + lowBits | word | lowBits) // the highest bit of each byte that is 0
		if found == 0 && at-begin >= longField {
			n := bytes.IndexByte(row[at:], sep)
			if n < 0 {
				return append(dst, row[begin:])
			}
			at += n - 8
		}
		for ; found != 0; found &= found - 1 {
			end := at + bits.TrailingZeros64(found)/8
			dst, begin = append(dst, row[begin:end:end]), end+1
		}
	}
	for ; at < len(row); at++ {
		if row[at] == sep {
			dst, begin = append(dst, row[begin:at:at]), at+1
		}
	}
	return append(dst, row[begin:])
}
