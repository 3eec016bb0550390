package batches

import (
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

var layout = &Layout{Inputs: []Input{{2, 1}, {1, 4}}, Target: 1, HasWeights: true, MostSamples: 3}

// blockOf returns a block with one batch of two samples, whose number is 5.
func blockOf(l Label, weight float32) []byte {
	batch, _ := Encode(Hash{7}, l, []float32{1, 2, 3, 4}, []float32{8, 12}, []float32{5, 6}, []float32{0.5, weight})
	return append(Header{First: 5, End: 6}.Encode(), batch...)
}

func TestABatchIsReadAsItWasWritten(t *testing.T) {
	t.Parallel()
	block, err := Decode(blockOf(Label{Flags: IsLast | HasRate, Samples: 2, Rate: 0.25}, 2), layout)
	if err != nil {
		t.Fatal(err)
	}
	b := block.Batch(5)
	if b.Number != 5 || b.Previous != (Hash{7}) || !b.Has(IsLast) || b.Has(Validates) || b.Rate != 0.25 {
		t.Errorf("got %+v", b.Label)
	}
	x, y := make([]float32, 3), make([]float32, 1)
	if err := b.Read(1, x, y); err != nil || !slices.Equal(x, []float32{3, 4, 3}) || y[0] != 6 || b.Weight(1) != 2 {
		t.Errorf("sample 1 is %v, %v with the weight %v: %v", x, y, b.Weight(1), err)
	}
}

// The hash is that of Python's hashlib for the bytes that docs/reference/feed.md describes.
func TestTheFormatStaysAsDocumented(t *testing.T) {
	t.Parallel()
	data, err := hex.DecodeString("646c6e66656564010000000000000000010000000000000000000000000000000000000000000000" +
		"0000000000000000000000000000000000000000000000007efae704f4f27afd2bfd7f23b9503f39" +
		"01777fcbf2708ae2c75586c959f0207302000000010000000000000000000000010433ff0000c03f")
	if err != nil {
		t.Fatal(err)
	}
	block, err := Decode(data, &Layout{Inputs: []Input{{2, 255}}, Target: 1, MostSamples: 1})
	if err != nil {
		t.Fatal(err)
	}
	x, y := make([]float32, 2), make([]float32, 1)
	if err := block.Batch(0).Read(0, x, y); err != nil || !slices.Equal(x, []float32{0.2, 1}) || y[0] != 1.5 {
		t.Errorf("got %v and %v: %v", x, y, err)
	}
}

func TestInvalidBlocksAreRejected(t *testing.T) {
	t.Parallel()
	valid := blockOf(Label{Samples: 2}, 1)
	flipped := slices.Clone(valid)
	flipped[len(flipped)-9] ^= 1
	for want, data := range map[string][]byte{
		"not a block":         []byte("hello"),
		"header is invalid":   Header{First: 3, End: 3}.Encode(),
		"truncated":           valid[:len(valid)-1],
		"follow its last":     append(slices.Clone(valid), 0),
		"not match its hash":  flipped,
		"unknown flags":       blockOf(Label{Flags: 1 << 9, Samples: 2}, 1),
		"the job allows 3":    blockOf(Label{Samples: 4}, 1),
		"no samples":          blockOf(Label{}, 1),
		"learning rate is -1": blockOf(Label{Samples: 2, Rate: -1}, 1),
		"sample 1 is NaN":     blockOf(Label{Samples: 2}, float32(math.NaN())),
	} {
		if _, err := Decode(data, layout); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

func FuzzBlock(f *testing.F) {
	f.Add(blockOf(Label{Samples: 2}, 1))
	f.Add(tensorBlockOf("", graphs...))
	f.Add(Header{End: math.MaxInt64}.Encode())
	fuzz.Run(f, func(t *testing.T, data []byte) {
		block, err := Decode(data, layout)
		if err != nil {
			return
		}
		for number := block.First; number < block.End; number++ {
			if b := block.Batch(number); b.Samples > 0 {
				_ = b.Read(b.Samples-1, make([]float32, 3), make([]float32, 1)) // its values may be infinite
			}
		}
	})
}
