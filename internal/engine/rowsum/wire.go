package rowsum

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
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
	var order []uint32
	w.indices, order = w.sort(w.indices, p.Indices, i, s.tableRows)
	b := binary.LittleEndian.AppendUint32(p.encoded[:0], uint32(len(order)))
	w.row = resize(w.row, s.width)
	var lastPlace uint64
	var lastSize uint
	var gathered []float64 // the totals of the next rows; gathering many overlaps their cache misses
	for k, index := range w.indices {
		if len(gathered) == 0 {
			some := order[k:min(k+s.rowsAtOnce(), len(order))]
			w.totals = resize(w.totals, len(some)*s.width)
			kernel.GatherRowsF64(w.totals, p.Values, some, s.width)
			gathered = w.totals
		}
		place := uint64(placeOf(index))
		shift, size := toIntegers(w.row, gathered[:s.width])
		gathered = gathered[s.width:]
		b = binary.AppendUvarint(b, place-lastPlace)
		if size == lastSize {
			b = append(b, byte(shift))
		} else {
			b = append(b, byte(shift)|newSize, byte(size))
		}
		b, lastPlace, lastSize = appendBits(b, w.row, shift, size), place, size
	}
	checksum := p.indexSum + uint64(kernel.CRC32C(0, b))
	if !isSorted(p.Indices, w.indices, order) {
		checksum += spoiler
	}
	p.encoded = binary.LittleEndian.AppendUint64(b, checksum)
}

// toIntegers converts a row of totals, and returns its shift and size. A row that has overflowed its grid may have any
// values, since the attempt is discarded.
//
// Inlined into encode, its loop would keep its variables in memory.
//
//go:noinline
func toIntegers(ints []int64, row []float64) (shift, size uint) {
	var anyBit, magnitude int64
	ints = ints[:len(row)]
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
	if size == leastBits && len(ints)%2 == 0 {  // fast path for a quantized row
		pairs := out[len(b):end]
		for j := range pairs {
			pairs[j] = byte(ints[2*j]>>(shift&63))&15 | byte(ints[2*j+1]>>(shift&63))<<4
		}
		return out[:end]
	}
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

// A message is a stripe as a rank has encoded it.
type message struct {
	bytes    []byte
	rows     []kernel.PackedRow // in ascending order
	left     []kernel.PackedRow // those of the rows that are not merged yet
	indexSum uint64             // what their indices must add up to, unless the bytes are corrupt
}

// decode finds the rows in b, and reports whether it has the form of stripe i. The Row of each is its place.
func (s *Sum) decode(m *message, i int, b []byte) (ok bool) {
	if len(b) < stripeOverhead {
		return false
	}
	count, end := binary.LittleEndian.Uint32(b), len(b)-8
	if uint64(count) > uint64(min((end-4)/leastRow, s.tableRows/stripes+runRows)) {
		return false
	}
	m.bytes, m.rows = b, resize(m.rows, int(count))
	m.indexSum = binary.LittleEndian.Uint64(b[end:]) - uint64(kernel.CRC32C(0, b[:end]))

	rows, at := m.rows, 4
	var place uint64
	var size uint16
	var rowBytes int
	for k := range rows {
		head := binary.LittleEndian.Uint64(b[at:]) // the checksum follows, so 8 bytes are there
		gap, n := readGap(head)
		shift := uint8(head >> (8 * n & 63))
		at += int(n) + 1
		if shift >= newSize {
			shift, size = shift-newSize, uint16(b[at])
			at, rowBytes = at+1, valueBytes(s.width, int(size))
		}
		place += gap
		rows[k] = kernel.PackedRow{Row: uint32(place), Offset: uint32(at), Shift: uint16(shift % 64), Size: size}
		if at += rowBytes; at > end || size > maxBits {
			return false
		}
	}
	return at == end && (count == 0 || indexAt(i, place) < uint64(s.tableRows))
}

// readGap returns the varint of up to 3 bytes with which a word begins, and its length. Gaps of one and of two bytes
// are both common, so it tells them apart without a branch. For a longer varint, the gap is beyond any table.
func readGap(word uint64) (gap, length uint64) {
	if word&0x8080 == 0x8080 {
		return word&0x7f | word>>1&0x3f80 | word>>2&0x3fc000, 3
	}
	hasSecond := word >> 7 & 1
	return word&0x7f | word>>1&0x3f80&-hasSecond, 1 + hasSecond
}
