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
	o := operation{plan: repeat{upsampleShape: g}, name: b.kind, shape: axesOf(axes, h*u.Size[0], w*u.Size[1], c), reusable: true, ownGradient: true}
	if u.Interpolation == "bilinear" {
		o.plan = bilinear{upsampleShape: g, rows: blends(h, u.Size[0]), columns: blends(w, u.Size[1])}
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

// repeat repeats each pixel.
type repeat struct {
	upsampleShape
	y []float32
}

func (r repeat) bind(mem *arena, maxBatch int) op {
	r.y = mem.take(maxBatch * r.out())
	return &r
}

func (r *repeat) forward(w *Workspace, x []float32) []float32 {
	y := r.y[:w.n*r.out()]
	pass(w, w.n, r, y, x, func(r *repeat, p part) {
		x, long, c := p.rows(p.src, r.in()), r.w*r.size[1]*r.c, r.c
		for to := p.rows(p.dst, r.out()); len(to) > 0; to = to[r.size[0]*long:] {
			for i := 0; i < long; i += r.size[1] * c {
				for k := range r.size[1] {
					copy(to[i+k*c:][:c], x)
				}
				x = x[c:]
			}
			for k := 1; k < r.size[0]; k++ {
				copy(to[k*long:][:long], to)
			}
		}
	})
	return y
}

// backward adds up the gradients of equal pixels: rows first, over the first of them.
func (r *repeat) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * r.in())
	pass(w, w.n, r, dx, dy, func(r *repeat, p part) {
		dy, long, c := p.rows(p.src, r.out()), r.w*r.size[1]*r.c, r.c
		for to := p.rows(p.dst, r.in()); len(to) > 0; dy = dy[r.size[0]*long:] {
			sum := dy[:long]
			for k := 1; k < r.size[0]; k++ {
				addTo(sum, dy[k*long:])
			}
			for i := 0; i < long; i += r.size[1] * c {
				kernel.SumRows(to[:c], sum[i:][:r.size[1]*c], false)
				to = to[c:]
			}
		}
	})
	return dx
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

// bilinear interpolates along the width, and then along the height.
type bilinear struct {
	upsampleShape
	rows, columns []blend

	y []float32
}

func (l bilinear) bind(mem *arena, maxBatch int) op {
	l.y = mem.take(maxBatch * l.out())
	mem.share(l.wide())
	return &l
}

// wide is the size of an image with all new columns, but without new rows.
func (l *bilinear) wide() int { return l.in() * l.size[1] }

func (l *bilinear) forward(w *Workspace, x []float32) []float32 {
	y := l.y[:w.n*l.out()]
	pass(w, w.n, l, y, x, func(l *bilinear, p part) {
		m, long := p.work(l.wide()), len(l.columns)*l.c
		for i := p.lo; i < p.hi; i++ {
			x := row(p.src, i, l.in())
			for k := range l.h {
				stretch(row(m, k, long), row(x, k, l.w*l.c), l.columns, l.c)
			}
			stretch(row(p.dst, i, l.out()), m, l.rows, long)
		}
	})
	return y
}

func (l *bilinear) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * l.in())
	pass(w, w.n, l, dx, dy, func(l *bilinear, p part) {
		m, long := p.work(l.wide()), len(l.columns)*l.c
		for i := p.lo; i < p.hi; i++ {
			d := row(p.dst, i, l.in())
			stretchGrad(m, row(p.src, i, l.out()), l.rows, long)
			for k := range l.h {
				stretchGrad(row(d, k, l.w*l.c), row(m, k, long), l.columns, l.c)
			}
		}
	})
	return dx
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
