package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// cast returns aligned memory as elements of a type.
func cast[T program.Element](b []byte) []T { return program.View[T](b) }

// A mover copies the elements of an array from one layout to another. It treats the array as a sequence of matrices,
// which are its last two axes after merging.
type mover struct {
	size     int    // of an element, in bytes
	to, from layout // of the first elements of the matrices
	matrix   block
	adds     bool // it adds float32 to the destination, instead of copying
}

// A block is a matrix to be copied, with its strides in the destination and in the source.
type block struct {
	rows, cols       int
	toRow, toCol     int
	fromRow, fromCol int
}

func newMover(typ program.Type, to, from layout) *mover {
	to, from = strided.MergeTogether(to, from)
	m := &mover{size: typ.Size(), to: to, from: from}
	m.matrix.cols, m.matrix.toCol, m.matrix.fromCol = m.takeLastAxis()
	m.matrix.rows, m.matrix.toRow, m.matrix.fromRow = m.takeLastAxis()
	return m
}

// takeLastAxis removes the last axis from both layouts, and returns its size and strides.
func (m *mover) takeLastAxis() (size, to, from int) {
	last := len(m.to.Dims) - 1
	if last < 0 {
		return 1, 1, 1
	}
	size, to, from = m.to.Dims[last], m.to.Strides[last], m.from.Strides[last]
	m.to, m.from = m.to.Permuted(firstAxes(last)), m.from.Permuted(firstAxes(last))
	return size, to, from
}

// move copies the elements whose row-major indices are lo to hi. to and from are added to their positions.
func (m *mover) move(dst []byte, to int, src []byte, from int, lo, hi int) {
	whole := &m.matrix
	area := whole.rows * whole.cols
	index, row, col := 0, 0, 0
	if lo > 0 {
		index, row, col = lo/area, lo%area/whole.cols, lo%whole.cols
	}
	for left := hi - lo; left > 0; {
		part := *whole
		if col > 0 || left < part.cols {
			part.rows, part.cols = 1, min(part.cols-col, left)
		} else if row > 0 || left < area {
			part.rows = min(part.rows-row, left/part.cols)
		}
		at := to + m.to.Position(index) + row*part.toRow + col*part.toCol
		origin := from + m.from.Position(index) + row*part.fromRow + col*part.fromCol
		switch {
		case m.adds:
			addBlock(cast[float32](dst), at, cast[float32](src), origin, &part)
		case m.size == 1:
			copyBlock(dst, at, src, origin, &part)
		case m.size == 4:
			copyWords(cast[uint32](dst), at, cast[uint32](src), origin, &part)
		default:
			copyBlock(cast[uint64](dst), at, cast[uint64](src), origin, &part)
		}
		left -= part.rows * part.cols
		row, col = row+part.rows, 0
		if row == whole.rows {
			index, row = index+1, 0
		}
	}
}

// shortRow is the length below which a row is copied fastest element by element.
const shortRow = 4

// copyWords is copyBlock with vector kernels.
func copyWords(dst []uint32, to int, src []uint32, from int, b *block) {
	switch {
	case b.toCol != 1 || b.fromRow < 0 || b.fromCol < 0 || b.cols < shortRow && b.fromRow != 1:
		copyBlock(dst, to, src, from, b)
	case b.fromCol == 1 && b.rows == 1:
		copy(dst[to:][:b.cols], src[from:])
	case b.fromCol == 1:
		kernel.CopyRows(dst[to:], src[from:], b.rows, b.cols, b.toRow, b.fromRow)
	case b.fromCol == 0 && b.fromRow == 1 && b.toRow == b.cols:
		kernel.Repeat(dst[to:][:b.rows*b.cols], src[from:][:b.rows])
	case b.fromCol == 0:
		for row := range b.rows {
			kernel.Fill(dst[to+row*b.toRow:][:b.cols], src[from+row*b.fromRow])
		}
	case b.rows == 1:
		copyStrided(dst[to:][:b.cols], src[from:], b.fromCol)
	case b.fromRow == 1:
		kernel.TransposeStrided(dst[to:], src[from:], b.cols, b.rows, b.toRow, b.fromCol)
	default:
		copyBlock(dst, to, src, from, b)
	}
}

// copyStrided fills dst with the elements of src that lie a stride apart.
func copyStrided(dst, src []uint32, stride int) {
	for i := range dst {
		dst[i] = src[i*stride]
	}
}

// copyBlock copies a block that begins at the given positions.
func copyBlock[T program.Element](dst []T, to int, src []T, from int, b *block) {
	for range b.rows {
		switch {
		case b.cols >= shortRow && b.toCol == 1 && b.fromCol == 1:
			copy(dst[to:][:b.cols], src[from:])
		case b.cols >= shortRow && b.toCol == 1 && b.fromCol == 0:
			fill(dst[to:][:b.cols], src[from])
		default:
			for col := range b.cols {
				dst[to+col*b.toCol] = src[from+col*b.fromCol]
			}
		}
		to, from = to+b.toRow, from+b.fromRow
	}
}

// addBlock adds a block that begins at the given positions.
func addBlock(dst []float32, to int, src []float32, from int, b *block) {
	for range b.rows {
		if b.cols >= shortRow && b.toCol == 1 && b.fromCol == 1 {
			kernel.Add(dst[to:][:b.cols], dst[to:][:b.cols], src[from:][:b.cols])
		} else {
			for col := range b.cols {
				dst[to+col*b.toCol] += src[from+col*b.fromCol]
			}
		}
		to, from = to+b.toRow, from+b.fromRow
	}
}

// fill sets all elements of a vector that is not empty, by copies of doubling length.
func fill[T program.Element](dst []T, x T) {
	dst[0] = x
	for done := 1; done < len(dst); done *= 2 {
		copy(dst[done:], dst[:done])
	}
}
