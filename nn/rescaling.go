package nn

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Numbers holds either one number for all features of the last axis, or one per feature. In a job file, a single number means a
// list of one.
type Numbers []float64

// UnmarshalJSON reads [1, 2], or 1 for [1].
func (n *Numbers) UnmarshalJSON(text []byte) error {
	var one float64
	if json.Unmarshal(text, &one) == nil {
		*n = Numbers{one}
		return nil
	}
	return json.Unmarshal(text, (*[]float64)(n))
}

// Rescaling computes Scale·x + Offset for each element x of its input.
type Rescaling struct {
	Scale  Numbers `yaml:"scale" json:"scale"`   // scale factor: one number, or one per feature of the last axis
	Offset Numbers `yaml:"offset" json:"offset"` // the offset: one number, or one per feature of the last axis
	Place  `yaml:",inline"`
}

// Normalization standardizes its input by computing (x - Mean)/sqrt(Variance). You specify the mean and variance in advance. To
// estimate these statistics during training, use [BatchNormalization] instead.
type Normalization struct {
	Mean     Numbers `yaml:"mean" json:"mean"`         // mean of the data: one number, or one per feature of the last axis
	Variance Numbers `yaml:"variance" json:"variance"` // variance of the data: one number, or one per feature of the last axis
	Place    `yaml:",inline"`
}

// NewRescaling returns a layer that multiplies its input by a constant.
func NewRescaling(scale float64) *Rescaling {
	return &Rescaling{Scale: Numbers{scale}, Offset: Numbers{0}}
}

func (*Rescaling) Kind() string     { return "rescaling" }
func (*Normalization) Kind() string { return "normalization" }

// Validate implements [LayerSpec].
func (r *Rescaling) Validate() error {
	return errors.Join(checkNumbers("scale", r.Scale, "a number", -math.MaxFloat32), checkNumbers("offset", r.Offset, "a number", -math.MaxFloat32))
}

// Validate implements [LayerSpec].
func (n *Normalization) Validate() error {
	return errors.Join(checkNumbers("mean", n.Mean, "a number", -math.MaxFloat32), checkNumbers("variance", n.Variance, "at least 0", 0))
}

func checkNumbers(name string, n Numbers, want string, least float64) error {
	if len(n) == 0 {
		return field.Missing(name, "a number, or one per feature of the last axis")
	}
	for _, v := range n {
		if err := field.Check(v >= least && v <= math.MaxFloat32, name, v, "%s", want); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rescaling) add(b *builder) error {
	factors, err := b.columns("scale", r.Scale)
	if err != nil {
		return err
	}
	shifts, err := b.columns("offset", r.Offset)
	if err != nil {
		return err
	}
	return b.rescale(make([]float64, len(factors)), factors, shifts)
}

// minStddev is Keras' lower bound on the divisor.
const minStddev = 1e-7

func (n *Normalization) add(b *builder) error {
	means, err := b.columns("mean", n.Mean)
	if err != nil {
		return err
	}
	factors, err := b.columns("variance", n.Variance)
	if err != nil {
		return err
	}
	for i, v := range factors {
		factors[i] = 1 / max(math.Sqrt(v), minStddev)
	}
	return b.rescale(means, factors, make([]float64, len(means)))
}

// columns returns a number for each value of the last axis.
func (b *builder) columns(name string, n Numbers) ([]float64, error) {
	if err := b.prepare(2 * b.shape[len(b.shape)-1]); err != nil { // the layer has as many zeros
		return nil, err
	}
	all := make([]float64, b.shape[len(b.shape)-1])
	if len(n) != 1 && len(n) != len(all) {
		return nil, fmt.Errorf("%s must have 1 or %d values for input shape %s, got %d", name, len(all), shapeString(b.shape), len(n))
	}
	for i := range all {
		all[i] = n[i%len(n)]
	}
	return all, nil
}

func (b *builder) rescale(means, factors, shifts []float64) error {
	return b.push(operation{
		plan: rescaling{width: b.width, inPlace: b.reusable, means: means, factors: factors, shifts: shifts, zeros: make([]float64, len(means))},
		name: b.kind, reusable: true, packed: true, flops: 3 * int64(b.width),
	})
}

// rescaling is y = (x - means)·factors + shifts, each for a value of the last axis.
type rescaling struct {
	width                         int
	means, factors, shifts, zeros []float64
	inPlace                       bool // y overwrites x
}

func (r rescaling) bind(mem *arena, maxBatch int) op {
	if !r.inPlace {
		mem.output(maxBatch * r.width)
	}
	return &r
}

func (r *rescaling) forward(w *Workspace, x []float32) []float32 {
	y := x
	if !r.inPlace {
		y = w.output(len(x))
	}
	pass(w, len(x)/len(r.means), r, y, x, func(r *rescaling, p part) {
		kernel.NormApply(p.rows(p.dst, len(r.means)), p.rows(p.src, len(r.means)), r.means, r.factors, r.shifts)
	})
	return y
}

func (r *rescaling) backward(w *Workspace, dy []float32) []float32 {
	pass(w, len(dy)/len(r.means), r, dy, dy, func(r *rescaling, p part) {
		kernel.NormApply(p.rows(p.dst, len(r.means)), p.rows(p.src, len(r.means)), r.zeros, r.factors, r.zeros)
	})
	return dy
}
