package kernel

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"testing"
)

// eachInt8Code runs a test with every code that this CPU has, whether or not it passes its own check, and in the variant that it belongs to.
func eachInt8Code(t *testing.T, f func(t *testing.T, s *Scratch)) {
	defer func(was string) { must(t, Use(was)) }(Name())
	for i, code := range int8Codes {
		variant := slices.IndexFunc(Variants(), func(v string) bool { return slices.Contains(code.variants, v) || v == "generic" })
		must(t, Use(Variants()[variant]))
		t.Run(code.name, func(t *testing.T) { f(t, &Scratch{int8: int8Buffers{code: &int8Codes[i], codeOf: active}}) })
	}
}

// The digest is that of the portable code. It is part of the numerics.
func TestInt8ProductsHaveTheRecordedBits(t *testing.T) {
	const want = "4caf613eb154694c9033b53bb247bad66a938b99a1c9cbb6cbd99eafdc4a3803"
	eachInt8Code(t, func(t *testing.T, s *Scratch) {
		src, h, count := source(52), sha256.New(), 0
		someProducts(t, &src, func(p Product, _ Half) {
			if count++; count%5 == 0 {
				p.A.Float32 = src.nasty(len(p.A.Float32), count%10 == 0)
			}
			p.Int8 = true
			put32(h, multiplied(t, s, p))
		})
		if got := fmt.Sprintf("%x", h.Sum(nil)); got != want {
			t.Errorf("the SHA-256 of the results is %s, recorded is %s", got, want)
		}
	})
}

// int8Error returns the norm of the difference between the products with and without Int8, divided by that of the latter.
func int8Error(t *testing.T, s *Scratch, p Product) float64 {
	want := multiplied(t, s, p)
	p.Int8 = true
	var difference, size float64
	for i, x := range multiplied(t, s, p) {
		difference, size = math.Hypot(difference, float64(x-want[i])), math.Hypot(size, float64(want[i]))
	}
	return difference / size
}

func TestInt8ProductsAreCloseToFloat32(t *testing.T) {
	eachInt8Code(t, func(t *testing.T, s *Scratch) {
		src := source(53)
		for i, kind := range []int{0, 5, 10, 15} {
			p, _ := randomProduct(t, &src, 7, 19, 200*i+20, kind)
			for name, change := range map[string]func(i int, x float32) float32{
				"random":   func(_ int, x float32) float32 { return x },
				"outliers": func(i int, x float32) float32 { return x * float32(1+1000*(i%53/52)) },
				"positive": func(_ int, x float32) float32 { return x * x },
				"small":    func(_ int, x float32) float32 { return x * 0x1p-45 },
				"large":    func(_ int, x float32) float32 { return x * 0x1p45 },
			} {
				changed := p
				changed.A.Float32 = slices.Clone(p.A.Float32)
				for i, x := range p.A.Float32 {
					changed.A.Float32[i] = change(i, x)
				}
				if got := int8Error(t, s, changed); !(got < 0.02) {
					t.Errorf("%s, kind %d: the relative error is %.4f", name, kind, got)
				}
			}
		}
	})
}

// The sums are largest where a row meets itself or its negative, and pairs are largest if the rotated block has only a few elements.
func TestInt8SumsDoNotOverflow(t *testing.T) {
	const rows = 2 * Int8Block
	src, x := source(54), make([]float32, rows*Int8Block)
	for p := range Int8Block {
		var unit [Int8Block]float32
		unit[p] = 1
		rotate(&unit) // column p of H
		for i := range rows {
			random := src
			for q := range i/2 + 1 { // the rotated row has this many elements of equal size
				x[i*Int8Block+p] += unit[q] * float32(1-2*(i%2)) * float32(1-2*random.below(1+i%3%2))
			}
		}
	}
	values := Values{Float32: x}
	p := Product{M: rows, N: rows, K: Int8Block, A: Factor{values, Int8Block, false}, B: Factor{values, Int8Block, true}, C: make([]float32, rows*rows), Stride: rows}
	eachInt8Code(t, func(t *testing.T, s *Scratch) {
		want, quantized := multiplied(t, s, p), p
		quantized.Int8 = true
		for i, got := range multiplied(t, s, quantized) {
			if bound := 0.04 * math.Sqrt(float64(want[i/rows*(rows+1)]*want[i%rows*(rows+1)])); !(math.Abs(float64(got-want[i])) <= bound) {
				t.Fatalf("row %d times row %d is %v, want %v", i/rows, i%rows, got, want[i])
			}
		}
	})
}

