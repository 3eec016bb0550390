package nn

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Pooling1D holds the fields of the 1D pooling layers.
type Pooling1D struct {
	PoolSize int    `yaml:"pool_size" json:"pool_size"`       // length of the pooling window
	Strides  int    `yaml:"strides,omitempty" json:"strides"` // stride of the pooling; 0 means PoolSize
	Padding  string `yaml:"padding" json:"padding"`           // "valid" for no padding, or "same" to let windows extend beyond the sequence
}

// MaxPooling1D downsamples sequences to the maximum of each feature in each window. As in Keras, the layer ignores the
// padding mask.
type MaxPooling1D struct {
	Pooling1D `yaml:",inline"`
	Place     `yaml:",inline"`
}

// AveragePooling1D downsamples sequences to the average of each feature in each window. As in Keras, the layer ignores
// the padding mask.
type AveragePooling1D struct {
	Pooling1D `yaml:",inline"`
	Place     `yaml:",inline"`
}

// GlobalMaxPooling1D computes the maximum of each feature over all timesteps. As in Keras, the layer ignores the padding mask.
type GlobalMaxPooling1D struct {
	Place `yaml:",inline"`
}

// GlobalAveragePooling1D computes the average of each feature over all unmasked timesteps. If all timesteps of a sequence are
// masked, the output is 0.
type GlobalAveragePooling1D struct {
	Place `yaml:",inline"`
}

// NewMaxPooling1D returns a max pooling layer with non-overlapping windows.
func NewMaxPooling1D(size int) *MaxPooling1D {
	return &MaxPooling1D{Pooling1D: Pooling1D{PoolSize: size, Padding: "valid"}}
}

// NewAveragePooling1D returns an average pooling layer with non-overlapping windows.
func NewAveragePooling1D(size int) *AveragePooling1D {
	return &AveragePooling1D{Pooling1D: Pooling1D{PoolSize: size, Padding: "valid"}}
}

func (*MaxPooling1D) Kind() string           { return "max_pooling1d" }
func (*AveragePooling1D) Kind() string       { return "average_pooling1d" }
func (*GlobalMaxPooling1D) Kind() string     { return "global_max_pooling1d" }
func (*GlobalAveragePooling1D) Kind() string { return "global_average_pooling1d" }

// Validate implements [LayerSpec].
func (p *Pooling1D) Validate() error {
	err := checkLength("pool_size", p.PoolSize)
	if p.Strides != 0 {
		err = errors.Join(err, checkLength("strides", p.Strides))
	}
	return errors.Join(err, checkPadding(p.Padding))
}

// Validate implements [LayerSpec].
func (*GlobalMaxPooling1D) Validate() error { return nil }

// Validate implements [LayerSpec].
func (*GlobalAveragePooling1D) Validate() error { return nil }

// as2D returns the same windows for images of height 1.
func (p *Pooling1D) as2D() *Pooling {
	same := &Pooling{PoolSize: across(p.PoolSize), Padding: p.Padding}
	if p.Strides != 0 {
		same.Strides = across(p.Strides)
	}
	return same
}

func (p *MaxPooling1D) add(b *builder) error     { return p.as2D().max(b, 1) }
func (p *AveragePooling1D) add(b *builder) error { return p.as2D().average(b, 1) }
func (*GlobalMaxPooling1D) add(b *builder) error { return b.globalMax(1) }

func (*GlobalAveragePooling1D) add(b *builder) error {
	if b.mask < 0 {
		return b.globalAverage(1)
	}
	_, t, c, err := b.image(1)
	if err != nil {
		return err
	}
	return b.push(operation{
		plan: maskedMean{timeAxis: timeAxis{b.mask, t}, c: c}, name: b.kind, shape: []int{c}, reusable: true, ownGradient: true, packed: true, flops: 2 * int64(b.width),
	})
}

// maskedMean is the mean over the unmasked timesteps of a sequence, computed as a matrix product of their weights, 1/n each, and
// the timesteps.
//
//	x [n, t·c]   y [n, c]
type maskedMean struct {
	timeAxis
	c int

	y, shares []float32 // shares [n, t]
}

func (m maskedMean) bind(mem *arena, maxBatch int) op {
	m.y, m.shares = mem.take(maxBatch*m.c), mem.take(maxBatch*m.steps)
	return &m
}

func (m *maskedMean) forward(w *Workspace, x []float32) []float32 {
	y := m.y[:w.n*m.c]
	pass(w, w.n, m, y, x, func(m *maskedMean, p part) {
		for i := p.lo; i < p.hi; i++ {
			shares := m.sample(p.w, m.shares, i, 1)
			copy(shares, m.mask(p.w, i))
			if steps := kernel.Sum(shares); steps > 0 {
				kernel.Scale(shares, shares, 1/steps)
			}
			kernel.GemmNN(p.s, 1, m.c, len(shares), shares, m.sample(p.w, p.src, i, m.c), row(p.dst, i, m.c), false)
		}
	})
	return y
}

func (m *maskedMean) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(m.rows(w) * m.c)
	pass(w, w.n, m, dx, dy, func(m *maskedMean, p part) {
		for i := p.lo; i < p.hi; i++ {
			shares := m.sample(p.w, m.shares, i, 1)
			kernel.GemmNN(p.s, len(shares), m.c, 1, shares, row(p.src, i, m.c), m.sample(p.w, p.dst, i, m.c), false)
		}
	})
	return dx
}
