package kernel

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// A quantized element is an offset plus its integer code times a step. The values that it can have without a change of its block's scales
// are its grid.

// blockGrid says where the blocks of a format store their steps and codes.
type blockGrid struct {
	span   int                                  // the number of consecutive elements that share a step
	step   func(block []byte, span int) float32 // may be zero or negative
	code   func(i int) (low, high bitField)     // the bits of element i of a block
	signed bool                                 // the code is an int8
	levels bool                                 // the step multiplies iq4Levels[code], so the grid is not uniform
}

// bitField is a range of bits in one byte of a block. The zero value has no bits.
type bitField struct{ at, shift, width int }

func (f bitField) get(block []byte) int { return int(block[f.at]>>f.shift) & (1<<f.width - 1) }

func (f bitField) set(block []byte, bits int) {
	mask := byte((1<<f.width - 1) << f.shift)
	block[f.at] = block[f.at]&^mask | byte(bits<<f.shift)&mask
}

// blockGrids holds the inverse of each format's decoder, by the name of the format.
var blockGrids = map[string]blockGrid{
	"Q4_0": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return nibbleField(2, i), bitField{} }},
	"Q4_1": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return nibbleField(4, i), bitField{} }},
	"Q5_0": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return nibbleField(6, i), bitField{2 + i/8, i % 8, 1} }},
	"Q5_1": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return nibbleField(8, i), bitField{4 + i/8, i % 8, 1} }},
	"Q8_0": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return bitField{2 + i, 0, 8}, bitField{} }, signed: true},
	"Q4_K": {span: 32, step: groupStep, code: func(i int) (_, _ bitField) { return groupNibbleField(16, i), bitField{} }},
	"Q5_K": {span: 32, step: groupStep, code: func(i int) (_, _ bitField) { return groupNibbleField(48, i), bitField{16 + i%32, i / 32, 1} }},
	"Q6_K": {span: 16, step: q6kStep, code: q6kFields},
	"Q3_K": {span: 16, step: q3kStep, code: q3kFields},

	"IQ4_NL": {span: 32, step: leadingStep, code: func(i int) (_, _ bitField) { return nibbleField(2, i), bitField{} }, levels: true},
	"IQ4_XS": {span: 32, step: iq4xsStep, code: func(i int) (_, _ bitField) { return nibbleField(8+i/32*16, i%32), bitField{} }, levels: true},
}

func leadingStep(block []byte, _ int) float32 { return float16At(block, 0) }

func groupStep(block []byte, group int) float32 {
	scale, _ := groupScales(block, group)
	return scale
}

func q6kStep(block []byte, span int) float32 {
	return float16At(block, 208) * float32(int8(block[192+span]))
}

// nibbleField returns the low bits of element i in a block of 32, whose nibbles begin at the byte first.
func nibbleField(first, i int) bitField { return bitField{first + i%16, i / 16 * 4, 4} }

// groupNibbleField is like nibbleField for Q4_K and Q5_K.
func groupNibbleField(first, i int) bitField {
	return bitField{first + i/64*32 + i%32, i / 32 % 2 * 4, 4}
}

func q6kFields(i int) (low, high bitField) {
	return bitField{i/128*64 + i%64, i / 64 % 2 * 4, 4}, bitField{128 + i/128*32 + i%32, i / 32 % 4 * 2, 2}
}

// shift adds n to the code of element i of a block, but stops at the ends of the grid.
func (g *blockGrid) shift(block []byte, i, n int) {
	low, high := g.code(i)
	code := low.get(block) | high.get(block)<<low.width
	least, most := 0, 1<<(low.width+high.width)-1
	if g.signed { // llama.cpp never writes -128
		code = int(int8(code))
		least, most = min(code, -math.MaxInt8), math.MaxInt8
	}
	code = min(max(code+n, least), most)
	low.set(block, code)
	high.set(block, code>>low.width)
}

// MeanStep returns the mean distance between the values of an element's grid.
func (b Blocks) MeanStep() float64 {
	g, sum := blockGrids[b.Format.Name], 0.0
	for at := 0; at < len(b.Data); at += b.Format.Bytes {
		for span := range b.Format.Len / g.span {
			sum += math.Abs(float64(g.step(b.Data[at:], span)))
		}
	}
	if g.levels {
		sum *= iq4MeanGap
	}
	return sum / float64(b.Len()/g.span)
}

// Move adds a finite update to the elements, in the stored order, by stochastic rounding on their grids. It changes no scale. An element
// moves by one of the two integers next to update[i]/step, and by that quotient on average, unless its grid ends or its step is 0.
// On a grid of levels, levelsApart takes the place of that quotient.
//
// Block k takes a single random number, word first+k of the stream. It is the initial value of a remainder that each element passes to
// the next. The remainder therefore stays uniform, and the errors of a block add up to less than one step:
//
//	rest := uniform in [0, 1)
//	for i := range block {
//		rest += update[i] * (1/step)   // in fixed point
//		code[i] += floor(rest)
//		rest -= floor(rest)
//	}
func (b Blocks) Move(update []float32, s rng.Stream, first int) {
	const (
		fraction = 22                 // bits of the remainder
		most     = 1 << fraction << 8 // any grid has fewer steps
	)
	same("Move", b.Len(), len(update))
	f, g := b.Format, blockGrids[b.Format.Name]
	for k := range len(update) / f.Len {
		block := b.Data[k*f.Bytes:][:f.Bytes]
		rest := int32(s.Uint32(uint64(first+k)) >> (32 - fraction))
		for at := 0; at < f.Len; at += g.span {
			step := g.step(block, at/g.span)
			if step == 0 {
				continue
			}
			perUnit := (1 << fraction) / step
			for i, d := range update[k*f.Len+at:][:g.span] {
				if g.levels {
					code, _ := g.code(at + i)
					d = levelsApart(code.get(block), d/step) * (1 << fraction)
				} else if d *= perUnit; d > most { // processors convert what is out of range differently
					d = most
				} else if d < -most {
					d = -most
				}
				if rest += int32(d); rest>>fraction != 0 {
					g.shift(block, at+i, int(rest>>fraction))
					rest &= 1<<fraction - 1
				}
			}
		}
	}
}
