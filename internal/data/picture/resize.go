package picture

import (
	"cmp"
	"math"

	"github.com/dlnode/dlnode/internal/data/pixel"
)

// Filters returns the names of the resampling filters. When downscaling, all but nearest use every source pixel.
func Filters() []string { return []string{"nearest", "box", "bilinear", "bicubic"} }

// filter is a resampling kernel: a function of the distance in pixels of the coarser grid, 0 beyond its support.
type filter struct {
	support float64
	weight  func(x float64) float64
}

// Conversions to float64 keep compilers from fusing products into sums.
var filters = map[string]filter{
	"box": {0.5, func(x float64) float64 {
		if x > -0.5 && x <= 0.5 {
			return 1
		}
		return 0
	}},
	"bilinear": {1, func(x float64) float64 { return max(0, 1-max(x, -x)) }},
	"bicubic": {2, func(x float64) float64 {
		const a = -0.5
		x = max(x, -x)
		switch {
		case x < 1:
			return float64(float64((float64((a+2)*x)-(a+3))*x)*x) + 1
		case x < 2:
			return float64((float64((float64((x-5)*x)+8)*x) - 4) * a)
		}
		return 0
	}},
}

// maxSide is the maximum width or height from or to which a filter resizes. Its weights take up to 130 bytes a pixel.
const maxSide = 1 << 20

// canResize reports whether the weights of the filter, and the image between its two passes, are within the limits.
func (s Steps) canResize(fromW, fromH, w, h int) bool {
	return s.Filter == "nearest" || max(fromW, fromH, w, h) <= maxSide && int64(fromH)*int64(w) <= MaxPixels
}

// resize returns the resized pixels [h, w, ch] of an image. It resizes horizontally, rounds to bytes, then resizes vertically.
func (s Steps) resize(src rows, w, h int) []byte {
	if s.Filter == "nearest" {
		return nearest(src.row, src.w, src.h, src.ch, w, h)
	}
	line := make([]byte, src.w*src.ch, src.w*src.ch+pixel.Spare)
	narrow := make([]byte, src.h*w*src.ch, src.h*w*src.ch+pixel.Spare)
	across := s.taps(src.w, w)
	for y := range src.h {
		dst := narrow[y*w*src.ch:][:w*src.ch]
		switch {
		case w == src.w:
			src.row(y, dst)
		case src.ch == 3:
			src.row(y, line)
			across.RGB(dst[:len(dst)+pixel.Spare], line[:len(line)+pixel.Spare]) // into the next row, which is written later
		default:
			src.row(y, line)
			across.Gray(dst, line)
		}
	}
	if h == src.h {
		return narrow
	}
	return s.taps(src.h, h).Rows(narrow, w*src.ch)
}

// nearest resizes an image [fromH, fromW, ch], whose rows row copies, by nearest neighbor. Ties go to the right.
func nearest[T any](row func(y int, dst []T), fromW, fromH, ch, w, h int) []T {
	out, line := make([]T, 0, w*h*ch), make([]T, fromW*ch)
	for y := range h {
		row((2*y+1)*fromH/(2*h), line)
		for x := range w {
			at := (2*x + 1) * fromW / (2 * w) * ch
			out = append(out, line[at:at+ch]...)
		}
	}
	return out
}

// taps returns the weights for resizing m elements to n, as Pillow computes them.
func (s Steps) taps(m, n int) *pixel.Weights {
	f, scale := filters[s.Filter], float64(m)/float64(n)
	wide := max(scale, 1)
	reach, narrow := float64(f.support*wide), 1/wide
	first, exact, largest := make([]int, n), make([][]float64, n), 0.0
	for i := range exact {
		centre := float64((float64(i) + 0.5) * scale)
		lo, hi := max(0, int(centre-reach+0.5)), min(m, int(centre+reach+0.5))
		w := make([]float64, hi-lo)
		var sum float64
		for j := range w {
			w[j] = f.weight(float64((float64(lo+j) - centre + 0.5) * narrow))
			sum += w[j]
		}
		for j := range w {
			w[j] /= cmp.Or(sum, 1)
			largest = max(largest, w[j])
		}
		first[i], exact[i] = lo, w
	}
	weights, bits := make([][]int32, n), s.precision(largest)
	for i, w := range exact {
		weights[i] = make([]int32, len(w))
		for j, v := range w {
			weights[i][j] = fixed(v, bits) << (pixel.Precision - bits)
		}
	}
	return pixel.NewWeights(m, first, weights)
}

// precision returns the number of fractional bits to which weights are rounded. PyTorch, with which Transformers resizes, keeps only
// as many as let the largest weight fit into an int16.
func (s Steps) precision(largest float64) int {
	bits := pixel.Precision
	for s.Rounding == Transformers && fixed(largest, bits) > math.MaxInt16 {
		bits--
	}
	return bits
}

// fixed converts a weight to fixed point, rounding half away from zero.
func fixed(v float64, bits int) int32 {
	v = float64(v * float64(int32(1)<<bits)) // exact
	if v < 0 {
		return int32(v - 0.5)
	}
	return int32(v + 0.5)
}
