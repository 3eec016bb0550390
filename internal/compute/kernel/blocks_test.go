package kernel

import (
	"crypto/sha256"
	"crypto/sha3"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/pages"
)

// randomBlocks returns n elements with finite scales, as testdata/blocks.py does.
func randomBlocks(f *BlockFormat, n int) Blocks {
	b := Blocks{Format: f, Data: sha3.SumSHAKE128([]byte(f.Name), n/f.Len*f.Bytes)}
	for block := range slices.Chunk(b.Data, f.Bytes) {
		for _, at := range f.scales {
			block[at+1] &= 0xfb
		}
	}
	return b
}

func decoded(b Blocks) []float32 {
	x := make([]float32, b.Len())
	b.Decode(x, 0)
	return x
}

func TestBlocksDecodeAsInThePythonPackage(t *testing.T) {
	recorded, err := os.ReadFile("testdata/blocks.txt")
	if err != nil {
		t.Fatal(err)
	}
	each(t, func(t *testing.T) {
		for _, f := range BlockFormats {
			got := fmt.Sprintf("%s %x", f.Name, sha256.Sum256(bytesOf(decoded(randomBlocks(f, 512*f.Len)))))
			if !strings.Contains(string(recorded), got) {
				t.Errorf("testdata/blocks.txt lacks %s", got)
			}
		}
	})
}

func TestAnyRangeOfBlocksIsDecodedInEitherOrder(t *testing.T) {
	const rows, cols = 256, 71
	each(t, func(t *testing.T) {
		src := source(61)
		for _, f := range BlockFormats {
			b := randomBlocks(f, rows*cols)
			stored, turned := decoded(b), make([]float32, b.Len())
			Transpose(turned, stored, rows)
			for order, want := range [][]float32{stored, turned} {
				b.Rows = order * rows
				sameBits(t, f.Name, decoded(b), want)
				for range 4 {
					at := src.below(len(want))
					got, untouched := fenced(t, make([]float32, src.below(len(want)-at)))
					b.Decode(got, at)
					untouched()
					sameBits(t, fmt.Sprintf("%s with Rows %d from %d", f.Name, b.Rows, at), got, want[at:at+len(got)])
				}
			}
		}
	})
}

func TestAnInfiniteScaleIsNoticed(t *testing.T) {
	for _, f := range BlockFormats {
		for _, at := range f.scales {
			b := randomBlocks(f, 3*f.Len)
			before := b.Finite()
			b.Data[2*f.Bytes+at+1] |= 0x7c
			if !before || b.Finite() || !slices.ContainsFunc(decoded(b), func(x float32) bool { return x-x != 0 }) {
				t.Errorf("%s: the scale at byte %d is not checked, or is no scale", f.Name, at)
			}
		}
	}
}

func TestAQuantizedFactorChangesNoBit(t *testing.T) {
	each(t, func(t *testing.T) {
		src, alone, shared := source(62), new(Scratch), sharing(3)
		for i, f := range BlockFormats {
			for options := range 4 {
				transposed, byColumns := options&1 != 0, options&2 != 0
				m, k, n := []int{1, 2, 9, 30}[(i+options)%4], max(2*f.Len, 288), 43
				if transposed == byColumns { // the blocks run along n
					k, n = n, k
				}
				p, _ := randomProduct(t, &src, m, n, k, i%4*4)
				b := randomBlocks(f, k*n)
				p.B.Transposed = transposed
				rows, cols := p.B.stored(k, n)
				if byColumns {
					b.Rows = rows
				}
				p.B.Float32, p.B.Stride = decoded(b), cols
				for _, p.Int8 = range []bool{false, true} {
					want, narrow := multiplied(t, alone, p), p
					narrow.B.Values = Values{Blocks: b}
					what := fmt.Sprintf("%s m=%d options=%d int8=%v", f.Name, m, options, p.Int8)
					sameBits(t, what, multiplied(t, alone, narrow), want)
					narrow.Quantized = alone.Quantize(narrow.B, k, n)
					sameBits(t, what+" on three threads", multiplied(t, shared, narrow), want)
				}
			}
		}
	})
}

// quantizedProduct returns a product with the given blocks, and the same product with their decoded values. The bits of kind choose
// the options, as in randomProduct.
func quantizedProduct(t *testing.T, src *source, f *BlockFormat, m, n, k, kind int) (narrow, wide Product) {
	wide, _ = randomProduct(t, src, m, n, k, kind)
	b := randomBlocks(f, k*n)
	_, wide.B.Stride = wide.B.stored(k, n)
	wide.B.Float32 = decoded(b)
	narrow = wide
	narrow.B.Values = Values{Blocks: b}
	return narrow, wide
}

