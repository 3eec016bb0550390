package rowsum

import (
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func sequential(n int, do func(int)) {
	for i := range n {
		do(i)
	}
}

const testExponent = 3 // the values of drawTerm are below 2^3

func drawTerm(t *rapid.T, tableRows, width int) (term Rows) {
	term.Indices = rapid.SliceOfNDistinct(rapid.Uint32Max(uint32(tableRows-1)), 0, 20, rapid.ID).Draw(t, "indices")
	value := rapid.Float32Range(-7.9, 7.9)
	if rapid.Bool().Draw(t, "quantized") {
		value = rapid.Map(rapid.IntRange(-8, 7), func(n int) float32 { return float32(n) / 4 })
	}
	n := len(term.Indices) * width
	term.Values = rapid.SliceOfN(value, n, n).Draw(t, "values")
	return term
}

// byIndex returns the rows of some parts.
func byIndex(parts []Rows, width int) map[uint32][]float32 {
	rows := map[uint32][]float32{}
	for _, part := range parts {
		for i, index := range part.Indices {
			rows[index] = part.Values[i*width:][:width]
		}
	}
	return rows
}

func TestTheMeanIsThatOfADenseSumOnAnyRanks(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		tableRows := rapid.OneOf(rapid.IntRange(1, 300), rapid.Just(2*stripes*runRows+7)).Draw(t, "rows")
		width := rapid.IntRange(1, 20).Draw(t, "width")
		terms, world := rapid.IntRange(1, 9).Draw(t, "terms"), rapid.IntRange(1, 4).Draw(t, "world")
		divisor := float64(rapid.IntRange(1, 100).Draw(t, "divisor"))
		windows, exps := []exact.Window{{Hi: tableRows * width}}, []int16{testExponent}
		dense := exact.NewSum(windows, terms)
		dense.Reset(exps)
		var ranks []*Sum
		for range world {
			s := New(tableRows, width, terms)
			s.Reset(testExponent)
			ranks = append(ranks, s)
		}
		for range terms {
			term, whole := drawTerm(t, tableRows, width), make([]float32, tableRows*width)
			for index, row := range byIndex([]Rows{term}, width) {
				copy(whole[int(index)*width:], row)
			}
			dense.Add(whole)
			ranks[rapid.IntRange(0, world-1).Draw(t, "rank")].Add(term, new(Scratch))
		}

		var messages [][]byte
		ints, seen := uint64(0), int16(exact.None)
		for _, s := range ranks {
			messages = append(messages, s.Append(nil, sequential))
			ints, seen = ints+s.Ints(), max(seen, s.Seen())
		}
		mean, total := ranks[0].Finish(messages, divisor, sequential)
		if total != ints || ints != dense.Ints() || seen != dense.Seen()[0] {
			t.Fatalf("total %x, integers %x and exponent %d; the dense sum has %x and %d",
				total, ints, seen, dense.Ints(), dense.Seen()[0])
		}

		whole, want := make([]float32, tableRows*width), map[uint32][]float32{}
		exact.Finish(whole, dense.Acc(), 0, windows, exps, dense.Bits(), divisor)
		for index := range tableRows {
			if row := whole[index*width:][:width]; slices.Min(row) != 0 || slices.Max(row) != 0 {
				want[uint32(index)] = row
			}
		}
		if got := byIndex(mean, width); !maps.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestTheRowsOfAStripeAreSortedAndKeepTheirIndices(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		tableRows := rapid.IntRange(1, 1<<24).Draw(t, "rows")
		indices := rapid.SliceOfDistinct(rapid.Uint32Max(uint32(tableRows-1)), rapid.ID).Draw(t, "indices")
		var byStripe [stripes][]uint32
		for _, index := range indices {
			stripe := stripeOf(index)
			if got := indexAt(int(stripe), uint64(placeOf(index))); got != uint64(index) {
				t.Fatalf("row %d becomes %d", index, got)
			}
			byStripe[stripe] = append(byStripe[stripe], index)
		}
		var r ranking
		for stripe, rows := range byStripe {
			sorted, order := r.sort(nil, rows, stripe, tableRows)
			var ordered []uint32
			for _, position := range order {
				ordered = append(ordered, rows[position])
			}
			want := slices.Sorted(slices.Values(rows))
			if !slices.Equal(sorted, want) || !slices.Equal(ordered, want) {
				t.Fatalf("%v is sorted as %v, and its order gives %v", rows, sorted, ordered)
			}
		}
	})
}

// smallSum returns a sum of one term. The values of its first row add up to 0, however they are scaled.
func smallSum() *Sum {
	s := New(100, 3, 4)
	s.Reset(testExponent)
	s.Add(Rows{Indices: []uint32{7, 39, 2}, Values: []float32{1, -3, 2, 5, 0, 1e-3, -7, 0.5, 2}}, new(Scratch))
	return s
}

