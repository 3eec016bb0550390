package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/field"
)

// RelativePositionBias is a learned bias of attention scores that depends on the head and on the distance from the
// query to the key, as in T5 (Raffel et al. 2020) and MPNet. It uses only the length of its input sequence. Its output
// [num_heads, 2·timesteps - 1] holds the distances in ascending order, and is the fourth input of any number of
// [DotProductAttention] layers. Its tensor is "embeddings" [num_buckets, num_heads].
type RelativePositionBias struct {
	NumHeads    int `yaml:"num_heads" json:"num_heads"`       // number of attention heads
	NumBuckets  int `yaml:"num_buckets" json:"num_buckets"`   // number of biases of a head; each direction has a quarter for the shortest distances, and a quarter for ranges of growing width
	MaxDistance int `yaml:"max_distance" json:"max_distance"` // distance from which all share the last bucket
	Common      `yaml:",inline"`
}

// NewRelativePositionBias returns a layer with the defaults of T5.
func NewRelativePositionBias(heads int) *RelativePositionBias {
	return &RelativePositionBias{NumHeads: heads, NumBuckets: 32, MaxDistance: 128, Common: defaultCommon}
}

func (*RelativePositionBias) Kind() string { return "relative_position_bias" }

// Validate implements [LayerSpec].
func (l *RelativePositionBias) Validate() error {
	return errors.Join(
		checkUnits("num_heads", l.NumHeads),
		field.Check(l.NumBuckets >= 4 && l.NumBuckets <= maxLength && l.NumBuckets%4 == 0, "num_buckets", l.NumBuckets, "a multiple of 4, up to %d", maxLength),
		field.Check(l.MaxDistance > l.NumBuckets/4, "max_distance", l.MaxDistance, "more than a quarter of num_buckets"),
		checkName(l.Name),
	)
}

// Buckets returns the row of the layer's tensor for each distance in a sequence, from 1-steps to steps-1.
func (l *RelativePositionBias) Buckets(steps int) []int {
	const rounding = 1e-9 // a distance on the border between two ranges belongs to the upper one
	exact, buckets := l.NumBuckets/4, make([]int, 2*steps-1)
	width := fmath.Log(float64(l.MaxDistance)/float64(exact)) / float64(exact)
	for d := 1; d < steps; d++ {
		bucket := d
		if d > exact {
			bucket = exact + min(exact-1, int(fmath.Log(float64(d)/float64(exact))/width+rounding))
		}
		buckets[steps-1-d], buckets[steps-1+d] = bucket, 2*exact+bucket
	}
	return buckets
}

func (l *RelativePositionBias) add(b *builder) (err error) {
	if err := b.prepare(2 * b.shape[0]); err != nil {
		return err
	}
	o := relativeBias{heads: l.NumHeads, buckets: l.Buckets(b.shape[0]), inner: b.inner(), frozen: b.frozen}
	if o.table, err = b.tensor("embeddings", "uniform", l.NumBuckets, l.NumHeads); err != nil {
		return err
	}
	b.m.stages[len(b.m.stages)-1].lasting = true
	return b.push(operation{plan: o, name: l.Kind(), shape: []int{o.heads, len(o.buckets)}, reusable: true, ownGradient: true, packed: true})
}

// checkBias returns an error unless the output of a stage is a bias for some attention.
func (b *builder) checkBias(bias *stage, a attention) error {
	switch want := []int{a.Heads, 2*a.keys.steps - 1}; {
	case b.kept > 0 || a.queries.steps != a.keys.steps:
		return errors.New("a position bias requires as many keys as queries, and does not support incremental decoding")
	case !slices.Equal(bias.shape, want) || bias.mask >= 0:
		return fmt.Errorf("expected a position bias of shape %s without a mask, as from relative_position_bias, got %s", shapeString(want), shapeString(bias.shape))
	}
	return nil
}

// relativeBias is y[h, d] = table[buckets[d], h] for every sample.
type relativeBias struct {
	heads         int
	buckets       []int
	table         Tensor
	inner, frozen bool

	inputs int // values of the last input
}

func (r relativeBias) bind(mem *arena, maxBatch int) op {
	mem.output(maxBatch * r.heads * len(r.buckets))
	return &r
}

func (r *relativeBias) forward(w *Workspace, x []float32) []float32 {
	r.inputs = len(x)
	table, y := r.table.of(w.params), w.output(w.n*r.heads*len(r.buckets))
	for i := range w.n * r.heads {
		for d, bucket := range r.buckets {
			y[i*len(r.buckets)+d] = table[bucket*r.heads+i%r.heads]
		}
	}
	return y
}

// backward sums dy in the order of samples and then of distances. The gradient of the input is zero.
func (r *relativeBias) backward(w *Workspace, dy []float32) (dx []float32) {
	if !r.frozen {
		grads := r.table.of(w.grads)
		clear(grads)
		for i := range w.n * r.heads {
			for d, bucket := range r.buckets {
				grads[bucket*r.heads+i%r.heads] += dy[i*len(r.buckets)+d]
			}
		}
		w.final(r.table)
	}
	if r.inner {
		dx = w.otherGrad(r.inputs)
		w.clear(dx)
	}
	return dx
}
