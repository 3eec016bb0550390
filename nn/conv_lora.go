package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// adaptsConv reports whether the current layer, an ungrouped convolution, gets a LoRA adapter. Before numerics version 4, a pattern
// such as * selected no convolution.
func (b *builder) adaptsConv() bool {
	if b.lora == nil || numerics.NoConvAdapters.In(b.numerics) {
		return false
	}
	b.adaptable = append(b.adaptable, b.name)
	return slices.ContainsFunc(b.lora.targets(), func(p string) bool { return matches(p, b.name) })
}

// withAdapter appends the convolution, without its activation, and adds the output of its adapter. As in PEFT, A [KH·KW·C, rank] is a
// convolution with the same windows, and B [rank, F] is a 1×1 convolution.
func (c *Conv2D) withAdapter(b *builder, axes int) error {
	from := b.seal()
	b.begin(nil, from)
	base, err := c.linear(b, axes)
	if err != nil {
		return err
	}
	out, main := b.shape, b.seal()
	b.begin(nil, from)
	if err := NewDropout(b.lora.Dropout).add(b); err != nil {
		return err
	}
	a, err := b.adaptWithoutDropout(Adapted{}, base.kernel, base.kernel.Len/c.Filters)
	if err != nil {
		return err
	}
	pixels := base.shape.OH * base.shape.OW
	down := conv{shape: base.shape, kernel: a.a, inner: base.inner}
	down.shape.F = a.rank
	up := conv{shape: kernel.Conv{H: 1, W: pixels, C: a.rank, KH: 1, KW: 1, F: c.Filters, SH: 1, SW: 1, OH: 1, OW: pixels}, kernel: a.b, inner: true}
	if err := b.convolve(down, []int{pixels, a.rank}); err != nil {
		return err
	}
	if err := NewRescaling(float64(a.scale)).add(b); err != nil {
		return err
	}
	if err := b.convolve(up, out); err != nil {
		return err
	}
	return b.combine(adding, []int{main, b.seal()})
}
