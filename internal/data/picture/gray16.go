package picture

import (
	"fmt"
	"image"
	"slices"

	"github.com/dlnode/dlnode/internal/data/pixel"
)

// white is the maximum 16-bit value.
const white = 1<<16 - 1

// Peak returns the maximum value of a 16-bit grayscale image. deep is false for any other file.
func Peak(file []byte) (peak int, deep bool) {
	img, _, err := decode(file)
	if err != nil {
		return 0, false // Decode reports the error
	}
	g, deep := img.(*image.Gray16)
	if !deep {
		return 0, false
	}
	for y := range g.Rect.Dy() {
		line := g.Pix[y*g.Stride:][:2*g.Rect.Dx()]
		for i := 0; i < len(line); i += 2 {
			peak = max(peak, int(line[i])<<8|int(line[i+1]))
		}
	}
	return peak, true
}

// LevelsFor returns Steps.Levels for images whose maximum value is peak. Cameras and scanners store 10, 12 or 14 bits in 16.
func LevelsFor(peak int) int {
	for _, bits := range []int{8, 10, 12, 14} {
		if peak < 1<<bits {
			return 1<<bits - 1
		}
	}
	return white
}

// DecodeDeep is like Decode for 16-bit data, which has Levels set: black is 0 and white is 65535. 8-bit images are scaled to that
// range.
func (s Steps) DecodeDeep(file []byte, dst []uint16) error {
	if len(dst) != s.Len() {
		panic(fmt.Sprintf("picture: decode into %d values, want %d", len(dst), s.Len()))
	}
	img, exif, err := decode(file)
	if err != nil {
		return err
	}
	b, ch := img.Bounds(), s.Channels()
	pix := make([]uint16, 0, b.Dx()*b.Dy()*ch)
	if g, ok := img.(*image.Gray16); ok {
		for y := range b.Dy() {
			for x := range b.Dx() {
				v := min(int(g.Gray16At(b.Min.X+x, b.Min.Y+y).Y), s.Levels)
				pix = append(pix, slices.Repeat([]uint16{uint16((v*white + s.Levels/2) / s.Levels)}, ch)...)
			}
		}
	} else {
		r, err := s.rows(img)
		if err != nil {
			return err
		}
		line := make([]byte, b.Dx()*ch)
		for y := range b.Dy() {
			r.row(y, line)
			for _, v := range line {
				pix = append(pix, uint16(v)*257)
			}
		}
	}
	return transform(s, dst, b.Dx(), b.Dy(), exif, func(w, h int) []uint16 { return s.resizeDeep(pix, b.Dx(), b.Dy(), w, h) })
}

// resizeDeep resizes pix [fromH, fromW, ch] as resize does.
func (s Steps) resizeDeep(pix []uint16, fromW, fromH, w, h int) []uint16 {
	ch := s.Channels()
	if s.Filter == "nearest" {
		return nearest(func(y int, dst []uint16) { copy(dst, pix[y*fromW*ch:]) }, fromW, fromH, ch, w, h)
	}
	if w != fromW {
		pix = alongDeep(pix, fromH, fromW, ch, s.taps(fromW, w))
	}
	if h != fromH {
		pix = alongDeep(pix, 1, fromH, w*ch, s.taps(fromH, h))
	}
	return pix
}

// alongDeep resizes src [outer, m, inner] to [outer, n, inner], with the weights of the n elements.
func alongDeep(src []uint16, outer, m, inner int, all *pixel.Weights) []uint16 {
	out := make([]uint16, 0, outer*all.Len()*inner)
	sums := make([]int64, inner)
	for o := range outer {
		part := src[o*m*inner:]
		for i := range all.Len() {
			first, weights := all.Of(i)
			for k := range sums {
				sums[k] = 1 << (pixel.Precision - 1)
			}
			for j, w := range weights {
				for k, v := range part[(first+j)*inner:][:inner] {
					sums[k] += int64(w) * int64(v)
				}
			}
			for _, s := range sums {
				out = append(out, uint16(max(0, min(white, s>>pixel.Precision))))
			}
		}
	}
	return out
}
