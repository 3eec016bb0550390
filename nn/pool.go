package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Pooling holds the fields of the 2D pooling layers.
type Pooling struct {
	PoolSize Pair   `yaml:"pool_size" json:"pool_size"`       // height and width of the pooling window
	Strides  Pair   `yaml:"strides,omitempty" json:"strides"` // strides along height and width; by default PoolSize
	Padding  string `yaml:"padding" json:"padding"`           // "valid" for no padding, or "same" to let windows extend beyond the image
}

// MaxPooling2D downsamples images to the maximum of each channel in each window.
type MaxPooling2D struct {
	Pooling `yaml:",inline"`
	Place   `yaml:",inline"`
}

// AveragePooling2D downsamples images to the average of each channel in each window, without padded positions.
type AveragePooling2D struct {
	Pooling `yaml:",inline"`
	Place   `yaml:",inline"`
}

// GlobalAveragePooling2D computes the average of each channel over the height and width of the image.
type GlobalAveragePooling2D struct {
	Place `yaml:",inline"`
}

// GlobalMaxPooling2D computes the maximum of each channel over the height and width of the image.
type GlobalMaxPooling2D struct {
	Place `yaml:",inline"`
}

// NewMaxPooling2D returns a max pooling layer with non-overlapping windows.
func NewMaxPooling2D(size Pair) *MaxPooling2D {
	return &MaxPooling2D{Pooling: Pooling{PoolSize: size, Padding: "valid"}}
}

// NewAveragePooling2D returns an average pooling layer with non-overlapping windows.
func NewAveragePooling2D(size Pair) *AveragePooling2D {
	return &AveragePooling2D{Pooling: Pooling{PoolSize: size, Padding: "valid"}}
}

func (*MaxPooling2D) Kind() string           { return "max_pooling2d" }
func (*AveragePooling2D) Kind() string       { return "average_pooling2d" }
func (*GlobalAveragePooling2D) Kind() string { return "global_average_pooling2d" }
func (*GlobalMaxPooling2D) Kind() string     { return "global_max_pooling2d" }

// Validate implements [LayerSpec].
func (p *Pooling) Validate() error {
	err := checkPair("pool_size", p.PoolSize)
	if p.Strides != (Pair{}) {
		err = errors.Join(err, checkPair("strides", p.Strides))
	}
	return errors.Join(err, checkPadding(p.Padding))
}

// Validate implements [LayerSpec].
func (*GlobalAveragePooling2D) Validate() error { return nil }

// Validate implements [LayerSpec].
func (*GlobalMaxPooling2D) Validate() error { return nil }

func (p *MaxPooling2D) add(b *builder) error         { return p.max(b, 2) }
func (p *AveragePooling2D) add(b *builder) error     { return p.average(b, 2) }
func (*GlobalMaxPooling2D) add(b *builder) error     { return b.globalMax(2) }
func (*GlobalAveragePooling2D) add(b *builder) error { return b.globalAverage(2) }

// max appends a max pooling for samples with the given number of spatial axes.
func (p *Pooling) max(b *builder, axes int) error {
	g, err := p.windows(b, axes)
	if err != nil {
		return err
	}
	return b.maxPool(g, axesOf(axes, g.OH, g.OW, g.C)...)
}

// average appends an average pooling likewise.
func (p *Pooling) average(b *builder, axes int) error {
	g, err := p.windows(b, axes)
	if err != nil {
		return err
	}
	return b.push(b.pooling(g, averagePool(g), axesOf(axes, g.OH, g.OW, g.C)...))
}

func (b *builder) globalMax(axes int) error {
	g, err := b.oneWindow(axes)
	if err != nil {
		return err
	}
	if b.backend != "" {
		o := b.pooling(g, sharedMax{shape: g}, g.C)
		o.reusable = false
		return b.push(o)
	}
	return b.maxPool(g, g.C)
}

func (b *builder) globalAverage(axes int) error {
	g, err := b.oneWindow(axes)
	if err != nil {
		return err
	}
	return b.push(b.pooling(g, averagePool(g), g.C))
}

// windows returns the layer's window geometry for the current sample.
func (p *Pooling) windows(b *builder, axes int) (kernel.Pool, error) {
	strides := p.Strides
	if strides == (Pair{}) {
		strides = p.PoolSize
	}
	return b.windows(axes, p.PoolSize, strides, p.Padding)
}

// oneWindow is a window as large as the image.
func (b *builder) oneWindow(axes int) (g kernel.Pool, err error) {
	h, w, c, err := b.image(axes)
	if err == nil && h > 1<<24/w {
		err = fmt.Errorf("input shape %s exceeds the limit of %d pixels", shapeString(b.shape), 1<<24)
	}
	return kernel.Pool{H: h, W: w, C: c, KH: h, KW: w, SH: 1, SW: 1, OH: 1, OW: 1}, err
}

// pooling is the operation of a pooling layer.
func (b *builder) pooling(g kernel.Pool, p plan, shape ...int) operation {
	o := b.mapping(p, shape...)
	o.flops = int64(poolOut(g) * g.KH * g.KW)
	return o
}

// maxPool appends a max pooling, or fuses it into the preceding convolution.
func (b *builder) maxPool(g kernel.Pool, shape ...int) error {
	c, ok := b.last().(conv)
	if !ok {
		return b.push(b.pooling(g, maxPool{shape: g}, shape...))
	}
	o := b.pooling(g, pooledConv{conv: c, pool: g}, shape...)
	o.reusable = !c.relu
	return b.replace(o)
}

// maxPool is the greatest value of each window and channel, the first of equal ones row by
// row, and NaN if one is NaN. Padding doesn't count.
//
//	x [n, H·W·C]   y [n, OH·OW·C]
type maxPool struct {
	shape kernel.Pool

	y    []float32
	from []float32 // row-major index of each maximum within its window
}

// poolIn and poolOut are the numbers of values of a sample before and after a pooling.
func poolIn(g kernel.Pool) int  { return g.H * g.W * g.C }
func poolOut(g kernel.Pool) int { return g.OH * g.OW * g.C }

func (m maxPool) bind(mem *arena, maxBatch int) op {
	n := maxBatch * poolOut(m.shape)
	m.y, m.from = mem.take(n), mem.take(n)
	return &m
}

func (m *maxPool) forward(w *Workspace, x []float32) []float32 {
	y := m.y[:w.n*poolOut(m.shape)]
	pass(w, w.n, m, y, x, func(m *maxPool, p part) {
		in, out := poolIn(m.shape), poolOut(m.shape)
		for i := p.lo; i < p.hi; i++ {
			m.shape.Max(row(p.src, i, in), row(p.dst, i, out), row(m.from, i, out))
		}
	})
	return y
}

func (m *maxPool) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(w.n * poolIn(m.shape))
	pass(w, w.n, m, dx, dy, func(m *maxPool, p part) {
		in, out := poolIn(m.shape), poolOut(m.shape)
		for i := p.lo; i < p.hi; i++ {
			m.shape.MaxGrad(row(p.src, i, out), row(m.from, i, out), row(p.dst, i, in))
		}
	})
	return dx
}

// averagePool is the mean of each window and channel over the values inside the image.
func averagePool(g kernel.Pool) sampleMap {
	return sampleMap{
		in: poolIn(g), out: poolOut(g),
		apply:   func(y, x, _ []float32) { g.Average(x, y) },
		adjoint: func(dx, dy, _ []float32) { g.AverageGrad(dy, dx) },
	}
}