func TestAFlippedBitInAMessageChangesTheTotalOrNothing(t *testing.T) {
	t.Parallel()
	sender := smallSum()
	message := sender.Append(nil, sequential)
	mean, _ := sender.Finish(nil, 1, sequential)
	want := byIndex(mean, 3)
	for bit := range 8 * len(message) {
		corrupt := slices.Clone(message)
		corrupt[bit/8] ^= 1 << (bit % 8)
		mean, total := smallSum().Finish([][]byte{corrupt}, 1, sequential)
		if got := byIndex(mean, 3); total == sender.Ints() && !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("bit %d of byte %d goes unnoticed, and gives %v", bit%8, bit/8, got)
		}
	}
}

// finishOwn finishes a sum without other ranks, from its totals or from its message.
func finishOwn(s *Sum, sends bool) (mean []Rows, total uint64) {
	var messages [][]byte
	if sends {
		messages = [][]byte{s.Append(nil, sequential)}
	}
	return s.Finish(messages, 1, sequential)
}

// The values of each row add up to 0, and so does index 0. No sum would miss such a row.
func TestAFlippedIndexInMemoryChangesTheTotal(t *testing.T) {
	t.Parallel()
	for _, sends := range []bool{false, true} {
		for position := range 3 {
			for bit := range 32 {
				s := New(100, 2, 1)
				s.Reset(testExponent)
				s.Add(Rows{Indices: []uint32{0, 1, 7}, Values: []float32{1, -1, 2, -2, 3, -3}}, new(Scratch))
				s.stripes[0].Indices[position] ^= 1 << bit
				if _, total := finishOwn(s, sends); total == s.Ints() {
					t.Errorf("bit %d of index %d goes unnoticed; the rank sends its totals: %v", bit, position, sends)
				}
			}
		}
	}
}

func TestAFlippedBitInAnIdleRankingChangesTheTotalOnce(t *testing.T) {
	t.Parallel()
	for _, sends := range []bool{false, true} {
		s := smallSum()
		finishOwn(s, sends)
		s.spare[0].words[0] ^= 1 // row 0, which the sum lacks
		if _, total := finishOwn(s, sends); total == s.Ints() {
			t.Errorf("the flip goes unnoticed; the rank sends its totals: %v", sends)
		}
		if _, total := finishOwn(s, sends); total != s.Ints() {
			t.Errorf("the flip spoils the retry too; the rank sends its totals: %v", sends)
		}
	}
}

func TestOverflowsAreReportedAndCanBeSent(t *testing.T) {
	t.Parallel()
	for value, want := range map[float32]int{7: 0, 8: 1, 0x1p100: 98, float32(math.Inf(-1)): exact.NoNumber} {
		s := New(100, 2, 1)
		s.Reset(testExponent)
		beyond := s.Add(Rows{Indices: []uint32{1}, Values: []float32{1e-15, value}}, new(Scratch))
		if sent := s.Append(nil, sequential); beyond != want || int64(len(sent)) > MaxEncoded(1, 2) {
			t.Errorf("%v is %d beyond its grid, want %d; it takes %d bytes", value, beyond, want, len(sent))
		}
	}
}

func TestAQuantizedRowTakesFourBitsForEachValue(t *testing.T) {
	t.Parallel()
	s := New(100, 16, 8)
	s.Reset(testExponent)
	empty := len(s.Append(nil, sequential))
	values := slices.Repeat([]float32{-7 * 0x1p-9, 7 * 0x1p-9}, 16)
	s.Add(Rows{Indices: []uint32{5 + stripes, 5}, Values: values}, new(Scratch))
	const want = 1 + 2*(leastRow+8) // the first row also has the size
	if n := len(s.Append(nil, sequential)) - empty; n != want {
		t.Errorf("two rows take %d bytes, want %d", n, want)
	}
}

// FuzzMerge checks that no message makes Finish panic, or yields a row beyond the table.
func FuzzMerge(f *testing.F) {
	const tableRows, width = 100, 12
	newSum := func() *Sum {
		s := New(tableRows, width, 4)
		s.Reset(testExponent)
		values := slices.Repeat([]float32{1, -7, 0, 3}, 3*width/4)
		values[0] = 1e-3 // the other rows are quantized
		s.Add(Rows{Indices: []uint32{7, 39, 2}, Values: values}, new(Scratch))
		return s
	}
	valid := newSum().Append(nil, sequential)
	f.Add(valid)
	fuzz.Run(f, func(t *testing.T, message []byte) {
		mean, _ := newSum().Finish([][]byte{valid, message}, 1, sequential)
		for index := range byIndex(mean, width) {
			if index >= tableRows {
				t.Errorf("row %d of %d", index, tableRows)
			}
		}
	})
}
