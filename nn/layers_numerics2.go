package nn

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// numerics2 reports whether the model follows numerics version 2. That version computes gelu in float64, and its bidirectional
// layers repeat the previous output at padded timesteps instead of returning 0.
func (b *builder) numerics2() bool { return numerics.Of(b.numerics) <= numerics.V2 }

var geluNumerics2 = byInput(kernel.GELU, kernel.GELUGrad)
