package kernel

import "encoding/binary"

var addNibbleRowsKernel = define("addNibbleRows", addNibbleRowsGeneric)

// A PackedRow locates a row of signed integers in a string of bytes. The integers have Size bits each, and begin at
// the least significant bit of the first byte.
type PackedRow struct {
	Row    uint32 // of the table to which it is added
	Offset uint32 // of its first byte
	Shift  uint16 // a value is an integer times 2^Shift; less than 64
	Size   uint16 // at most MaxPackedSize
}

// MaxPackedSize is the largest size of a PackedRow: such an integer lies within eight bytes.
const MaxPackedSize = 57

// The assembly adds rows whose integers have 4 bits, at least four at a time.
const (
	nibbleSize    = 4
	nibblesAtOnce = 4
)

// AddPackedRows adds packed rows to table [any, width], which holds the rows from first on. It stops at the first one
// that is not in the table, and returns the rest. packed must have at least 8 bytes after each row.
//
//	for _, r := range rows {
//		table[r.Row-first, j] += float64(integer j of r) * 2^r.Shift
//	}
//
// The table must have no NaN.
func AddPackedRows(table []float64, first uint32, packed []byte, rows []PackedRow, width int) (rest []PackedRow) {
	tableRows, most := uint32(len(table)/width), max(1, pieceElements/width)
	if width%nibblesAtOnce != 0 {
		most = 0
	}
	lastOffset := int64(len(packed) - width/2 - 8)
	for len(rows) > 0 && rows[0].Row-first < tableRows {
		n := 0
		for _, r := range rows[:min(most, len(rows))] {
			if r.Size != nibbleSize || r.Row-first >= tableRows || int64(r.Offset) > lastOffset {
				break
			}
			n++
		}
		if n > 0 {
			addNibbleRowsKernel.run(table, packed, rows[:n], uint64(first), width)
			rows = rows[n:]
			continue
		}
		addPackedRow(table[int(rows[0].Row-first)*width:][:width], packed, rows[0])
		rows = rows[1:]
	}
	return rows
}

func addPackedRow(sums []float64, packed []byte, r PackedRow) {
	if r.Size == 0 {
		return
	}
	b, size, unit := packed[r.Offset:], uint(r.Size), float64(uint64(1)<<r.Shift)
	unused := (64 - size) & 63
	var bit uint
	for j := range sums {
		word := binary.LittleEndian.Uint64(b[bit/8:]) >> (bit % 8)
		sums[j] += float64(float64(int64(word<<unused)>>unused) * unit)
		bit += size
	}
}

// nibbles holds the signed integers of 4 bits.
var nibbles = [16]float64{0, 1, 2, 3, 4, 5, 6, 7, -8, -7, -6, -5, -4, -3, -2, -1}

func addNibbleRowsGeneric(table []float64, packed []byte, rows []PackedRow, first uint64, width int) {
	for _, r := range rows {
		sums, unit := table[int(r.Row-uint32(first))*width:][:width], float64(uint64(1)<<r.Shift)
		for j, pair := range packed[r.Offset:][:width/2] {
			sums[2*j] += float64(nibbles[pair&15] * unit)
			sums[2*j+1] += float64(nibbles[pair>>4] * unit)
		}
	}
}
