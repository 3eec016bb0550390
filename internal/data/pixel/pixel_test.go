package pixel

import (
	"bytes"
	"image/color"
	"math/rand/v2"
	"testing"
)

// both calls f with the assembly and with portable code, with the same random numbers, and compares what it returns.
func both(t *testing.T, f func(random *rand.Rand) []byte) {
	t.Helper()
	if !hasAssembly {
		t.Skip("there is no assembly for this processor, so it runs the portable code only")
	}
	defer func() { accelerated = hasAssembly }()
	for seed := range uint64(500) {
		accelerated = true
		got := f(rand.New(rand.NewPCG(seed, 0)))
		accelerated = false
		if want := f(rand.New(rand.NewPCG(seed, 0))); !bytes.Equal(got, want) {
			t.Fatalf("seed %d: the assembly returns\n%v\nand portable code\n%v", seed, got, want)
		}
	}
}

// some returns n random bytes.
func some(random *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}

func TestInverseDCTIsThePortableOne(t *testing.T) {
	both(t, func(random *rand.Rand) []byte {
		var b Block
		width := random.IntN(33) // of the numbers, in bits: sums of the greatest overflow
		for i := range Beyond {
			if random.IntN(3) > 0 {
				b[i] = int32(random.Uint64()>>(64-width)) - int32(1<<width>>1)
			}
		}
		stride := 8 + random.IntN(9)
		dst := some(random, 8*stride)
		InverseDCT(dst, stride, &b)
		return dst
	})
}

func TestFlatIsTheInverseDCTOfOneCoefficient(t *testing.T) {
	for first := int32(-40000); first < 40000; first += 7 {
		want, got := make([]byte, 64), make([]byte, 64)
		inverseDCTGeneric(want, 8, &Block{first})
		Flat(got, 8, first)
		if !bytes.Equal(got, want) {
			t.Fatalf("%d: %v, want %v", first, got, want)
		}
	}
}

func TestRGBIsThatOfPackageColor(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for shared := range 3 {
		for n := range 70 {
			y, cb, cr := some(random, n), some(random, n), some(random, n)
			all := bytes.Repeat([]byte{77}, 3*n+9)
			RGB(all[:3*n], y, cb, cr, shared)
			for i := range n {
				var want [3]byte
				want[0], want[1], want[2] = color.YCbCrToRGB(y[i], cb[i>>shared], cr[i>>shared])
				if got := [3]byte(all[3*i:]); got != want {
					t.Fatalf("%d pixels, %d shared: pixel %d is %v, want %v", n, shared, i, got, want)
				}
			}
			if !bytes.Equal(all[3*n:], bytes.Repeat([]byte{77}, 9)) {
				t.Fatalf("%d pixels: something is written after them", n)
			}
		}
	}
}

// weights returns those of a random filter from m to n elements.
func weights(random *rand.Rand, m, n int) *Weights {
	first, all := make([]int, n), make([][]int32, n)
	most := 1 + random.IntN(min(m, 13))
	for i := range all {
		first[i] = random.IntN(m)
		for range min(m-first[i], 1+random.IntN(most)) {
			all[i] = append(all[i], int32(random.Uint32())>>9)
		}
	}
	return NewWeights(m, first, all)
}

func TestResizingIsThePortableOne(t *testing.T) {
	both(t, func(random *rand.Rand) []byte {
		m, n := 1+random.IntN(60), 1+random.IntN(60)
		w := weights(random, m, n)
		dst := make([]byte, 3*n, 3*n+5)
		w.RGB(dst, some(random, 3*m))
		for _, inner := range []int{1, 31, 32, 33, 64, 100} {
			dst = append(dst[:cap(dst)], w.Rows(some(random, m*inner), inner)...)
		}
		return dst
	})
}

// A neighbour more, with a weight of 0, must not change a sum, nor must it lie outside of the row.
func TestWeightsArePadded(t *testing.T) {
	w := NewWeights(6, []int{0, 4}, [][]int32{{1 << Precision}, {1 << (Precision - 1), 1 << (Precision - 1)}})
	got := make([]byte, 2)
	w.Gray(got, []byte{10, 20, 30, 40, 50, 60})
	if got[0] != 10 || got[1] != 55 || w.Each != 4 {
		t.Errorf("%v with %d weights each, want [10 55] with 4", got, w.Each)
	}
}