func TestInt8ProductsOfZerosAndNonFiniteNumbers(t *testing.T) {
	eachInt8Code(t, func(t *testing.T, s *Scratch) {
		src := source(55)
		for _, x := range []float32{float32(math.NaN()), float32(math.Inf(1)), float32(math.Inf(-1)), math.MaxFloat32} {
			p, _ := randomProduct(t, &src, 7, 20, 100, 0)
			clear(p.A.Float32[2*p.A.Stride:][:p.K])
			p.A.Float32[p.A.at(1, 70)], p.B.Float32[p.B.at(5, 3)], p.Int8 = x, x, true
			c := multiplied(t, s, p)
			for i := range p.M {
				for j, got := range c[i*p.Stride:][:p.N] {
					if nan := i == 1 || j == 3; nan != (math.Float32bits(got) == nanBits32) || !nan && (i == 2) != (got == 0) {
						t.Fatalf("with %v, element (%d, %d) is %v", x, i, j, got)
					}
				}
			}
		}
	})
}

func TestInt8CodeThatDiffersFromThePortableOneIsNotUsed(t *testing.T) {
	fastest := int8Codes[0]
	if got := Int8Name(); got != fastest.name {
		t.Fatalf("products use %s, want %s", got, fastest.name)
	}
	defer func(all []int8Code) { int8Codes = all }(int8Codes)
	faulty := fastest
	faulty.name, faulty.variants, faulty.run = "faulty", Variants(), func(tile *int8Tile) {
		fastest.run(tile)
		tile.c[1] = math.Nextafter32(tile.c[1], 0)
	}
	int8Codes = append([]int8Code{faulty}, int8Codes...)
	if got := Int8Name(); got != fastest.name {
		t.Errorf("products use %s, want %s", got, fastest.name)
	}
}

func TestQuantizingInAdvanceChangesNoBit(t *testing.T) {
	eachInt8Code(t, func(t *testing.T, s *Scratch) {
		src := source(56)
		for kind := range 4 {
			p, _ := randomProduct(t, &src, 13, 2*int8Columns+9, int8Deep+70, kind)
			p.Int8 = true
			want := multiplied(t, s, p)
			p.Quantized = s.Quantize(p.B, p.K, p.N)
			p.B.Values = Values{Float32: make([]float32, p.B.Len())} // it is not read
			if !slices.Equal(multiplied(t, s, p), want) {
				t.Errorf("kind %d: the products differ", kind)
			}
		}
	})
}

func TestThreadsThatShareTheRowsOfAnInt8ProductChangeNoBit(t *testing.T) {
	src := source(58)
	for _, kind := range []int{0, 5, 12} {
		p, _ := randomProduct(t, &src, 25*stripRows+7, 40, 70, kind)
		p.Int8, p.Quantized = true, new(Scratch).Quantize(p.B, p.K, p.N)
		sameShared(t, kind, func(s *Scratch) []float32 { return multiplied(t, s, p) })
	}
}

func TestThreadsThatShareBandsOfANarrowInt8ProductChangeNoBit(t *testing.T) {
	src := source(59)
	for kind := range 16 {
		p, _ := randomProduct(t, &src, 5*stripRows+7, 70, int8Deep+70, kind)
		p.Int8 = true
		if kind%3 == 0 {
			p.Quantized = sharing(3).Quantize(p.B, p.K, p.N)
		}
		sameShared(t, kind, func(s *Scratch) []float32 { return multiplied(t, s, p) })
	}
}

func TestAnInt8ProductReusesOnlyTheSameFactor(t *testing.T) {
	src := source(60)
	p, _ := randomProduct(t, &src, 30, 40, 70, 0)
	other, _ := randomProduct(t, &src, 30, 40, 70, 0)
	p.Int8, other.Int8 = true, true
	want := multiplied(t, new(Scratch), p)
	p.SameA = true
	var s Scratch
	multiplied(t, &s, other)
	sameBits(t, "after another factor", multiplied(t, &s, p), want)
	clear(p.A.Float32)
	sameBits(t, "after the same factor, which is not read again", multiplied(t, &s, p), want)
}
