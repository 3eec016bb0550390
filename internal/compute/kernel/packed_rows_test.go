package kernel

import (
	"math"
	"slices"
	"testing"
)

// appendPacked appends integers of some bits each, one bit at a time.
func appendPacked(b []byte, ints []int64, size int) []byte {
	start := len(b)
	b = append(b, make([]byte, (len(ints)*size+7)/8)...)
	for bit := range len(ints) * size {
		b[start+bit/8] |= byte(ints[bit/size]>>(bit%size)&1) << (bit % 8)
	}
	return b
}

func TestPackedRowsAreAddedUntilOneIsNotInTheTable(t *testing.T) {
	const first, tableRows, inTable = 5, 7, 90
	each(t, func(t *testing.T) {
		src := source(31)
		for _, width := range []int{1, 3, 4, 8, 12, 16, 17, 40, 1024} {
			got, want := make([]float64, tableRows*width), make([]float64, tableRows*width)
			var packed []byte
			var rows []PackedRow
			for i := range inTable {
				r := PackedRow{Row: uint32(first + src.below(tableRows)), Offset: uint32(len(packed))}
				r.Shift, r.Size = uint16(src.below(64)), nibbleSize
				if i < inTable/2 && src.below(2) == 0 {
					r.Size = uint16(src.below(MaxPackedSize + 1))
				}
				ints := make([]int64, width)
				for j := 0; j < width && r.Size > 0; j++ {
					ints[j] = int64(src.next()) >> (64 - r.Size)
					want[int(r.Row-first)*width+j] += math.Ldexp(float64(ints[j]), int(r.Shift))
				}
				packed, rows = appendPacked(packed, ints, int(r.Size)), append(rows, r)
			}
			packed = append(packed, make([]byte, 8)...)
			rows = append(rows, PackedRow{Row: first + tableRows, Size: nibbleSize}, rows[0])

			rest := AddPackedRows(got, first, packed, rows, width)
			if !slices.Equal(rest, rows[inTable:]) || !slices.Equal(got, want) {
				t.Fatalf("width %d: the sums are %v, want %v; the rest is %v", width, got, want, rest)
			}
		}
	})
}

func TestPackedRowsBeforeTheTableAreNotAdded(t *testing.T) {
	each(t, func(t *testing.T) {
		table, packed := make([]float64, 8), append([]byte{0x21, 0xf3}, make([]byte, 8)...)
		for _, rows := range [][]PackedRow{nil, {{Row: 4, Size: nibbleSize}}} {
			if rest := AddPackedRows(table, 5, packed, rows, 4); len(rest) != len(rows) {
				t.Errorf("the rest of %v is %v", rows, rest)
			}
		}
		AddPackedRows(table, math.MaxUint32, packed, []PackedRow{{Size: nibbleSize}}, 4) // the difference wraps around
		if want := []float64{0, 0, 0, 0, 1, 2, 3, -1}; !slices.Equal(table, want) {
			t.Errorf("the table is %v, want %v", table, want)
		}
	})
}

func TestAPackedRowBeyondItsBytesPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("AddPackedRows read 8 bytes from byte 9 of 16")
		}
	}()
	AddPackedRows(make([]float64, 16), 0, make([]byte, 16), []PackedRow{{Offset: 9, Size: nibbleSize}}, 16)
}
