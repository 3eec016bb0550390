package traced

import (
	"math"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A device that has all microbatches of a step computes its exchanges within the graph. These functions have the bits
// of exchange.go and exchange_large.go in package step. Each takes a stack of parts for each group of microbatches.

// The constants of a large exchange. A change would change results.
const (
	// LargeExchange is the length above which an exchange is summed in integers.
	LargeExchange = 1 << 15
	// GridBlock is the number of its values that share a grid.
	GridBlock = 256
	// TotalBits bounds a total. The all-reduce delivers float32, and two of these hold so many bits exactly.
	TotalBits = 47
)

func (b *builder) gather(stacks []device.Value, whole program.Shape) device.Value {
	return b.apply(stacks, func(p *program.Builder, x []program.Value) program.Value {
		for i := range x {
			x[i] = p.Reshape(x[i], p.Shape(x[i]).Len())
		}
		return p.Reshape(padded(p, joined(p, 0, x), whole.Len()), whole.Dims...)
	})
}

func joined(p *program.Builder, axis int, parts []program.Value) program.Value {
	if len(parts) == 1 {
		return parts[0]
	}
	return p.Concatenate(axis, parts...)
}

// sumAll returns the sums of an exchange, which have some shapes.
func (b *builder) sumAll(stacks [][]device.Value, shapes []program.Shape) (sums []device.Value) {
	matrices, values := make([]device.Value, len(stacks)), 0
	for k, shape := range shapes {
		values += shape.Len()
		matrices[k] = b.apply(stacks[k], func(p *program.Builder, x []program.Value) program.Value {
			for i := range x {
				x[i] = p.Reshape(x[i], p.Shape(x[i]).Dims[0], shape.Len())
			}
			return p.Convert(joined(p, 0, x), program.Float64)
		})
	}
	var all device.Value
	if values > LargeExchange {
		all = b.apply(matrices, sumInIntegers)
	}
	first := 0
	for k, shape := range shapes {
		source, sum := matrices[k], sumInOrder
		if values > LargeExchange {
			source, sum = all, func(p *program.Builder, x program.Value) program.Value {
				return p.Slice(x, 0, first, first+shape.Len())
			}
		}
		sums = append(sums, b.apply([]device.Value{source}, func(p *program.Builder, x []program.Value) program.Value {
			return p.Reshape(p.Convert(sum(p, x[0]), program.Float32), shape.Dims...)
		}))
		first += shape.Len()
	}
	return sums
}

// sumInOrder adds the rows of a matrix to +0, one after the other.
func sumInOrder(p *program.Builder, matrix program.Value) program.Value {
	const mostUnrolled = 32
	rows := p.Shape(matrix).Dims[0]
	if rows > mostUnrolled {
		sums := p.Op(program.Op{Code: program.Cumulative, Args: []program.Value{matrix}, Combiner: program.Add})
		return p.Slice(sums, 0, rows-1, rows)
	}
	sum := p.Full(program.Float64.Of(1, p.Shape(matrix).Dims[1]), 0)
	for row := range rows {
		sum = p.Apply(program.Add, sum, p.Slice(matrix, 0, row, row+1))
	}
	return sum
}

// sumInIntegers returns the sums of the rows of some matrices that stand side by side, and then some zeros.
func sumInIntegers(p *program.Builder, matrices []program.Value) program.Value {
	const bias, mantissaBits = 1023, 52
	rows, columns := p.Shape(matrices[0]).Dims[0], 0
	for _, matrix := range matrices {
		columns += p.Shape(matrix).Dims[1]
	}
	blocks := (columns + GridBlock - 1) / GridBlock
	padding := p.Full(program.Float64.Of(rows, blocks*GridBlock-columns), 0)
	x := p.Reshape(p.Concatenate(1, append(slices.Clip(matrices), padding)...), rows, blocks, GridBlock)

	// A block of zeros may have any grid. The least float32 gives it one whose unit is a normal number.
	largest := p.Reduce(program.Maximum, p.Apply(program.Abs, x), 0, 2)
	largest = p.Apply(program.Maximum, largest, p.Full(p.Shape(largest), math.SmallestNonzeroFloat32))
	bitcast := func(v program.Value, to program.Type) program.Value {
		return p.Op(program.Op{Code: program.Bitcast, Args: []program.Value{v}, Results: []program.Shape{to.Of()}})
	}
	integer := func(n int) program.Value { return p.Full(program.Int64.Of(blocks), float64(n)) }
	power := func(field program.Value) program.Value {
		return bitcast(p.Apply(program.ShiftLeft, field, integer(mantissaBits)), program.Float64)
	}
	field := p.Apply(program.ShiftRightLogical, bitcast(largest, program.Int64), integer(mantissaBits))
	unitField := p.Apply(program.Add, field, integer(1-(TotalBits-bits.Len(uint(rows)))))
	scale := power(p.Apply(program.Subtract, integer(2*bias), unitField))
	notANumber := p.Full(p.Shape(largest), math.NaN())
	unit := p.Apply(program.Select, p.Apply(program.IsFinite, largest), power(unitField), notANumber)

	terms := p.Apply(program.RoundEven, p.Apply(program.Multiply, x, p.Broadcast(scale, p.Shape(x).Dims, 1)))
	totals := p.Reduce(program.Add, terms, 0)
	return p.Reshape(p.Apply(program.Multiply, totals, p.Broadcast(unit, p.Shape(totals).Dims, 0)), blocks*GridBlock)
}
