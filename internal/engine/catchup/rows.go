package catchup

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/rowsum"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/nn"
)

// A log entry has the mean gradients of the sparse tables in a vector of its own. For each table, it holds the number
// of rows, their indices in ascending order, and their values. A table has at most 2^24 rows, so float32 is exact.

// packRows returns that vector, which is equal on all members. It is nil if there are no tables.
func packRows(tables []nn.SparseTable, means [][]rowsum.Rows) (packed []float32) {
	for i, parts := range means {
		width := tables[i].Shape[1]
		var order []uint64 // the index of a row in the upper half, and its position in values in the lower one
		var values []float32
		for _, part := range parts {
			for _, index := range part.Indices {
				order = append(order, uint64(index)<<32|uint64(len(order)))
			}
			values = append(values, part.Values...)
		}
		slices.Sort(order)
		packed = append(slices.Grow(packed, 1+len(order)+len(values)), float32(len(order)))
		for _, row := range order {
			packed = append(packed, float32(row>>32))
		}
		for _, row := range order {
			packed = append(packed, values[int(uint32(row))*width:][:width]...)
		}
	}
	return packed
}

// MaxRowElements returns an upper bound of the length of that vector.
func MaxRowElements(t *step.Task) (n int) {
	n = step.MaxCarriedLen(t)
	for _, table := range t.Trained.SparseTables() {
		n += 1 + table.Shape[0] + table.Len
	}
	return n
}

var errInvalidRows = errors.New("its rows do not suit the model's sparse tables")

// splitRows returns the two parts of the second vector of an attempt's log entry: see step.Gradient.
func splitRows(t *step.Task, a *step.Attempt, rows []float32) (means [][]rowsum.Rows, carried []float32, err error) {
	end := len(rows) - step.CarriedLen(t, a)
	if end < 0 {
		return nil, nil, errors.New("it lacks the values of the program")
	}
	var tables []nn.SparseTable
	if a.Kind == step.Update {
		tables = t.Trained.SparseTables()
	}
	means, err = unpackRows(tables, rows[:end])
	return means, rows[end:], err
}

// unpackRows is the inverse of packRows. The result shares the memory of packed.
func unpackRows(tables []nn.SparseTable, packed []float32) (means [][]rowsum.Rows, err error) {
	const rowsPerPart = 1024 // which threads can update in parallel
	for _, table := range tables {
		width := table.Shape[1]
		if len(packed) == 0 || !isBelow(packed[0], (len(packed)-1)/(1+width)+1) {
			return nil, errInvalidRows
		}
		indices := make([]uint32, int(packed[0]))
		for k := range indices {
			x := packed[1+k]
			if !isBelow(x, table.Shape[0]) || k > 0 && x <= packed[k] {
				return nil, errInvalidRows
			}
			indices[k] = uint32(x)
		}
		packed = packed[1+len(indices):]

		var parts []rowsum.Rows
		for some := range slices.Chunk(indices, rowsPerPart) {
			parts = append(parts, rowsum.Rows{Indices: some, Values: packed[:len(some)*width]})
			packed = packed[len(some)*width:]
		}
		means = append(means, parts)
	}
	if len(packed) > 0 {
		return nil, errInvalidRows
	}
	return means, nil
}

// isBelow reports whether x is an integer from 0 to limit-1.
func isBelow(x float32, limit int) bool {
	return x >= 0 && float64(x) < float64(limit) && x == float32(int(x))
}
