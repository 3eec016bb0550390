package rowsum

import (
	"math/bits"
	"slices"
)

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

// A ranking numbers the rows of a stripe in ascending order. It has a bit for each place, and another for each word
// of those bits, so that its time hardly depends on the size of the table.
//
// After reset, add some places and call number. Then rank gives the number of each.
type ranking struct {
	words  []uint64 // a bit for each place
	used   []uint64 // a bit for each of the words that is not zero
	before []uint32 // for each such word, the number of places in the words before it
	mask   uint32   // keeps a corrupt place within the words
	order  []uint32 // the result of sort
}

// rankedPlaces returns the number of bits in ranking.words, which is a power of two.
func rankedPlaces(tableRows int) int {
	last := placeOf(uint32(tableRows-1)) | (runRows - 1) // the stripes before that of the last row have its whole run
	return max(64*64, 1<<bits.Len32(last))
}

// reset empties the ranking. It is always called with the same number of rows.
func (r *ranking) reset(tableRows int) {
	if r.words == nil {
		places := rankedPlaces(tableRows)
		r.words, r.used = make([]uint64, places/64), make([]uint64, places/64/64)
		r.before, r.mask = make([]uint32, places/64), uint32(places-1)
	}
	for i := range r.usedWords {
		r.words[i] = 0
	}
	clear(r.used)
}

// usedWords yields the indices of the words that are not zero, in ascending order.
func (r *ranking) usedWords(yield func(int) bool) {
	for i, used := range r.used {
		for ; used != 0; used &= used - 1 {
			if !yield(64*i + bits.TrailingZeros64(used)) {
				return
			}
		}
	}
}

func (r *ranking) add(place uint32) {
	word := place & r.mask / 64
	r.words[word] |= 1 << (place % 64)
	r.used[word/64] |= 1 << (word % 64)
}

// number returns the ascending indices of the rows that were added, in the memory of indices.
func (r *ranking) number(indices []uint32, stripe int) []uint32 {
	indices = indices[:0]
	for i := range r.usedWords {
		r.before[i] = uint32(len(indices))
		first := uint32(indexAt(stripe, uint64(64*i))) // a word lies within a run
		for word := r.words[i]; word != 0; word &= word - 1 {
			indices = append(indices, first+uint32(bits.TrailingZeros64(word)))
		}
	}
	return indices
}

// rank returns the position of an added place in the result of number.
func (r *ranking) rank(place uint32) uint32 {
	word := place & r.mask / 64
	return r.before[word] + uint32(bits.OnesCount64(r.words[word]&(1<<(place%64)-1)))
}

// sort returns some distinct indices of a stripe in ascending order, in the memory of dst. It also returns where each
// was before, which is valid until the next call. If a bit has flipped, the results are wrong but safe to use, and
// isSorted reveals it.
func (r *ranking) sort(dst, indices []uint32, stripe, tableRows int) (sorted, order []uint32) {
	r.reset(tableRows)
	for _, index := range indices {
		r.add(placeOf(index))
	}
	sorted = r.number(dst, stripe)
	if len(sorted) != len(indices) {
		return sorted[:0], nil
	}
	r.order = resize(r.order, len(sorted))
	clear(r.order)
	for position, index := range indices {
		r.order[r.rank(placeOf(index))] = uint32(position)
	}
	return sorted, r.order
}

// isSorted reports whether the results of ranking.sort still describe the indices.
func isSorted(indices, sorted, order []uint32) bool {
	for k, position := range order {
		if indices[position] != sorted[k] {
			return false
		}
	}
	return len(order) == len(indices)
}

// resize returns a slice of n elements, in the memory of s if that suffices. Their values are undefined.
func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }
