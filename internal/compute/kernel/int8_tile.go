package kernel

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// int8Tile is one call of an int8Code: each tile of c is from plus the product of some lanes of a strip of a and a strip of b. Strides
// count elements. Assembly reads the fields.
type int8Tile struct {
	a, b               []uint32
	from, c            []float32
	sums               []float32 // room for the tile
	fromStride, stride int
	blocks             int     // > 0
	tiles              int     // one below the other in the same strip of a, > 0
	ahead              uintptr // assembly prefetches a few lines for each block from this address on, and advances it
}

// int8Code computes tiles with one set of instructions. They differ too much for one description, so their assembly is written by hand.
type int8Code struct {
	name       string
	variants   []string // that use it; nil for the portable code
	rows, cols int      // of a tile; cols is also the width of a strip of b
	unsigned   bool     // it takes the integers of a plus 128
	run        func(t *int8Tile)
}

const maxTileRows = 12

// int8Codes lists those that this CPU can run, the fastest first.
var int8Codes = append(nativeInt8(), int8Code{name: "generic", rows: 2, cols: 8, run: int8TileGeneric})

func int8TileGeneric(t *int8Tile) {
	const rows, cols = 2, 8
	for i := range rows * t.tiles {
		for j := range cols {
			s := t.from[i*t.fromStride+j]
			for block := range t.blocks {
				a, b, sum := t.a[block*stripWords*stripRows+i:], t.b[block*stripWords*cols+j:], int32(0)
				for row := range quadRows {
					x, y := a[row*stripRows], b[row*cols]
					sum += int32(int8(x))*int32(int8(y)) + int32(int8(x>>8))*int32(int8(y>>8)) +
						int32(int8(x>>16))*int32(int8(y>>16)) + int32(int8(x>>24))*int32(int8(y>>24))
				}
				s = fmath.FMA32(float32(sum), math.Float32frombits(a[scaleRow*stripRows])*math.Float32frombits(b[scaleRow*cols]), s)
			}
			t.c[i*t.stride+j] = quiet32(s)
		}
	}
}

// Int8Name returns the name of the instructions that products with Int8 use, such as "avx512vnni".
func Int8Name() string { return new(Scratch).int8Code().name }

// int8Code returns the fastest code of the variant in use that gives the bits of the portable code on this processor. Some of them
// have been tested only in emulators.
func (s *Scratch) int8Code() *int8Code {
	if s.int8.codeOf != active {
		i := slices.IndexFunc(int8Codes, func(c int8Code) bool {
			return c.variants == nil || slices.Contains(c.variants, active.name) && slices.Equal(c.sample(), int8Codes[len(int8Codes)-1].sample())
		})
		s.int8.code, s.int8.codeOf = &int8Codes[i], active
	}
	return s.int8.code
}

// sample returns a product of one strip and two blocks, in which a row meets itself, so that the sums are the largest possible.
func (c *int8Code) sample() []float32 {
	const m, n, k = stripRows, maxCols, 2 * Int8Block
	x, y := make([]float32, n*k), make([]float32, m*n)
	for i := range x {
		x[i] = float32(int32(uint32(i*i) * 2654435761))
	}
	s, rows := Scratch{int8: int8Buffers{code: c, codeOf: active}}, Values{Float32: x}
	s.int8Product(Product{M: m, N: n, K: k, A: Factor{rows, k, false}, B: Factor{rows, k, true}, C: y, Stride: n, Bias: x[:n]})
	return y
}
