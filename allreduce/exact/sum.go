package exact

import (
	"fmt"
	"math"
	"sort"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
)

// Sum adds microbatch gradients of one flat parameter vector, each tensor on
// its own grid. After NewSum it allocates nothing.
//
// The vector is cut into blocks, each within one tensor. Several goroutines may add
// different microbatches to one sum, as long as only one at a time adds to a block.
// No other method may be called meanwhile.
type Sum struct {
	windows []Window
	terms   int // maximum number of microbatches, over all ranks
	bits    int // Bits(terms)

	exps   []int16   // by tensor, set by Reset
	scale  []float64 // by tensor: 2^(B−e)
	acc    []float64 // integers, never −0
	blocks []block
	seen   []int16 // result of Seen

	direct int       // number of terms if AddBlock computes means; else 0
	denom  float64   // of the mean
	mean   []float32 // where it is computed

	short []float32 // where AddBlock writes the only term, or nil; see ResetShort
}

// block describes a part of the vector. It fills a cache line, so that goroutines
// that add to neighbouring blocks don't slow each other down.
type block struct {
	Window
	tensor int
	added  int    // terms in acc, whose contents are undefined while this is 0
	ints   uint64 // sum mod 2^64 of the rounded terms
	seen   int16  // largest exponent, or None or NonFinite
	_      [22]byte
}

// blockLen is the maximum length of a block, and of a kernel's call.
const blockLen = 8192

// NewSum returns a sum over contiguous tensors starting at 0, of at most
// terms microbatches over all ranks (V in the package comment). Reset it before
// use. The windows are kept, not copied.
func NewSum(windows []Window, terms int) *Sum {
	s := &Sum{
		windows: windows,
		terms:   terms,
		bits:    Bits(terms),
		exps:    make([]int16, len(windows)),
		scale:   make([]float64, len(windows)),
		acc:     pages.Make[float64](length(windows)),
		seen:    make([]int16, len(windows)),
	}
	for i, w := range windows {
		for lo := w.Lo; lo < w.Hi; lo += blockLen {
			s.blocks = append(s.blocks, block{Window: Window{lo, min(lo+blockLen, w.Hi)}, tensor: i})
		}
	}
	return s
}

// Reset empties the sum and sets the exponents of the grids, one for each tensor.
func (s *Sum) Reset(exps []int16) {
	mustMatch(exps, s.seen)
	copy(s.exps, exps)
	s.direct, s.short = 0, nil
	for i, e := range exps {
		s.scale[i] = pow2(s.bits - checked(e))
	}
	for i := range s.blocks {
		b := &s.blocks[i]
		b.added, b.ints, b.seen = 0, 0, None
	}
}

// Blocks returns the number of blocks.
func (s *Sum) Blocks() int { return len(s.blocks) }

// Block returns the elements of block i. Blocks are contiguous and start at 0.
func (s *Sum) Block(i int) Window { return s.blocks[i].Window }

// Add rounds one microbatch's gradient, as long as the vector, and adds it. The gradient is the sum over the
// microbatch's samples, since [Finish] divides by the number of all samples.
func (s *Sum) Add(g []float32) {
	if len(g) != len(s.acc) {
		panic(fmt.Sprintf("exact: gradient of %d elements for a sum of %d", len(g), len(s.acc)))
	}
	for i := range s.blocks {
		s.AddBlock(i, g[s.blocks[i].Lo:s.blocks[i].Hi])
	}
}

// AddBlock rounds block i of one microbatch's gradient and adds it. It returns the
// number of terms that the block has now, and the result of Beyond for this one. A
// block may be used once every microbatch has been added to it.
func (s *Sum) AddBlock(i int, g []float32) (terms, beyond int) {
	if s.Short() {
		return s.AddBlockWith(s.acc[s.blocks[i].Lo:], i, g) // the all-reduce may be using other blocks
	}
	return s.AddBlockWith(s.acc, i, g)
}

// AddBlockWith is AddBlock with scratch memory, at least as long as the block. With it, several goroutines may add blocks of a
// single term after ResetDirect.
func (s *Sum) AddBlockWith(room []float64, i int, g []float32) (terms, beyond int) {
	b := s.next(i)
	ints, field := s.add(b, g, room)
	return s.note(b, ints, field)
}

// AddSparse is AddBlock for a gradient that is zero outside some disjoint parts of the block. g is the whole vector, and is read only in
// these parts. The sum must have been emptied by Reset.
func (s *Sum) AddSparse(i int, g []float32, parts []Window) (terms, beyond int) {
	if s.Direct() || s.Short() {
		panic("exact: a sparse term of a direct or short sum")
	}
	b := s.next(i)
	if b.added == 1 {
		clear(s.acc[b.Lo:b.Hi])
	}
	var ints uint64
	var field uint8
	for _, p := range parts {
		n, f := kernel.RoundAdd(s.acc[p.Lo:p.Hi], g[p.Lo:p.Hi], s.scale[b.tensor])
		ints, field = ints+n, max(field, f)
	}
	return s.note(b, ints, field)
}

// next counts another term of block i.
func (s *Sum) next(i int) *block {
	b := &s.blocks[i]
	if b.added++; b.added > s.terms {
		panic(fmt.Sprintf("exact: term %d of a sum of %d", b.added, s.terms))
	}
	return b
}

// note records the checksum and the largest exponent field of a block's last term, and returns the results of AddBlock.
func (s *Sum) note(b *block, ints uint64, field uint8) (terms, beyond int) {
	b.ints += ints
	seen := exponent(field)
	b.seen = max(b.seen, seen)
	return b.added, Beyond(seen, s.exps[b.tensor])
}

