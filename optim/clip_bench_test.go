package optim

import (
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// BenchmarkClip is what clipping adds to a step: the norm, and the factor on a gradient that is too long.
func BenchmarkClip(b *testing.B) {
	const n = 1 << 20
	g := make([]float32, n)
	draw(g, 1)
	b.Run("norm", func(b *testing.B) {
		b.SetBytes(4 * n)
		for b.Loop() {
			globalNorm(g)
		}
	})
	b.Run("scale", func(b *testing.B) {
		b.SetBytes(4 * n)
		for b.Loop() {
			kernel.Scale(g, g, 0.9999)
		}
	})
	b.Run("adam", func(b *testing.B) {
		o := New(NewAdam(0.001), n, 0)
		p, slots := make([]float32, n), newSlots(o, n)
		b.SetBytes(4 * n)
		for b.Loop() {
			o.Step(p, g, slots, 5, 10)
		}
	})
}
