package rowsum

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rowset"
)

// The encoding of a sum is the length of each stripe in 4 bytes, followed by the stripes. All integers are
// little-endian. A stripe is:
//
//	4 bytes     the number of rows
//	each row    in ascending order:
//	              varint   its place in the stripe, minus that of the row before
//	              1 byte   a shift s, plus newSize if the next byte is there
//	              1 byte   a size b, unless it is that of the row before
//	              its values as signed integers of b bits, padded to whole bytes. A total is such an integer times 2^s.
//	8 bytes     the sum of the indices, plus the CRC-32C of the bytes before
//
// One format suits both kinds of steps: the totals of an exact step need about 32 bits, and quantized ones 4 or a few
// more.
const (
	stripeOverhead = 4 + 8
	rowOverhead    = 3 + 1 + 1 // at most
	leastRow       = 1 + 1
	newSize        = 0x80
	leastBits      = 4  // of a value in a row that is not zero; most quantized rows then have the same size
	maxBits        = 55 // of a total, which is at most 2^53, with its sign
)

// MaxEncoded returns the most bytes that Append adds for some rows.
func MaxEncoded(rows, width int) int64 {
	return stripes*(4+stripeOverhead) + int64(rows)*int64(rowOverhead+valueBytes(width, maxBits))
}

func valueBytes(width, size int) int { return (width*size + 7) / 8 }

// Append appends the encoded totals to b.
func (s *Sum) Append(b []byte, parallel ParallelFor) []byte {
	parallel(stripes, s.encodeStripe)
	for i := range s.stripes {
		b = binary.LittleEndian.AppendUint32(b, uint32(len(s.stripes[i].encoded)))
	}
	for i := range s.stripes {
		b = append(b, s.stripes[i].encoded...)
	}
	return b
}

// encode sets stripe.encoded of stripe i.
func (s *Sum) encode(i int) {
	w := s.takeWorkspace()
	defer s.putBack(w)
	p := &s.stripes[i]
	b := binary.LittleEndian.AppendUint32(p.encoded[:0], uint32(len(p.Indices)))
	w.row = resize(w.row, s.width)
	var lastPlace uint64
	var lastSize uint
	for _, position := range w.byIndex(p.Indices, s.tableRows) {
		place := uint64(placeOf(p.Indices[position]))
		shift, size := toIntegers(w.row, p.Values[int(position)*s.width:][:s.width])
		b = binary.AppendUvarint(b, place-lastPlace)
		if size == lastSize {
			b = append(b, byte(shift))
		} else {
			b = append(b, byte(shift)|newSize, byte(size))
		}
		b, lastPlace, lastSize = appendBits(b, w.row, shift, size), place, size
	}
	p.encoded = binary.LittleEndian.AppendUint64(b, p.indexSum+uint64(kernel.CRC32C(0, b)))
}

// toIntegers converts a row of totals, and returns its shift and size. A row that has overflowed its grid may have any
// values, since the attempt is discarded.
func toIntegers(ints []int64, row []float64) (shift, size uint) {
	var anyBit, magnitude int64
	for j, total := range row {
		n := int64(total)
		ints[j], anyBit, magnitude = n, anyBit|n, magnitude|(n^n>>63)
	}
	if anyBit == 0 {
		return 0, 0
	}
	shift = uint(bits.TrailingZeros64(uint64(anyBit)))
	return shift, min(max(uint(bits.Len64(uint64(magnitude>>shift)))+1, leastBits), maxBits)
}

// appendBits appends size bits of each integer, from bit shift on.
func appendBits(b []byte, ints []int64, shift, size uint) []byte {
	end := len(b) + valueBytes(len(ints), int(size))
	out := slices.Grow(b, end-len(b)+8)[:end+8] // each write has 8 bytes
	at, mask := len(b), uint64(1)<<size-1
	var pending uint64
	var count uint // the bits in pending
	for _, n := range ints {
		pending |= uint64(n>>(shift&63)) & mask << (count & 63)
		binary.LittleEndian.PutUint64(out[at:], pending)
		count += size
		at, pending, count = at+int(count/8), pending>>(count&56), count%8
	}
	return out[:end]
}

// cutStripes returns the encoded stripes at the start of b, and the rest of b. Those that b lacks are empty.
func cutStripes(b []byte) (parts [stripes][]byte, rest []byte) {
	if len(b) < 4*stripes {
		return parts, nil
	}
	rest = b[4*stripes:]
	for i := range parts {
		n := binary.LittleEndian.Uint32(b[4*i:])
		if uint64(n) > uint64(len(rest)) {
			return parts, nil
		}
		parts[i], rest = rest[:n], rest[n:]
	}
	return parts, rest
}

// decode fills out, and reports whether b is a valid encoding of stripe i.
func (s *Sum) decode(out *rowset.Rows[float64], i int, b []byte) (ok bool) {
	if len(b) < stripeOverhead {
		return false
	}
	count, end := binary.LittleEndian.Uint32(b), len(b)-8
	if uint64(count) > uint64(min((end-4)/leastRow, s.tableRows/stripes+runRows)) {
		return false
	}
	out.Indices, out.Values = resize(out.Indices, int(count)), resize(out.Values, int(count)*s.width)
	at, place := 4, uint64(0)
	var size uint
	for k := range out.Indices {
		gap, n := binary.Uvarint(b[at : at+3]) // the checksum follows, so 8 bytes are there
		if n <= 0 {
			return false
		}
		shift := uint(b[at+n])
		at += n + 1
		if shift >= newSize {
			shift, size, at = shift-newSize, uint(b[at]), at+1
		}
		place += gap
		index, next := indexAt(i, place), at+valueBytes(s.width, int(size))
		if next > end || size > maxBits || index >= uint64(s.tableRows) {
			return false
		}
		out.Indices[k] = uint32(index)
		readBits(out.Values[k*s.width:][:s.width], b[at:], shift, size)
		at = next
	}
	return at == end && sumOf(out.Indices)+uint64(kernel.CRC32C(0, b[:end])) == binary.LittleEndian.Uint64(b[end:])
}

// nibbles holds the signed integers of 4 bits.
var nibbles = [16]float64{0, 1, 2, 3, 4, 5, 6, 7, -8, -7, -6, -5, -4, -3, -2, -1}

// readBits is the inverse of appendBits. b has at least 8 bytes after the values.
func readBits(row []float64, b []byte, shift, size uint) {
	if size == 0 {
		clear(row)
		return
	}
	if size == leastBits && len(row)%2 == 0 { // fast path for a quantized row
		scale := float64(int64(1) << (shift & 63))
		for j, pair := range b[:len(row)/2] {
			row[2*j], row[2*j+1] = nibbles[pair&15]*scale, nibbles[pair>>4]*scale
		}
		return
	}
	unused := (64 - size) & 63
	var bit uint
	for j := range row {
		word := binary.LittleEndian.Uint64(b[bit/8:]) >> (bit % 8)
		row[j] = float64(int64(word<<unused) >> unused << (shift & 63))
		bit += size
	}
}
