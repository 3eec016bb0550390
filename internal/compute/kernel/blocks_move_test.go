package kernel

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// moved returns a copy of some blocks after Move.
func moved(b Blocks, update []float32, seed uint64) Blocks {
	b.Data = slices.Clone(b.Data)
	b.Move(update, rng.New(seed, rng.Export, 0, 0, 0), 0)
	return b
}

// gridEnds returns the least and the greatest value that each element can have, and its step. It learns them from the decoder.
func gridEnds(b Blocks) (least, most, step []float32) {
	steps := map[string]float32{"Q3_K": 7, "IQ4_NL": 15, "IQ4_XS": 15, "Q4_0": 15, "Q4_1": 15, "Q4_K": 15, "Q5_0": 31, "Q5_1": 31, "Q5_K": 31, "Q6_K": 63, "Q8_0": 254}[b.Format.Name]
	up, down := slices.Repeat([]float32{math.MaxFloat32}, b.Len()), slices.Repeat([]float32{-math.MaxFloat32}, b.Len())
	bottom := moved(moved(b, up, 0), down, 0) // by way of the top, which leaves no code of -128
	least, most = decoded(bottom), decoded(moved(bottom, up, 0))
	for i := range least {
		step = append(step, (most[i]-least[i])/steps)
	}
	return least, most, step
}

// plainBlocks returns random blocks whose values are exact, since their float16 numbers are ±1/16.
func plainBlocks(f *BlockFormat, n int) Blocks {
	b := randomBlocks(f, n)
	for block := range slices.Chunk(b.Data, f.Bytes) {
		for _, at := range f.scales {
			block[at], block[at+1] = 0, block[at+1]&0x80|0x2c
		}
	}
	return b
}

func formatsWithLevels(levels bool) []*BlockFormat {
	return slices.DeleteFunc(slices.Clone(BlockFormats), func(f *BlockFormat) bool { return blockGrids[f.Name].levels != levels })
}

func TestAnUpdateIsAddedOnAverageBetweenUnequalLevels(t *testing.T) {
	const seeds, tolerance = 1000, 0.12 // in mean steps; five standard deviations in the widest gap
	src := source(67)
	for _, f := range formatsWithLevels(true) {
		b := plainBlocks(f, 512)
		least, most, step := gridEnds(b)
		before, update, mean, sum := decoded(b), make([]float32, b.Len()), make([]float64, b.Len()), 0.0
		for i := range update {
			update[i] = []float32{-3.3, -0.3, 0, 0.3, 0.9, 5.5}[src.below(6)] * step[i]
			sum += float64(step[i])
		}
		for seed := range uint64(seeds) {
			for i, x := range decoded(moved(b, update, seed)) {
				if x != before[i] && (x-before[i])*update[i] <= 0 {
					t.Fatalf("%s, seed %d: element %d moves by %v for %v", f.Name, seed, i, x-before[i], update[i])
				}
				mean[i] += float64(x) / seeds
			}
		}
		for i := range mean {
			if want := min(max(before[i]+update[i], least[i]), most[i]); math.Abs(mean[i]-float64(want)) > float64(tolerance*step[i]) {
				t.Errorf("%s: element %d is %v on average, want %v, with a mean step of %v", f.Name, i, mean[i], want, step[i])
			}
		}
		if want := sum / float64(b.Len()); b.MeanStep() != want || want == 0 {
			t.Errorf("%s: the mean step is %v, want %v", f.Name, b.MeanStep(), want)
		}
	}
}