func TestAFewRowsOfAQuantizedProductChangeNoBit(t *testing.T) {
	const transposedB = 2
	each(t, func(t *testing.T) {
		src, s := source(63), new(Scratch)
		for m := 1; m <= 2*active.rowsDecoding+1; m++ {
			f := BlockFormats[m%len(BlockFormats)]
			narrow, wide := quantizedProduct(t, &src, f, m, 33+src.below(32), tileLen+f.Len, m%4*4|transposedB)
			wide.A.Float32[src.below(len(wide.A.Float32))] = -float32(math.NaN())
			sameBits(t, fmt.Sprintf("%s m=%d", f.Name, m), multiplied(t, s, narrow), multiplied(t, s, wide))
		}
	})
}

// One row is multiplied by two strips at a time, of which the last columns may fill only a part.
func TestOneRowMayEndInEitherStrip(t *testing.T) {
	const transposedB = 2
	each(t, func(t *testing.T) {
		src := source(65)
		widths := []int{1, active.cols, active.cols + 1, 2 * active.cols, 2*active.cols + 1}
		for i, f := range BlockFormats {
			n := widths[i%len(widths)]
			narrow, wide := quantizedProduct(t, &src, f, 1, n, 2*tileLen, transposedB)
			sameBits(t, fmt.Sprintf("%s n=%d", f.Name, n), multiplied(t, new(Scratch), narrow), multiplied(t, new(Scratch), wide))
		}
	})
}

// Threads cut the columns of c at multiples of 32, and so within the blocks that run along the rows of b.
func TestThreadsMayCutBlocks(t *testing.T) {
	each(t, func(t *testing.T) {
		src, alone, shared := source(64), new(Scratch), sharing(5)
		for _, f := range []*BlockFormat{BlockFormats[0], BlockFormats[5]} {
			narrow, wide := quantizedProduct(t, &src, f, 3, 3*tileLen, 70, 0)
			for _, wide.Int8 = range []bool{false, true} {
				narrow.Int8 = wide.Int8
				sameBits(t, fmt.Sprintf("%s int8=%v", f.Name, wide.Int8), multiplied(t, shared, narrow), multiplied(t, alone, wide))
			}
		}
	})
}

// BenchmarkBlocks has the products of a feed-forward layer of SmolLM2-1.7B on one thread, with weights that don't fit in the caches:
// inference for several numbers of rows, and both passes of training with int8, from the blocks and from their int8 copy.
func BenchmarkBlocks(b *testing.B) {
	const inputs, units, layers = 2048, 8192, 8
	src, s := source(1), new(Scratch)
	x, y := src.normal(320*units), make([]float32, 320*units)
	for _, f := range BlockFormats {
		var stored [layers]Factor
		for i := range stored {
			stored[i] = Factor{Values: Values{Blocks: Blocks{Format: f}}, Stride: inputs}
		}
		run := func(name string, m int, forward, int8, copied bool) {
			eachAssembly(b, fmt.Sprintf("%s/%s/m=%d", f.Name, name, m), func(b *testing.B) {
				var products [layers]Product
				for i := range products {
					if stored[i].Blocks.Data == nil {
						stored[i].Blocks.Data = pages.Make[byte](inputs * units / f.Len * f.Bytes)
						repeat(stored[i].Blocks.Data, randomBlocks(f, 64*inputs).Data)
					}
					p := Product{M: m, N: inputs, K: units, B: stored[i], C: y, Int8: int8}
					if forward {
						p.N, p.K, p.B.Transposed = units, inputs, true
					}
					p.A, p.Stride = Factor{Values: Values{Float32: x}, Stride: p.K}, p.N
					if copied {
						p.Quantized = s.Quantize(p.B, p.K, p.N)
					}
					products[i] = p
				}
				for i := 0; b.Loop(); i++ {
					s.Multiply(&products[i%layers])
				}
				perSecond := float64(b.N) / b.Elapsed().Seconds() / 1e9
				b.ReportMetric(2*float64(m)*inputs*units*perSecond, "Gop/s")
				b.ReportMetric(float64(len(stored[0].Blocks.Data))*perSecond, "GB/s")
			})
		}
		for _, m := range []int{1, 4, 16, 17, 256} {
			run("inference", m, true, false, false)
		}
		for _, m := range []int{140, 320} {
			run("forward", m, true, true, false)
			run("forward-copy", m, true, true, true)
			run("backward", m, false, true, false)
			run("backward-copy", m, false, true, true)
		}
	}
}

// eachAssembly runs a benchmark in each variant but the portable one.
func eachAssembly(b *testing.B, name string, run func(b *testing.B)) {
	defer func(was string) { must(b, Use(was)) }(Name())
	for _, v := range variants[:len(variants)-1] {
		must(b, Use(v.name))
		b.Run(name+"/"+v.name, run)
	}
}

// repeat fills dst with copies of part.
func repeat(dst, part []byte) {
	for chunk := range slices.Chunk(dst, len(part)) {
		copy(chunk, part)
	}
}

// BenchmarkMemory reads a vector that doesn't fit in the caches, which bounds a product of one row.
func BenchmarkMemory(b *testing.B) {
	x := pages.Float32s(64 << 20)
	for i := range x {
		x[i] = 1
	}
	b.SetBytes(4 * int64(len(x)))
	for b.Loop() {
		MaxExponent(x)
	}
}
