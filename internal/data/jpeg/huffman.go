package jpeg

import "encoding/binary"

// peek is how many bits of a code are looked up at once.
const peek = 10

// codes decodes one Huffman table. Its lookup table is indexed by the next bits of the stream; an entry holds:
//
//	bits 0-7    length of the code plus the coefficient's bits, at most 31
//	bits 8-15   distance to the next coefficient
//	bits 16-31  mask of the coefficient's bits
//
// An entry is 0 if the code is longer than peek bits, or invalid in a baseline file.
type codes struct {
	lookup [1 << peek]uint32
	// By code length: the first code after those of that length, and the offset from a code to its symbol index. Codes are compared
	// left-aligned in 16 bits.
	after   [18]uint32
	offset  [17]int32
	symbols [256]byte
	ac      bool // symbols also encode a run of zeros
	defined bool
}

// huffman parses a DHT segment.
func (d *decoder) huffman(b []byte) bool {
	for len(b) > 17 {
		kind, id, counts := b[0]>>4, b[0]&15, b[1:17]
		n := 0
		for _, c := range counts {
			n += int(c)
		}
		if kind > 1 || id > 1 || n == 0 || n > 256 || len(b) < 17+n {
			return false
		}
		if !d.tables[kind][id].define(counts, b[17:17+n], kind == 1) {
			return false
		}
		b = b[17+n:]
	}
	return len(b) == 0
}

// define builds the table from the number of codes of each length and the symbols.
func (c *codes) define(counts, symbols []byte, ac bool) bool {
	*c = codes{defined: true, ac: ac}
	copy(c.symbols[:], symbols)
	code, index := 0, 0
	for i, count := range counts {
		length := i + 1
		c.offset[length] = int32(index - code)
		for range count {
			if code >= 1<<length {
				return false
			}
			if length <= peek {
				c.fill(code, length, symbols[index])
			}
			code, index = code+1, index+1
		}
		c.after[length] = uint32(code) << (16 - length)
		code <<= 1
	}
	c.after[17] = 1 << 16
	return true
}

// fill enters a code that is short enough for the lookup table.
func (c *codes) fill(code, length int, symbol byte) {
	e, entries := c.entry(length, symbol), c.lookup[code<<(peek-length):(code+1)<<(peek-length)]
	for i := range entries {
		entries[i] = e
	}
}

// maxBits is the maximum number of bits of a coefficient.
const maxBits = 15

// AC symbols that do not encode a coefficient.
const endOfBlock, sixteenZeros = 0x00, 0xf0

// entry returns the entry for a code of some length.
func (c *codes) entry(length int, symbol byte) uint32 {
	forward, size := 1, int(symbol)
	switch {
	case !c.ac:
	case symbol == endOfBlock:
		forward = 64
	case symbol&15 == 0 && symbol != sixteenZeros: // only progressive files have them
		return 0
	default:
		forward, size = int(symbol>>4)+1, int(symbol&15)
	}
	if size > maxBits {
		return 0
	}
	return uint32((1<<size-1)<<16 | forward<<8 | (length + size))
}

// valueOf returns the coefficient that follows the code of entry e in bits. A leading 0 means a negative value. It is
// branch-free, since the sign is unpredictable.
func valueOf(e uint32, bits uint64) int32 {
	ones := int32(e >> 16)
	v := int32(bits>>(-e&63)) & ones
	return v - ones&((2*v-ones-1)>>31)
}

// long returns the entry for a code that is too long for the lookup table, or 0 if the code is invalid.
func (c *codes) long(bits uint64) uint32 {
	code, length := uint32(bits>>48), peek
	for code >= c.after[length] {
		length++
	}
	if length == peek || length > 16 {
		return 0
	}
	return c.entry(length, c.symbols[(int32(code>>(16-length))+c.offset[length])&255])
}

// reader reads the bits between two markers.
type reader struct {
	bits uint64 // upcoming bits, most significant first
	n    int    // number of valid bits
	next int    // index into data of what follows them
	data []byte // without stuffing, and with padding at its end
}

// padding is the number of zero bytes at the end of reader.data.
const padding = 16

// more refills bits and n to at least 56 valid bits.
func (r *reader) more(bits uint64, n int) (uint64, int) {
	if r.next+8 > len(r.data) {
		r.next = len(r.data) - 8 // read past the end, which ended detects
	}
	bits |= binary.BigEndian.Uint64(r.data[r.next:]) >> (n & 63)
	r.next += (63 - n) >> 3
	return bits, n | 56
}

// ended reports whether all whole bytes have been read, and no more.
func (r *reader) ended() bool {
	read := 8*r.next - r.n
	left := 8*(len(r.data)-padding) - read
	return left >= 0 && left < 8
}