func TestWholeStepsAreAddedExactlyUpToTheEndsOfTheGrid(t *testing.T) {
	src := source(63)
	for _, f := range formatsWithLevels(false) {
		b := plainBlocks(f, 32*f.Len)
		least, most, step := gridEnds(b)
		before, update, sum := decoded(b), make([]float32, b.Len()), 0.0
		for i := range update {
			update[i] = float32(src.below(81)-40) * step[i]
			sum += float64(step[i])
		}
		for i, got := range decoded(moved(b, update, 1)) {
			if want := min(max(before[i]+update[i], min(least[i], before[i])), max(most[i], before[i])); got != want {
				t.Fatalf("%s: element %d is %v, want %v + %v within [%v, %v]", f.Name, i, got, before[i], update[i], least[i], most[i])
			}
		}
		if want := sum / float64(b.Len()); b.MeanStep() != want || want == 0 {
			t.Errorf("%s: the mean step is %v, want %v", f.Name, b.MeanStep(), want)
		}
		if !bytes.Equal(moved(b, make([]float32, b.Len()), 1).Data, b.Data) {
			t.Errorf("%s: an update of zero changes the blocks", f.Name)
		}
	}
}

func TestAFractionOfAStepIsAddedOnAverage(t *testing.T) {
	const seeds, tolerance = 1000, 0.06 // in steps; five standard deviations
	src := source(64)
	for _, f := range formatsWithLevels(false) {
		b := plainBlocks(f, 512)
		least, most, step := gridEnds(b)
		before, update, mean := decoded(b), make([]float32, b.Len()), make([]float32, b.Len())
		for i := range update {
			if least[i] < before[i] && before[i] < most[i] {
				update[i] = []float32{-0.15, 0, 0.15, 0.9}[src.below(4)] * step[i]
			}
		}
		for seed := range uint64(seeds) {
			for i, x := range decoded(moved(b, update, seed)) {
				if change := x - before[i]; change != 0 && (change*update[i] <= 0 || change*change != step[i]*step[i]) {
					t.Fatalf("%s, seed %d: element %d moves by %v for %v, with a step of %v", f.Name, seed, i, change, update[i], step[i])
				}
				mean[i] += (x - before[i]) / seeds
			}
		}
		for i := range mean {
			if math.Abs(float64(mean[i]-update[i])) > float64(tolerance*step[i]) {
				t.Errorf("%s: element %d moves by %v on average, want %v, with a step of %v", f.Name, i, mean[i], update[i], step[i])
			}
		}
	}
}

func TestMovedBlocksAreTheSameOnEveryProcessorAndInParts(t *testing.T) {
	upTo := map[string]string{ // the hash of the formats up to the named one
		"Q6_K":   "0724b8fba7bcacea1359efc75f4c906d7324cdc1b36c7178c18aeb7c802a4159",
		"IQ4_XS": "6bd74de04adbe7fd9852f6748a6da08184b514c2454aeb6d12529778c17187c2",
	}
	src, all := source(65), sha256.New()
	for _, f := range BlockFormats {
		b := randomBlocks(f, 16*f.Len)
		update := make([]float32, b.Len())
		for i := range update {
			update[i] = float32(math.Ldexp(float64(src.below(2001)-1000), -src.below(24)))
		}
		whole := moved(b, update, 2)
		for _, part := range [][2]int{{5, 16}, {0, 5}} {
			lo, hi := part[0], part[1]
			Blocks{Format: f, Data: b.Data[lo*f.Bytes : hi*f.Bytes]}.Move(update[lo*f.Len:hi*f.Len], rng.New(2, rng.Export, 0, 0, 0), lo)
		}
		if !bytes.Equal(b.Data, whole.Data) {
			t.Errorf("%s: the parts differ from the whole", f.Name)
		}
		all.Write(whole.Data)
		if got, want := fmt.Sprintf("%x", all.Sum(nil)), upTo[f.Name]; want != "" && got != want {
			t.Errorf("the blocks up to %s have the SHA-256 %s, want %s", f.Name, got, want)
		}
	}
}

// BenchmarkMove adds an update of a few percent of a step, as LoRA does.
func BenchmarkMove(b *testing.B) {
	blocks := plainBlocks(BlockFormats[5], 1<<16)
	src := source(66)
	_, _, update := gridEnds(blocks)
	for i := range update {
		update[i] *= float32(src.below(121)-60) / 1000
	}
	for seed := uint64(0); b.Loop(); seed++ {
		moved(blocks, update, seed)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(update)), "ns/element")
}
