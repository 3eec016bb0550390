package nn

import (
	"encoding/json"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Pair is a height and a width. In a job file it is a list of two integers, or one integer for both.
type Pair [2]int

// UnmarshalJSON reads [2, 3], or 2 for [2, 2].
func (p *Pair) UnmarshalJSON(b []byte) error {
	var one int
	if json.Unmarshal(b, &one) == nil {
		*p = Pair{one, one}
		return nil
	}
	return json.Unmarshal(b, (*[2]int)(p))
}

var paddings = []string{"same", "valid"}

func checkPadding(padding string) error { return field.OneOf("padding", padding, paddings...) }

func checkPair(name string, p Pair) error {
	return field.Check(min(p[0], p[1]) >= 1 && max(p[0], p[1]) <= maxLength, name, p, "two integers from 1 to %d, or one for both", maxLength)
}

// maxLength is the maximum size of windows, strides and paddings.
const maxLength = 1 << 12

// checkLength checks a length along the time axis.
func checkLength(name string, n int) error { return field.Between(name, n, 1, maxLength) }

// image returns height, width and channels of a sample with the given number of spatial axes. A sequence is an image of height 1.
func (b *builder) image(axes int) (h, w, c int, err error) {
	switch {
	case len(b.shape) == axes+1 && axes == 1:
		return 1, b.shape[0], b.shape[1], nil
	case len(b.shape) == axes+1:
		return b.shape[0], b.shape[1], b.shape[2], nil
	case axes == 1:
		return 0, 0, 0, b.wantSequence()
	}
	return 0, 0, 0, fmt.Errorf("expected an input of shape height x width x channels, got %s: add a reshape layer before it, for example to [28, 28, 1]", shapeString(b.shape))
}

func (b *builder) wantSequence() error { return notASequence(b.shape) }

func notASequence(shape []int) error {
	return fmt.Errorf("expected an input of shape timesteps x features, got %s: add an embedding or reshape layer before it", shapeString(shape))
}

func (b *builder) wantVector() error {
	return fmt.Errorf("expected an input with one axis, got shape %s: add a flatten layer before it", shapeString(b.shape))
}

// axesOf reduces a shape with two spatial axes to one with the given number.
func axesOf(axes int, shape ...int) []int { return shape[2-axes:] }

// windows returns the geometry of windows of a size over the current sample.
func (b *builder) windows(axes int, size, strides Pair, padding string) (g kernel.Pool, err error) {
	h, w, c, err := b.image(axes)
	if err != nil {
		return g, err
	}
	g = kernel.Pool{H: h, W: w, C: c, KH: size[0], KW: size[1], SH: strides[0], SW: strides[1]}
	if padding == "same" {
		g.OH, g.Top = same(h, g.KH, g.SH)
		g.OW, g.Left = same(w, g.KW, g.SW)
		return g, nil
	}
	if g.KH > h || g.KW > w {
		return g, fmt.Errorf("input shape %s is smaller than the window (%s): use a smaller window or padding: same", shapeString(b.shape), shapeString(axesOf(axes, g.KH, g.KW)))
	}
	g.OH, g.OW = (h-g.KH)/g.SH+1, (w-g.KW)/g.SW+1
	return g, nil
}

// same returns how many windows there are along an axis, and how many zeros come
// before it.
func same(in, k, stride int) (out, before int) {
	out = (in + stride - 1) / stride
	return out, max((out-1)*stride+k-in, 0) / 2
}
