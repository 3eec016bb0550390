// Package rowsum sums the gradients of a sparse table exactly, over the units of work and the ranks of one step.
//
// Terms are rounded to integers as in package exact, so each row of the mean is bit-identical to that of a dense sum.
// But only the rows that the step uses exist:
//
//	unit ──Add──► totals of this rank ──Append──► all ranks ──Finish──► mean
//
// A rank sends its totals to all others, and each adds them up itself. An all-reduce would have to send the rows of
// all ranks twice, mostly as zeros, after another exchange to agree on them.
//
// The rows are divided into stripes by their indices. Each stripe is summed, encoded and finished on its own, so
// threads can share all of the work.
package rowsum

import (
	"math"
	"sync"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/rowset"
)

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

	mu    sync.Mutex
	spare []*workspace
}

// stripe holds what a rank has summed of the rows of one stripe.
type stripe struct {
	mu sync.Mutex
	totals
	ints    uint64 // the sum mod 2^64 of the terms that Add has rounded
	field   uint8  // the largest exponent field of those terms
	encoded []byte // memory for Append
}

// totals holds rows of integers.
type totals struct {
	rowset.Set[float64]

	// indexSum is what the indices must add up to. It reveals a flipped bit that would move a total to another row,
	// which the checksum of the integers cannot.
	indexSum uint64
}

func (t *totals) reset(width int) {
	t.Reset()
	t.Width, t.indexSum = width, 0
}

// add adds rows of integers.
func (t *totals) add(indices []uint32, values []float64) {
	known := len(t.Indices)
	positions := t.Locate(indices)
	kernel.AddToRowsF64(t.Values, values, positions, t.Width)
	t.indexSum += sumOf(t.Indices[known:])
}

// A workspace is the memory for encoding or finishing one stripe. A thread uses it for one stripe after the other, so
// it stays in the processor's cache.
type workspace struct {
	ranking
	indices  []uint32  // of the stripe that is being encoded
	row      []int64   // that is being encoded
	received []message // by rank
	totals   []float64 // of the rows that are being encoded or merged
	mean     []float32 // of a rank that is alone, in the order of its totals
}

// totalsAtOnce is the usual length of workspace.totals, which then fits in the L1 cache.
const totalsAtOnce = 2048

// rowsAtOnce returns the number of rows in workspace.totals.
func (s *Sum) rowsAtOnce() int { return max(1, totalsAtOnce/s.width) }

// takeWorkspace returns the workspace that was last put back, or a new one if all are in use.
func (s *Sum) takeWorkspace() *workspace {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.spare) - 1
	if last < 0 {
		return new(workspace)
	}
	w := s.spare[last]
	s.spare = s.spare[:last]
	return w
}

func (s *Sum) putBack(w *workspace) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.spare = append(s.spare, w)
}

// New returns the sum for a table of some rows of width values each. A step has at most the given number of terms,
// over all ranks. Reset the sum before use.
func New(tableRows, width, terms int) *Sum {
	s := &Sum{tableRows: tableRows, width: width, bits: exact.Bits(terms)}
	s.encodeStripe = s.encode
	return s
}

// Reset empties the sum, and sets the exponent of its grid. The result of the last Finish stays valid.
func (s *Sum) Reset(exponent int16) {
	s.exponent = exponent
	for i := range s.stripes {
		p := &s.stripes[i]
		p.reset(s.width)
		p.ints, p.field = 0, 0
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
		starts[stripeOf(index)+1]++
	}
	for i := range stripes {
		starts[i+1] += starts[i]
	}
	m.positions, m.indices = resize(m.positions, len(indices)), resize(m.indices, len(indices))
	next := starts
	for position, index := range indices {
		at := next[stripeOf(index)]
		m.positions[at], m.indices[at] = uint32(position), index
		next[stripeOf(index)]++
	}
	return starts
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
		lists[i] = s.stripes[i].Indices
	}
	return lists
}

// Bytes returns an upper bound of the memory of a sum that has held some rows, with its mean.
func Bytes(rows, width int) int64 { return rowset.Bytes(rows, (8+4)*width+4+8) }

// WorkspaceBytes returns the most memory that any number of threads need for a sum, however few its rows are.
func WorkspaceBytes(tableRows, width int) int64 {
	const perWord = 8 + 4 + 1 // of a ranking: the word, its entry of before, and its bit of used
	each := rankedPlaces(tableRows)/64*perWord + 8*(max(totalsAtOnce, width)+width)
	return stripes * int64(each)
}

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
