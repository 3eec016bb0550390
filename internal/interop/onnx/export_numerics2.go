package onnx

import (
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// repeatsAtPadding reports whether a model follows numerics version 2, in which a bidirectional layer repeats its previous output at
// padded steps. Later versions output 0 there.
func repeatsAtPadding(spec nn.Spec) bool { return numerics.RepeatAtPadding.In(spec.Numerics) }