func (s *Sum) add(b *block, g []float32, room []float64) (ints uint64, field uint8) {
	switch {
	case s.direct > 0:
		return s.addDirect(b, g, room)
	case s.short != nil:
		return s.addShort(b, g, room)
	case b.added == 1:
		return kernel.RoundNew(s.acc[b.Lo:b.Hi], g, s.scale[b.tensor])
	default:
		return kernel.RoundAdd(s.acc[b.Lo:b.Hi], g, s.scale[b.tensor])
	}
}

// Memory returns the memory of Acc, for callers that use the sum block by block. The
// contents of a block are undefined until its last term is added.
func (s *Sum) Memory() []float64 { return s.acc }

// Acc returns the accumulator, not a copy, with +0 if nothing was added. The
// all-reduce may change it until the next Reset.
func (s *Sum) Acc() []float64 {
	for i := range s.blocks {
		b := &s.blocks[i]
		if b.added != s.blocks[0].added {
			panic(fmt.Sprintf("exact: %d terms at element %d, %d at 0", b.added, b.Lo, s.blocks[0].added))
		}
		if b.added == 0 {
			clear(s.acc[b.Lo:b.Hi])
		}
	}
	return s.acc
}

// Ints returns the sum mod 2^64 of all integers that were added, taken when they were rounded. It is linear: the sum over all
// ranks' totals equals the sum of all ranks' Ints, unless a bit has flipped in between, in the accumulator or in transit. It is
// meaningless for sums that overflowed their grids.
func (s *Sum) Ints() (sum uint64) {
	for i := range s.blocks {
		sum += s.blocks[i].ints
	}
	return sum
}

// Seen returns the largest exponent seen in each tensor, valid until the next call.
func (s *Sum) Seen() []int16 {
	for i := range s.seen {
		s.seen[i] = None
	}
	for i := range s.blocks {
		b := &s.blocks[i]
		s.seen[b.tensor] = max(s.seen[b.tensor], b.seen)
	}
	return s.seen
}

// Bits returns B, which Finish needs.
func (s *Sum) Bits() int { return s.bits }

// Finish converts totals to the means that they represent, with one division in
// float64 and one rounding to float32:
//
//	dst[i] = float32((total[i]+0)·2^(e−B) / denom)
//
// It returns the sum mod 2^64 of the totals, to be compared with all ranks' Ints.
//
// dst and total have elements lo, lo+1, … of the vector, a chunk that may begin and
// end within tensors; windows and exps are those of the whole vector. denom is the
// positive, exact sum of samples, tokens or weights.
func Finish(dst []float32, total []float64, lo int, windows []Window, exps []int16, bits int, denom float64) (sum uint64) {
	if len(dst) != len(total) || len(windows) != len(exps) {
		panic(fmt.Sprintf("exact: %d results of %d totals, %d windows on %d grids",
			len(dst), len(total), len(windows), len(exps)))
	}
	if !(denom > 0) {
		panic(fmt.Sprintf("exact: denominator %v", denom))
	}
	done := 0
	first := sort.Search(len(windows), func(i int) bool { return windows[i].Hi > lo })
	for i := first; i < len(windows) && windows[i].Lo < lo+len(dst); i++ {
		a, b := max(windows[i].Lo-lo, 0), min(windows[i].Hi-lo, len(dst))
		if a < b {
			unit := pow2(checked(exps[i]) - bits)
			sum += finish(dst[a:b], total[a:b], unit, denom) + markImpossible(dst[a:b], unit/denom)
			done += b - a
		}
	}
	if done != len(dst) {
		panic(fmt.Sprintf("exact: chunk [%d, %d) is not covered by tensors", lo, lo+len(dst)))
	}
	return sum
}

// markImpossible returns an arbitrary odd number if a mean is far beyond what a total of 53 bits gives, and otherwise 0. A flipped exponent
// bit can turn a total into a multiple of 2^64, which a sum mod 2^64 cannot tell from zero.
func markImpossible(means []float32, scale float64) uint64 {
	if field := kernel.MaxExponent(means); field > 0 && pow2(int(field)-127) > 0x1p60*scale {
		return 0x9e3779b97f4a7c15
	}
	return 0
}

// finish multiplies instead of dividing if denom is a power of two, which gives the
// same bits: the quotient is exact, and far from being subnormal.
func finish(dst []float32, total []float64, unit, denom float64) (sum uint64) {
	if fraction, _ := math.Frexp(denom); fraction == 0.5 && denom < 1<<64 {
		return kernel.Narrow(dst, total, unit/denom)
	}
	return kernel.NarrowDiv(dst, total, unit, denom)
}

// exponent converts the largest exponent field of float32 bits to an exponent seen.
func exponent(field uint8) int16 {
	if field == 0 {
		return None
	}
	return int16(field) - 126
}

// checked returns a grid's exponent. It panics if Raise and Commit cannot have produced it.
func checked(e int16) int {
	if e < MinExponent || e >= NonFinite+headroom {
		panic(fmt.Sprintf("exact: a grid of 2^%d", e))
	}
	return int(e)
}

// length returns the length of the vector that windows tile.
func length(windows []Window) int {
	n := 0
	for i, w := range windows {
		if w.Lo != n || w.Hi < w.Lo {
			panic(fmt.Sprintf("exact: tensor %d is [%d, %d), after %d", i, w.Lo, w.Hi, n))
		}
		n = w.Hi
	}
	return n
}
