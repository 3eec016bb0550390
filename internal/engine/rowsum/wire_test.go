package rowsum

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

const largestTable = 1 << 24

func concurrently(n int, do func(int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

// manyRows returns a term with many rows in stripe 0, whose gaps need one, two and three bytes. Most rows are
// quantized, some are zero, and some need many bits.
func manyRows(seed uint64, width int) (term Rows) {
	random := rand.New(rand.NewPCG(seed, uint64(width)))
	gaps := []uint64{0, 127, 128, 16383, 16384, 200_000}
	for range 600 {
		gaps = append(gaps, 1+random.Uint64()%3)
	}
	var place uint64
	for _, gap := range gaps {
		place += gap
		term.Indices = append(term.Indices, uint32(indexAt(0, place)))
		levels := []uint64{15, 15, 15, 15, 1, 1001}[random.Uint64()%6]
		unit := 1 / float32(int(128)<<(random.Uint64()%4))
		for range width {
			term.Values = append(term.Values, float32(int(random.Uint64()%levels)-int(levels/2))*unit)
		}
	}
	return term
}

func sumOfTerms(width int, terms ...Rows) *Sum {
	s := New(largestTable, width, 4)
	s.Reset(testExponent)
	for _, term := range terms {
		s.Add(term, new(Scratch))
	}
	return s
}

// A change of the encoding needs a new cluster.Protocol.
func TestTheEncodingIsThatOfTheProtocol(t *testing.T) {
	t.Parallel()
	digests := map[int]string{3: "37cf5864df87d33c92031533df6b8f62", 16: "896cb8087e08b4b3e80c0dccacab8b90"}
	for width, want := range digests {
		message := sumOfTerms(width, manyRows(1, width)).Append(nil, sequential)
		if got := fmt.Sprintf("%.16x", sha256.Sum256(message)); got != want {
			t.Errorf("width %d: the digest is %s, want %s", width, got, want)
		}
	}
}

func TestManyRowsOfSeveralRanksAddUp(t *testing.T) {
	t.Parallel()
	for _, width := range []int{3, 4, 12, 16, 2052} {
		var messages [][]byte
		var ints uint64
		want := map[uint32][]float32{}
		for seed := range uint64(3) {
			term := manyRows(seed, width)
			s := sumOfTerms(width, term)
			messages, ints = append(messages, s.Append(nil, concurrently)), ints+s.Ints()
			for index, row := range byIndex([]Rows{term}, width) {
				if want[index] == nil {
					want[index] = make([]float32, width)
				}
				for j, x := range row {
					want[index][j] += x // exact, since the values have few bits
				}
			}
		}
		maps.DeleteFunc(want, func(_ uint32, row []float32) bool { return slices.Min(row) == 0 && slices.Max(row) == 0 })

		mean, total := sumOfTerms(width).Finish(messages, 1, concurrently)
		if total != ints || !maps.EqualFunc(byIndex(mean, width), want, slices.Equal) {
			t.Errorf("width %d: the mean is wrong, or the total %x is not %x", width, total, ints)
		}
	}
}

// messageOf returns a message with valid checksums, whose stripe 0 has some encoded rows.
func messageOf(count uint32, rows []byte, indexSum uint64) []byte {
	encode := func(count uint32, rows []byte, indexSum uint64) []byte {
		b := append(binary.LittleEndian.AppendUint32(nil, count), rows...)
		return binary.LittleEndian.AppendUint64(b, indexSum+uint64(kernel.CRC32C(0, b)))
	}
	first, empty := encode(count, rows, indexSum), encode(0, nil, 0)
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(first)))
	for range stripes - 1 {
		b = binary.LittleEndian.AppendUint32(b, uint32(len(empty)))
	}
	return slices.Concat(b, first, slices.Repeat(empty, stripes-1))
}

func TestMalformedRowsWithValidChecksumsSpoilTheTotal(t *testing.T) {
	t.Parallel()
	const width, beyond = 4, largestTable / stripes
	values := []byte{0xf1, 0xe2} // they add up to 0, so the total of a valid message is 0
	row := func(gap uint64, size byte, values []byte) []byte {
		return slices.Concat(binary.AppendUvarint(nil, gap), []byte{newSize, size}, values)
	}
	for name, c := range map[string]struct {
		message []byte
		isValid bool
	}{
		"valid":                  {messageOf(1, row(5, 4, values), 5), true},
		"another index":          {messageOf(1, row(5, 4, values), 6), false},
		"a row beyond the table": {messageOf(1, row(beyond, 4, values), largestTable), false},
		"a gap of four bytes":    {messageOf(1, row(1<<21, 4, values[:1]), 0), false},
		"too large a size":       {messageOf(1, row(5, maxBits+1, make([]byte, 28)), 5), false},
		"too few values":         {messageOf(1, row(5, 4, values[:1]), 5), false},
		"too many values":        {messageOf(1, row(5, 2, values), 5), false},
		"too few rows":           {messageOf(2, row(5, 4, values), 5), false},
	} {
		mean, total := sumOfTerms(width).Finish([][]byte{c.message}, 1, sequential)
		if (total == 0) != c.isValid {
			t.Errorf("%s: the total is %x", name, total)
		}
		for index := range byIndex(mean, width) {
			if index >= largestTable {
				t.Errorf("%s: the mean has row %d", name, index)
			}
		}
	}
}
