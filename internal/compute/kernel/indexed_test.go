package kernel

import (
	"slices"
	"testing"
)

// someIndices returns indices below rows, which may repeat.
func (s *source) someIndices(n, rows int) (indices []uint32) {
	for range n {
		indices = append(indices, uint32(s.below(rows)))
	}
	return indices
}

func TestRowsMoveByTheirIndices(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(23)
		for _, width := range []int{1, 3, 4, 8, 16, 17, 31, 40, 900} {
			for _, n := range []int{0, 1, 48, 49, 70} {
				const tableRows = 11
				indices := src.someIndices(n, tableRows)
				old := [][]float32{src.nasty(tableRows*width, n%2 == 0), src.nasty(n*width, n%2 == 0)}
				check := func(name string, fast func(table, rows []float32), slow func(inTable, inRows *float32)) {
					expectAll(t, name, old, func(x [][]float32) { fast(x[0], x[1]) }, func(x [][]float32) {
						for i := range x[1] {
							slow(&x[0][int(indices[i/width])*width+i%width], &x[1][i])
						}
					})
				}
				check("GatherRows",
					func(table, rows []float32) { GatherRows(rows, table, indices, width) },
					func(inTable, inRows *float32) { *inRows = *inTable })
				check("ScatterRows",
					func(table, rows []float32) { ScatterRows(table, rows, indices, width) },
					func(inTable, inRows *float32) { *inTable = *inRows })
				check("AddToRows",
					func(table, rows []float32) { AddToRows(table, rows, indices, width) },
					func(inTable, inRows *float32) { *inTable = quiet32(*inTable + *inRows) })
				checkAddToRowsF64(t, indices, tableRows, width)
			}
		}
	})
}

func checkAddToRowsF64(t *testing.T, indices []uint32, tableRows, width int) {
	got, want := make([]float64, tableRows*width), make([]float64, tableRows*width)
	rows := make([]float64, len(indices)*width)
	for i := range rows {
		rows[i] = 0x1p40 + float64(i)
		want[int(indices[i/width])*width+i%width] += rows[i]
	}
	AddToRowsF64(got, rows, indices, width)
	if !slices.Equal(got, want) {
		t.Errorf("AddToRowsF64 is wrong for %d rows of %d", len(indices), width)
	}
	GatherRowsF64(rows, want, indices, width)
	for i, x := range rows {
		if x != want[int(indices[i/width])*width+i%width] {
			t.Fatalf("GatherRowsF64 is wrong for %d rows of %d", len(indices), width)
		}
	}
}

func TestAnIndexBeyondTheTablePanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("GatherRows read row 2 of a table with two rows")
		}
	}()
	GatherRows(make([]float32, 8), make([]float32, 11), []uint32{0, 2}, 4)
}
