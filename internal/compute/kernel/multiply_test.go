package kernel

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

func TestEvery16BitNumberIsWidenedExactly(t *testing.T) {
	all := make([]uint16, 1<<16)
	for i := range all {
		all[i] = uint16(i)
	}
	for _, format := range []struct {
		float16  bool
		mantissa int
	}{{false, 7}, {true, 10}} {
		top := 1<<(15-format.mantissa) - 1
		each(t, func(t *testing.T) {
			got, back := make([]float32, len(all)-3), make([]uint16, 1)
			Half{all, format.float16}.Widen(got, 3)
			for i, x := range got {
				h := int(all[i+3])
				exponent, fraction := h>>format.mantissa&top, h&(1<<format.mantissa-1)
				want := math.Ldexp(float64(min(exponent, 1)<<format.mantissa+fraction), max(exponent, 1)-top/2-format.mantissa)
				if exponent == top {
					want = math.Inf(1)
				}
				switch want = math.Copysign(want, float64(1-2*(h>>15))); {
				case exponent == top && fraction > 0 && x != x:
				case math.Float32bits(x) != math.Float32bits(float32(want)):
					t.Fatalf("%#x is widened to %v, want %v", h, x, want)
				case !Halve(back, got[i:i+1], format.float16) || int(back[0]) != h:
					t.Fatalf("%v is halved to %#x, want %#x", x, back[0], h)
				case Halve(back, []float32{math.Float32frombits(math.Float32bits(x) + 1)}, format.float16):
					t.Fatalf("the successor of %v is halved", x)
				}
			}
		})
	}
}

// randomProduct returns a product with padded rows whose b is exact in 16 bits, and b in that form. The bits of kind choose the options.
func randomProduct(t testing.TB, src *source, m, n, k, kind int) (Product, Half) {
	factor := func(rows, cols int, transposed bool) Factor {
		f := Factor{Transposed: transposed}
		rows, cols = f.stored(rows, cols)
		f.Stride = cols + src.below(9)
		f.Float32 = src.normal(max(0, (rows-1)*f.Stride+cols))
		return f
	}
	p := Product{M: m, N: n, K: k, A: factor(m, k, kind&1 != 0), B: factor(k, n, kind&2 != 0), Stride: n + src.below(9)}
	p.C, p.Accumulate, p.ReLU = src.normal(m*p.Stride), kind&12 == 4, kind&12 == 12
	if kind&8 != 0 {
		p.Bias = src.normal(n)
	}
	for i, x := range p.B.Float32 {
		p.B.Float32[i] = math.Float32frombits(math.Float32bits(x) &^ 0xffff)
	}
	half := Half{make([]uint16, len(p.B.Float32)), kind%3 == 0}
	if !Halve(half.Bits, p.B.Float32, half.Float16) {
		t.Fatal("b is not exact in 16 bits")
	}
	return p, half
}

// someProducts calls f with products that cross the edges of all tiles, blocks and parts.
func someProducts(t *testing.T, src *source, f func(p Product, half Half)) {
	shapes := [][3]int{{1, 800, 30}, {1, 30, 800}, {1, 790, 17}, {1, 17, 790}, {7, 270, 70}, {25, 33, 600}, {310, 9, 65}, {2070, 3, 5}, {3, 5, 0}, {0, 4, 4}, {48, 64, 128}}
	for range 37 {
		shapes = append(shapes, [3]int{1 + src.below(30), 1 + src.below(70), 1 + src.below(140)})
	}
	for i, d := range shapes {
		f(randomProduct(t, src, d[0], d[1], d[2], i))
		f(randomProduct(t, src, d[0], d[1], d[2], ^i&15))
	}
}

// multiplied returns what p makes of a copy of c.
func multiplied(t *testing.T, s *Scratch, p Product) []float32 {
	c, untouched := fenced(t, p.C)
	p.C = c
	s.Multiply(&p)
	untouched()
	return c
}

func TestA16BitFactorChangesNoBit(t *testing.T) {
	each(t, func(t *testing.T) {
		src, alone, shared, count := source(51), new(Scratch), sharing(3), 0
		someProducts(t, &src, func(p Product, half Half) {
			if count++; testing.Short() && count%7 != 0 && p.M > 1 {
				return // an emulator takes long
			}
			for _, p.Int8 = range []bool{false, true} {
				want, narrow := multiplied(t, alone, p), p
				narrow.B.Values = Values{Half: half}
				what := fmt.Sprintf("m=%d n=%d k=%d int8=%v", p.M, p.N, p.K, p.Int8)
				sameBits(t, what, multiplied(t, alone, narrow), want)
				sameBits(t, what+" on three threads", multiplied(t, shared, narrow), want)
			}
		})
	})
}

func TestAFewRowsOfA16BitProductChangeNoBit(t *testing.T) {
	each(t, func(t *testing.T) {
		src, s := source(52), new(Scratch)
		for m := 2; m <= fewRows+1; m++ {
			for options := range 32 {
				p, half := randomProduct(t, &src, m, 37, 70, options)
				want := multiplied(t, s, p)
				p.B.Values = Values{Half: half}
				sameBits(t, fmt.Sprintf("m=%d options=%d", m, options), multiplied(t, s, p), want)
			}
		}
	})
}

// BenchmarkMultiply has the products of a feed-forward layer of SmolLM2-135M. Its weights don't fit in the caches.
func BenchmarkMultiply(b *testing.B) {
	const n, k, layers = 1536, 576, 48
	src, s := source(1), new(Scratch)
	for _, m := range []int{1, 80, 384} {
		for _, transposed := range []int{0, 2} {
			p, half := randomProduct(b, &src, m, n, k, 16+transposed)
			wide, narrow := slices.Repeat(p.B.Float32, layers), slices.Repeat(half.Bits, layers)
			for _, form := range []string{"float32", "16bit", "int8"} {
				p.Int8 = form == "int8"
				layer := 0
				measure(b, fmt.Sprintf("m=%d/transposed=%v/%s", m, transposed > 0, form), 2*m*n*k, func() {
					layer = (layer + 1) % layers
					p.B.Values = (Values{Float32: wide[layer*len(half.Bits):]})
					if form != "float32" {
						p.B.Values = Values{Half: Half{narrow[layer*len(half.Bits):], half.Float16}}
					}
					s.Multiply(&p)
				})
			}
		}
	}
}
