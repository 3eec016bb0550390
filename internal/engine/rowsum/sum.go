// Package rowsum sums the gradients of a sparse table exactly, over the units of work and the ranks of one step.
//
// Terms are rounded to integers as in package exact, so each row of the mean is bit-identical to that of a dense sum.
// But only the rows that the step uses exist:
//
//	unit ──Add──► totals of this rank ──Append──► all ranks ──Merge──► totals of the step ──Finish──► mean
//
// A rank sends its totals to all others, and each adds them up itself. An all-reduce would have to send the rows of
// all ranks twice, mostly as zeros, after another exchange to agree on them.
//
// The rows are divided into stripes by their indices. Each stripe is summed, encoded and finished on its own, so
// threads can share all of the work.
package rowsum

import (
	"math"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rowset"
)

// stripes is the number of stripes. Row i belongs to stripe i % stripes.
const stripes = 32

// Rows is some rows of a gradient.
type Rows = rowset.Rows[float32]

// ParallelFor calls do(0) to do(n-1), possibly at the same time, and returns when all have returned.
type ParallelFor = func(n int, do func(i int))

// Sum is the sum of the gradients of one table. Several goroutines may call Add at the same time. All other methods
// need the sum for themselves.
type Sum struct {
	tableRows, width int
	bits             int   // of a term: see exact.Bits
	exponent         int16 // of the grid
	stripes          [stripes]stripe
	mean             [stripes]Rows // the result of Finish

	encodeStripe func(i int) // kept, so that Append does not allocate
}

// stripe holds the totals of the rows whose indices have one remainder.
type stripe struct {
	mu     sync.Mutex
	totals rowset.Set[float64] // integers
	ints   uint64              // the sum mod 2^64 of the terms that Add has rounded
	field  uint8               // the largest exponent field of those terms

	// indexSum is what the indices in totals must add up to. It reveals a flipped bit that would move a total to
	// another row, which the checksum of the integers cannot.
	indexSum uint64

	encoded []byte               // memory for Append
	row     []int64              // likewise
	order   []uint64             // likewise
	decoded rowset.Rows[float64] // memory for Merge
}

// New returns the sum for a table of some rows of width values each. A step has at most the given number of terms,
// over all ranks. Reset the sum before use.
func New(tableRows, width, terms int) *Sum {
	s := &Sum{tableRows: tableRows, width: width, bits: exact.Bits(terms)}
	for i := range s.stripes {
		s.stripes[i].totals.Width = width
	}
	s.encodeStripe = func(i int) { s.stripes[i].encode() }
	return s
}

// Reset empties the sum, and sets the exponent of its grid. The result of the last Finish stays valid.
func (s *Sum) Reset(exponent int16) {
	s.exponent = exponent
	for i := range s.stripes {
		p := &s.stripes[i]
		p.totals.Reset()
		p.ints, p.field, p.indexSum = 0, 0, 0
	}
}

// Scratch is the memory of one goroutine that calls Add. The zero value is ready for use.
type Scratch struct {
	FirstStripe int // where Add begins; goroutines with different values rarely wait for each other

	positions []uint32 // of the rows in the term, sorted by stripe
	indices   []uint32 // of those rows in the table
	values    []float32
	rounded   []float64
}

// Add rounds the gradient of one unit of work and adds it. It returns the result of exact.Beyond for this term.
func (s *Sum) Add(term Rows, m *Scratch) (beyond int) {
	starts, scale := m.sortByStripe(term.Indices), math.Ldexp(1, s.bits-int(s.exponent))
	var largest uint8
	for k := range stripes {
		i := (m.FirstStripe + k) % stripes
		lo, hi := starts[i], starts[i+1]
		if lo == hi {
			continue
		}
		m.values, m.rounded = resize(m.values, (hi-lo)*s.width), resize(m.rounded, (hi-lo)*s.width)
		kernel.GatherRows(m.values, term.Values, m.positions[lo:hi], s.width)
		ints, field := kernel.RoundNew(m.rounded, m.values, scale)
		largest = max(largest, field)

		p := &s.stripes[i]
		p.mu.Lock()
		p.add(m.indices[lo:hi], m.rounded)
		p.ints, p.field = p.ints+ints, max(p.field, field)
		p.mu.Unlock()
	}
	return exact.Beyond(exponentOf(largest), s.exponent)
}

