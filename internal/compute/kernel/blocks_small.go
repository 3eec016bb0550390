package kernel

// The formats that llama.cpp's mixtures of 3 and 4 bits add to those in blocks.go.

// Q3_K: 32 bytes with a third bit for each group, 64 bytes with two bits for each element, 12 bytes of scales, and a float16.
func decodeQ3K(dst *[groupLen]float32, b []byte, group int) {
	steps := [2]float32{q3kStep(b, 2*group), q3kStep(b, 2*group+1)}
	for i := range dst {
		q := b[32+group/4*32+i]>>(group%4*2)&3 | b[i]>>group&1<<2
		dst[i] = steps[i/16] * float32(int(q)-4)
	}
}

// q3kStep returns the scale of 16 elements. Its six bits are a nibble of the first eight bytes, and two bits of the other four.
func q3kStep(b []byte, span int) float32 {
	scale := b[96+span%8]>>(span/8*4)&15 | b[104+span%4]>>(span/4*2)&3<<4
	return float16At(b, 108) * float32(int(scale)-32)
}

func q3kFields(i int) (low, high bitField) {
	return bitField{32 + i/128*32 + i%32, i / 32 % 4 * 2, 2}, bitField{i % 32, i / 32, 1}
}

// iq4Levels holds the multiples of the scale that the nibbles of IQ4_NL and IQ4_XS stand for.
var iq4Levels = [16]float32{-127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113}

// iq4MeanGap is the mean distance between two adjacent levels.
const iq4MeanGap = 16

// IQ4_NL: scale, nibbles.
func decodeIQ4NL(dst *[groupLen]float32, b []byte, _ int) { decodeLevels(dst, b[2:], float16At(b, 0)) }

// IQ4_XS: a float16, the upper two bits of each group's scale, their lower four bits, and 16 bytes of nibbles for each group.
func decodeIQ4XS(dst *[groupLen]float32, b []byte, group int) {
	decodeLevels(dst, b[8+16*group:], iq4xsStep(b, group))
}

func decodeLevels(dst *[groupLen]float32, nibbles []byte, scale float32) {
	for i := range dst {
		dst[i] = scale * iq4Levels[nibble(nibbles, i)]
	}
}

func iq4xsStep(b []byte, group int) float32 {
	scale := b[4+group/2]>>(group%2*4)&15 | b[2+group/4]>>(group%4*2)&3<<4
	return float16At(b, 0) * float32(int(scale)-32)
}

// levelsApart returns by how many codes an element must move for its level to change by d. It interpolates between adjacent levels, so
// that stochastic rounding of the result adds d on average. It stops at the first and the last level.
func levelsApart(code int, d float32) float32 {
	const last = len(iq4Levels) - 1
	from := iq4Levels[code]
	d = min(max(d, iq4Levels[0]-from), iq4Levels[last]-from)
	below := min(code, last-1)
	for d < iq4Levels[below]-from {
		below--
	}
	for d > iq4Levels[below+1]-from {
		below++
	}
	return float32(below-code) + (d-(iq4Levels[below]-from))/(iq4Levels[below+1]-iq4Levels[below])
}
