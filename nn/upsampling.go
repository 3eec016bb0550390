package nn

import (
	"errors"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// UpSampling2D upsamples images by integer factors.
type UpSampling2D struct {
	Size Pair `yaml:"size" json:"size"` // upsampling factors for height and width
	// The interpolation method: "nearest" repeats each pixel, "bilinear" interpolates between the four nearest pixels.
	Interpolation string `yaml:"interpolation" json:"interpolation"`
	Place         `yaml:",inline"`
}

// UpSampling1D upsamples a sequence by repeating each timestep.
type UpSampling1D struct {
	Size  int `yaml:"size" json:"size"` // upsampling factor
	Place `yaml:",inline"`
}

// NewUpSampling2D returns an upsampling layer with nearest-neighbor interpolation.
func NewUpSampling2D(size Pair) *UpSampling2D {
	return &UpSampling2D{Size: size, Interpolation: "nearest"}
}

func (*UpSampling2D) Kind() string { return "up_sampling2d" }
func (*UpSampling1D) Kind() string { return "up_sampling1d" }

// Validate implements [LayerSpec].
func (u *UpSampling2D) Validate() error {
	return errors.Join(checkPair("size", u.Size), field.OneOf("interpolation", u.Interpolation, "bilinear", "nearest"))
}

// Validate implements [LayerSpec].
func (u *UpSampling1D) Validate() error { return checkLength("size", u.Size) }

func (u *UpSampling2D) add(b *builder) error { return u.over(b, 2) }

func (u *UpSampling1D) add(b *builder) error { return NewUpSampling2D(Pair{1, u.Size}).over(b, 1) }

// over appends the upsampling for samples with the given number of spatial axes.
func (u *UpSampling2D) over(b *builder, axes int) error {
	h, w, c, err := b.image(axes)
	if err != nil {
		return err
	}
	g := upsampleShape{h: h, w: w, c: c, size: u.Size}
	o := b.mapping(g.nearest(), axesOf(axes, h*u.Size[0], w*u.Size[1], c)...)
	if u.Interpolation == "bilinear" {
		if err := b.prepare(2 * (h*u.Size[0] + w*u.Size[1])); err != nil { // a blend has the size of two values
			return err
		}
		o.plan = g.bilinear()
		o.flops = 3 * int64(g.out()+h*w*u.Size[1]*c)
	}
	return b.push(o)
}

// upsampleShape is the shape of an image [h, w, c] that becomes [h·size[0], w·size[1], c].
type upsampleShape struct {
	h, w, c int
	size    Pair
}

func (e *upsampleShape) in() int  { return e.h * e.w * e.c }
func (e *upsampleShape) out() int { return e.in() * e.size[0] * e.size[1] }

// nearest repeats each pixel.
func (e *upsampleShape) nearest() sampleMap {
	return sampleMap{in: e.in(), out: e.out(), apply: e.repeat, adjoint: e.repeatGrad}
}

func (e *upsampleShape) repeat(y, x, _ []float32) {
	for long, c := e.w*e.size[1]*e.c, e.c; len(y) > 0; y = y[e.size[0]*long:] {
		for i := 0; i < long; i += e.size[1] * c {
			for k := range e.size[1] {
				copy(y[i+k*c:][:c], x)
			}
			x = x[c:]
		}
		for k := 1; k < e.size[0]; k++ {
			copy(y[k*long:][:long], y)
		}
	}
}

// repeatGrad adds up the gradients of equal pixels: rows first, over the first of them.
func (e *upsampleShape) repeatGrad(dx, dy, _ []float32) {
	for long, c := e.w*e.size[1]*e.c, e.c; len(dx) > 0; dy = dy[e.size[0]*long:] {
		sum := dy[:long]
		for k := 1; k < e.size[0]; k++ {
			addTo(sum, dy[k*long:])
		}
		for i := 0; i < long; i += e.size[1] * c {
			kernel.SumRows(dx[:c], sum[i:][:e.size[1]*c], false)
			dx = dx[c:]
		}
	}
}

// blend is an interpolation between two values of an axis: weight p for value at, and q for the next one.
type blend struct {
	at   int
	p, q float32
}

// blends returns the interpolations for upsampling an axis of n values by a factor. It uses half-pixel centers, and repeats the
// outermost values at the edges.
func blends(n, size int) []blend {
	all := make([]blend, n*size)
	for i := range all {
		v := min(max((float64(i)+0.5)/float64(size)-0.5, 0), float64(n-1))
		at := math.Floor(v)
		all[i] = blend{int(at), float32(1 - (v - at)), float32(v - at)}
	}
	return all
}

// bilinear interpolates along the width, and then along the height. Its scratch memory holds an image with all new columns, but
// without new rows.
func (e *upsampleShape) bilinear() sampleMap {
	down, across := blends(e.h, e.size[0]), blends(e.w, e.size[1])
	short, long := e.w*e.c, len(across)*e.c // a row before and after
	return sampleMap{
		in: e.in(), out: e.out(), scratch: e.h * long,
		apply: func(y, x, wide []float32) {
			for k := range e.h {
				stretch(row(wide, k, long), row(x, k, short), across, e.c)
			}
			stretch(y, wide, down, long)
		},
		adjoint: func(dx, dy, wide []float32) {
			stretchGrad(wide, dy, down, long)
			for k := range e.h {
				stretchGrad(row(dx, k, short), row(wide, k, long), across, e.c)
			}
		},
	}
}

// stretch interpolates new rows of the given width between the existing ones.
func stretch(dst, src []float32, rows []blend, width int) {
	for i, r := range rows {
		if r.q == 0 {
			copy(row(dst, i, width), row(src, r.at, width))
			continue
		}
		kernel.Blend(row(dst, i, width), row(src, r.at, width), row(src, r.at+1, width), r.p, r.q)
	}
}

// stretchGrad computes the gradient of stretch's src from that of dst.
func stretchGrad(dsrc, ddst []float32, rows []blend, width int) {
	clear(dsrc)
	for i, r := range rows {
		d, to := row(ddst, i, width), row(dsrc, r.at, width)
		kernel.Blend(to, to, d, 1, r.p)
		if r.q != 0 {
			to = row(dsrc, r.at+1, width)
			kernel.Blend(to, to, d, 1, r.q)
		}
	}
}
