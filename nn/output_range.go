package nn

import "math"

// ranges holds the bounds of the activations that have any.
var ranges = map[string][2]float64{
	"elu": {-1, math.Inf(1)}, "exponential": {0, math.Inf(1)}, "gelu": {-0.17, math.Inf(1)}, "hard_sigmoid": {0, 1}, "hard_swish": {-0.375, math.Inf(1)},
	"relu": {0, math.Inf(1)}, "relu6": {0, 6}, "sigmoid": {0, 1}, "softmax": {0, 1}, "softplus": {0, math.Inf(1)}, "swish": {-0.28, math.Inf(1)}, "tanh": {-1, 1},
	"soft_clip": {-3, 3},
}

// OutputRange returns the activation that output i ends with, and the bounds of its values. If the output does not end with a bounded
// activation, the name is empty and the bounds are infinite. A model with a single output has only output 0.
func (m *Model) OutputRange(i int) (activation string, lo, hi float64) {
	h := m.heads[i]
	r, bounded := ranges[h.end]
	if !bounded {
		return "", math.Inf(-1), math.Inf(1)
	}
	return h.end, r[0], r[1]
}