// sortByStripe sets positions and indices. The rows of stripe i are those from starts[i] to starts[i+1].
func (m *Scratch) sortByStripe(indices []uint32) (starts [stripes + 1]int) {
	for _, index := range indices {
		starts[index%stripes+1]++
	}
	for i := range stripes {
		starts[i+1] += starts[i]
	}
	m.positions, m.indices = resize(m.positions, len(indices)), resize(m.indices, len(indices))
	next := starts
	for position, index := range indices {
		at := next[index%stripes]
		m.positions[at], m.indices[at] = uint32(position), index
		next[index%stripes]++
	}
	return starts
}

// add adds rows of integers to the totals.
func (p *stripe) add(indices []uint32, values []float64) {
	known := len(p.totals.Indices)
	positions := p.totals.Locate(indices)
	kernel.AddToRowsF64(p.totals.Values, values, positions, p.totals.Width)
	p.indexSum += sumOf(p.totals.Indices[known:])
}

// Ints returns the sum mod 2^64 of all integers that Add has rounded: see exact.Sum.Ints.
func (s *Sum) Ints() (sum uint64) {
	for i := range s.stripes {
		sum += s.stripes[i].ints
	}
	return sum
}

// Seen returns the largest exponent of the terms of Add.
func (s *Sum) Seen() int16 {
	var largest uint8
	for i := range s.stripes {
		largest = max(largest, s.stripes[i].field)
	}
	return exponentOf(largest)
}

// Used returns the indices of the rows in the sum, in several lists. They are valid until the sum changes.
func (s *Sum) Used() [][]uint32 {
	lists := make([][]uint32, stripes)
	for i := range lists {
		lists[i] = s.stripes[i].totals.Indices
	}
	return lists
}

// Finish divides the totals by a divisor, as exact.Finish does. It returns the rows of the mean that are not zero, in
// several parts, which are valid until the next Finish.
//
// Unless a bit has flipped or a grid has overflowed, total is the sum of the Ints of all ranks.
func (s *Sum) Finish(divisor float64, parallel ParallelFor) (mean []Rows, total uint64) {
	var totals [stripes]uint64
	parallel(stripes, func(i int) {
		p, out := &s.stripes[i], &s.mean[i]
		out.Values = resize(out.Values, len(p.totals.Values))
		whole := []exact.Window{{Hi: len(out.Values)}}
		totals[i] = exact.Finish(out.Values, p.totals.Values, 0, whole, []int16{s.exponent}, s.bits, divisor)
		totals[i] += p.indexSum - sumOf(p.totals.Indices)
		out.Indices = append(out.Indices[:0], p.totals.Indices...)
		dropZeros(out, s.width)
	})
	for _, sum := range totals {
		total += sum
	}
	return s.mean[:], total
}

// dropZeros removes the rows whose values are all zero.
func dropZeros(r *Rows, width int) {
	kept := 0
	for i, index := range r.Indices {
		row := r.Values[i*width:][:width]
		if row[0] == 0 && !slices.ContainsFunc(row, func(x float32) bool { return x != 0 }) {
			continue
		}
		if kept < i {
			r.Indices[kept] = index
			copy(r.Values[kept*width:], row)
		}
		kept++
	}
	r.Indices, r.Values = r.Indices[:kept], r.Values[:kept*width]
}

// Bytes returns an upper bound of the memory of a sum that has held some rows, with its mean.
func Bytes(rows, width int) int64 { return rowset.Bytes(rows, (8+4)*width+4+8) }

// exponentOf converts the exponent field of a float32 to an exponent of package exact.
func exponentOf(field uint8) int16 {
	if field == 0 {
		return exact.None
	}
	return int16(field) + exact.MinExponent
}

func sumOf(indices []uint32) (sum uint64) {
	for _, index := range indices {
		sum += uint64(index)
	}
	return sum
}

// resize returns a slice of n elements, in the memory of s if that suffices. Their values are undefined.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
