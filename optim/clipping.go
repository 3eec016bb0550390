package optim

// Clipping holds the field of Keras' optimizers that clips the gradient of each tensor on its own.
type Clipping struct {
	// The maximum norm of each tensor's gradient, or 0 for no limit. The job's clip_norm limits the global norm instead.
	ClipNorm float64 `yaml:"clipnorm,later,omitempty" json:"clipnorm,omitempty"`
}

// clipping is a spec that embeds Clipping.
type clipping interface{ tensorClip() float64 }

func (c Clipping) tensorClip() float64 { return c.ClipNorm }

func (c Clipping) validate() error { return checkNotNegative("clipnorm", c.ClipNorm) }

// ClipsTensors reports whether the optimizer clips the gradient of each tensor: see [Clipping]. It then ignores any
// limit on the global norm.
func (o Optimizer) ClipsTensors() bool { return o.tensorClip > 0 }

// tensorFactors returns the factor that clips the gradient of each learned tensor.
func (o Optimizer) tensorFactors(g []float32) []float32 {
	factors := make([]float32, len(o.learned))
	for i, s := range o.learned {
		factors[i] = clipTo(o.tensorClip, globalNorm(s.of(g)))
	}
	return factors
}

// clipTo returns the factor that limits the norm of a vector. A norm of NaN clips nothing.
func clipTo(limit, norm float64) float32 {
	if !(norm > limit) {
		return 1
	}
	return float32(limit / norm)
}
