package rowsum

import "slices"

// The rows of a table are dealt to the stripes in runs. All stripes so get a share of any part of the table, and yet
// the rows of a page of memory belong to one stripe.
const (
	stripeBits = 5
	stripes    = 1 << stripeBits
	runBits    = 9
	runRows    = 1 << runBits
)

// stripeOf returns the stripe of a row of the table.
func stripeOf(index uint32) uint32 { return index / runRows % stripes }

// placeOf returns the number of a row of the table among the rows of its stripe.
func placeOf(index uint32) uint32 { return index/(stripes*runRows)*runRows + index%runRows }

// indexAt is the inverse of stripeOf and placeOf.
func indexAt(stripe int, place uint64) uint64 {
	return (place/runRows*stripes+uint64(stripe))*runRows + place%runRows
}

// A sorter orders the rows of a stripe, with a radix sort. Its results are positions in a list of indices, and are
// valid until its next call.
type sorter struct {
	order, spare []uint32
	starts       []uint32
}

// byRun returns an order of some rows in which their runs ascend.
func (s *sorter) byRun(indices []uint32, tableRows int) []uint32 {
	s.start(len(indices))
	return s.sortByRun(indices, tableRows)
}

// byIndex returns the ascending order of some rows.
func (s *sorter) byIndex(indices []uint32, tableRows int) []uint32 {
	s.start(len(indices))
	s.sortByDigit(indices, 0, runRows)
	return s.sortByRun(indices, tableRows)
}

func (s *sorter) start(n int) {
	s.order = resize(s.order, n)
	for i := range s.order {
		s.order[i] = uint32(i)
	}
}

func (s *sorter) sortByRun(indices []uint32, tableRows int) []uint32 {
	const shift = runBits + stripeBits
	runs := 1
	for runs<<shift < tableRows {
		runs *= 2
	}
	s.sortByDigit(indices, shift, runs)
	return s.order
}

// sortByDigit sorts the order stably by the bits of the indices from shift on, modulo radix, which is a power of two.
func (s *sorter) sortByDigit(indices []uint32, shift uint, radix int) {
	starts, mask := resize(s.starts, radix+1), uint32(radix-1)
	clear(starts)
	for _, index := range indices {
		starts[index>>shift&mask+1]++
	}
	for digit := range radix {
		starts[digit+1] += starts[digit]
	}
	sorted := resize(s.spare, len(indices))
	for _, position := range s.order {
		next := &starts[indices[position]>>shift&mask]
		sorted[*next] = position
		*next++
	}
	s.order, s.spare, s.starts = sorted, s.order, starts
}

// resize returns a slice of n elements, in the memory of s if that suffices. Their values are undefined.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
