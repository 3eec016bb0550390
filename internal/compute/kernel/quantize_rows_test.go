package kernel

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// quantizeRowSlowly is the loop in the comment of QuantizeRows.
func quantizeRowSlowly(x []float32, index uint32, noise rng.Stream) {
	largest := 0x1p-100
	for _, v := range x {
		largest = max(largest, math.Abs(float64(v)))
	}
	if math.IsNaN(largest) || math.IsInf(largest, 0) {
		return
	}
	unit := 0x1p-103
	for 7*unit < largest {
		unit *= 2
	}
	first := uint64(index) * uint64((len(x)+15)/16)
	for j, v := range x {
		r := float64(noise.Block(first + uint64(j/16))[j%16/4] >> (j % 4 * 8) & 0xff)
		q := math.Trunc(float64(v)/unit*0x1p16) / 0x1p16
		x[j] = float32(math.Floor(q+(r+0.5)/256) * unit)
	}
}

func TestQuantizeRowsIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		src, noise := source(41), rng.New(2, rng.Quantize, 3, 4, 1)
		var scratch Scratch
		for _, width := range []int{1, 5, 8, 16, 24, 33, 64, 2056} {
			for _, count := range []int{0, 1, 6, 131} {
				for _, kind := range []func(n int) []float32{src.normal, src.harsh, src.everyKind} {
					indices, got := src.someIndices(count, 1<<24), kind(count*width)
					want := slices.Clone(got)
					for i, index := range indices {
						quantizeRowSlowly(want[i*width:][:width], index, noise)
					}
					QuantizeRows(&scratch, got, indices, width, noise)
					sameBits(t, "QuantizeRows", got, want)
				}
			}
		}
	})
}

func TestQuantizedRowsAreUnbiasedAndDependOnTheirIndices(t *testing.T) {
	const draws, unit = 20_000, 0x1p-3
	src, noise := source(29), rng.New(1, rng.Quantize, 0, 0, 1)
	row := make([]float32, 21)
	for j := range row {
		row[j] = float32(src.below(1400)-700) / 1000
	}
	row[20] = -0.8 // between 3.5 and 7 units
	var scratch Scratch
	means := make([]float64, len(row))
	for index := range uint32(draws) {
		x := slices.Clone(row)
		QuantizeRows(&scratch, x, []uint32{index}, len(x), noise)
		for j, v := range x {
			if units := float64(v) / unit; units != math.Round(units) || math.Abs(float64(v-row[j])) >= unit {
				t.Fatalf("row %d: %v becomes %v, which is no neighboring multiple of %v", index, row[j], v, unit)
			}
			means[j] += float64(v) / draws
		}
	}
	for j, mean := range means {
		if math.Abs(mean-float64(row[j])) > 0.02*unit { // five standard deviations, and the resolution of the noise
			t.Errorf("%v has the mean %v", row[j], mean)
		}
	}
}
