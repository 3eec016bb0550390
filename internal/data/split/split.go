// Package split divides samples into training, validation and test sets, by the names of files or by a reproducible shuffle.
package split

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// Split is a split of a dataset.
type Split int

// The splits. The zero value means that a name implies none.
const (
	None Split = iota
	Train
	Validation
	Test
)

// splitWords are common names of splits.
var splitWords = map[string]Split{
	"train": Train, "training": Train,
	"validation": Validation, "valid": Validation, "val": Validation, "validate": Validation,
	"dev": Validation, "development": Validation, "eval": Validation, "evaluation": Validation,
	"test": Test, "testing": Test, "tests": Test,
}

// fillers are words that do not affect the split: train_set, TestImages, validation-data.
var fillers = []string{"dataset", "set", "data", "images", "image", "imgs", "img", "pictures", "photos", "texts", "files", "samples", "split"}

// Of returns the split that a file or folder name implies, ignoring case, and the rest of the name: "seg" for seg_train.
func Of(name string) (r Split, rest string) {
	var others []string
	for _, word := range strings.FieldsFunc(strings.ToLower(name), func(c rune) bool { return !unicode.IsLetter(c) }) {
		for _, f := range fillers {
			word = strings.TrimSuffix(word, f)
		}
		switch found := splitWords[word]; {
		case word == "":
		case found == None:
			others = append(others, word)
		case r != None && r != found: // train-test-split
			return None, ""
		default:
			r = found
		}
	}
	return r, strings.Join(others, " ")
}

// OfPath returns the split implied by a slash-separated path: that of the first element named after one.
func OfPath(name string) Split {
	for part := range strings.SplitSeq(name, "/") {
		if r, _ := Of(part); r != None {
			return r
		}
	}
	return None
}

// TrainSize returns how many of n samples remain for training after a test split.
func TrainSize(n int, testSplit float64) (int, error) {
	cut := n - int(float64(float64(n)*testSplit))
	if cut == 0 || testSplit > 0 && cut == n {
		return 0, fmt.Errorf("test_split: %v leaves %d of %d samples for training", testSplit, cut, n)
	}
	return cut, nil
}

// Shuffle shuffles s with the seed key (Fisher-Yates). Key 0 keeps the order.
func Shuffle[T any](key uint64, s []T) {
	if key == 0 || len(s) < 2 {
		return
	}
	const drawOrder = 3 // coordinate b of rng.Data; synthetic datasets use 0 to 2
	draw := rng.New(key, rng.Data, 0, drawOrder, 0)
	// From the last element down, each is swapped with a random one at or before it. The random indices are drawn concurrently, in
	// chunks.
	const piece = 1 << 13 // even, since a block of random numbers serves two elements
	pieces := (len(s) + piece - 1) / piece
	err := parallel.Ordered(context.Background(), pieces, func(k int) ([]uint32, error) {
		first := (pieces - 1 - k) * piece
		others := make([]uint32, min(piece, len(s)-first))
		var block [4]uint32
		for i := range others {
			if i%2 == 0 {
				block = draw.Block(uint64(first+i) / 2)
			}
			word := uint64(block[2*(i%2)]) | uint64(block[2*(i%2)+1])<<32
			j, _ := bits.Mul64(word, uint64(first+i)+1)
			others[i] = uint32(j)
		}
		return others, nil
	}, func(k int, others []uint32) error {
		first := (pieces - 1 - k) * piece
		for i, j := range slices.Backward(others) {
			s[first+i], s[j] = s[j], s[first+i]
		}
		return nil
	})
	if err != nil {
		panic(err) // neither function returns one
	}
}

// Permutation returns the n integers starting at first, shuffled with the seed key. Key 0 keeps them in order.
func Permutation(key uint64, first, n int) []int {
	order := make([]int32, n) // smaller elements shuffle faster
	for i := range order {
		order[i] = int32(i)
	}
	Shuffle(key, order)
	rows := make([]int, n)
	for i, k := range order {
		rows[i] = first + int(k)
	}
	return rows
}

// Groups marks runs of consecutive samples that a split must not divide. Bit i is set if sample i is in the group of sample i-1.
// In the zero value, each sample is a group of its own.
type Groups []byte

// Join adds sample i to the group of sample i-1.
func (g *Groups) Join(i int) {
	for len(*g) <= i/8 {
		*g = append(*g, 0)
	}
	(*g)[i/8] |= 1 << (i % 8)
}

func (g Groups) joined(i int) bool { return i/8 < len(g) && g[i/8]>>(i%8)&1 == 1 }

// Cut returns the start of a group that is nearest to at and leaves some of the n samples on each side. It returns n if all samples
// are one group.
func (g Groups) Cut(at, n int) int {
	if !g.joined(at) {
		return at
	}
	for d := 1; d < n; d++ {
		for _, i := range [...]int{at - d, at + d} {
			if 0 < i && i < n && !g.joined(i) {
				return i
			}
		}
	}
	return n
}
