package nn

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Border is an amount of padding or cropping at the start and at the end of an axis. In a job file it is a list of two integers,
// or one integer for both.
type Border [2]int

// Borders holds a [Border] for height and one for width: [[top, bottom], [left, right]]. In a job file, [1, 2] means [[1, 1], [2,
// 2]], and 1 means [1, 1].
type Borders [2]Border

// UnmarshalJSON reads [2, 3], or 2 for [2, 2].
func (b *Border) UnmarshalJSON(text []byte) error { return (*Pair)(b).UnmarshalJSON(text) }

// UnmarshalJSON reads [[1, 2], [3, 4]], [1, 2] or 1.
func (b *Borders) UnmarshalJSON(text []byte) error {
	var one int
	if json.Unmarshal(text, &one) == nil {
		*b = Borders{{one, one}, {one, one}}
		return nil
	}
	return json.Unmarshal(text, (*[2]Border)(b))
}

// ZeroPadding2D pads images with rows and columns of zeros.
type ZeroPadding2D struct {
	Padding Borders `yaml:"padding" json:"padding"` // number of rows to add at the top and bottom, and number of columns on the left and right
	Place   `yaml:",inline"`
}

// ZeroPadding1D pads sequences with zeros at both ends.
type ZeroPadding1D struct {
	Padding Border `yaml:"padding" json:"padding"` // number of timesteps to add at the start and at the end
	Place   `yaml:",inline"`
}

// Cropping2D crops images along the height and width dimensions.
type Cropping2D struct {
	Cropping Borders `yaml:"cropping" json:"cropping"` // number of rows to remove at the top and bottom, and number of columns on the left and right
	Place    `yaml:",inline"`
}

// Cropping1D crops sequences along the time axis.
type Cropping1D struct {
	Cropping Border `yaml:"cropping" json:"cropping"` // number of timesteps to remove at the start and at the end
	Place    `yaml:",inline"`
}

func (*ZeroPadding2D) Kind() string { return "zero_padding2d" }
func (*ZeroPadding1D) Kind() string { return "zero_padding1d" }
func (*Cropping2D) Kind() string    { return "cropping2d" }
func (*Cropping1D) Kind() string    { return "cropping1d" }

// Validate implements [LayerSpec].
func (z *ZeroPadding2D) Validate() error { return z.Padding.check("padding") }

// Validate implements [LayerSpec].
func (z *ZeroPadding1D) Validate() error { return checkBorders("padding", z.Padding, z.Padding[:]...) }

// Validate implements [LayerSpec].
func (c *Cropping2D) Validate() error { return c.Cropping.check("cropping") }

// Validate implements [LayerSpec].
func (c *Cropping1D) Validate() error { return checkBorders("cropping", c.Cropping, c.Cropping[:]...) }

func (b Borders) check(name string) error {
	return checkBorders(name, b, b[0][0], b[0][1], b[1][0], b[1][1])
}

// checkBorders checks the numbers in a field.
func checkBorders(name string, value any, numbers ...int) error {
	return field.Check(slices.Min(numbers) >= 0 && slices.Max(numbers) <= maxLength, name, value, "integers from 0 to %d", maxLength)
}

func (z *ZeroPadding2D) add(b *builder) error { return b.border(2, z.Padding, false) }
func (z *ZeroPadding1D) add(b *builder) error { return b.border(1, Borders{{}, z.Padding}, false) }
func (c *Cropping2D) add(b *builder) error    { return b.border(2, c.Cropping, true) }
func (c *Cropping1D) add(b *builder) error    { return b.border(1, Borders{{}, c.Cropping}, true) }

// border appends zero padding or cropping for samples with the given number of spatial axes.
func (b *builder) border(axes int, by Borders, crop bool) error {
	h, w, c, err := b.image(axes)
	if err != nil {
		return err
	}
	height, width := by[0][0]+by[0][1], by[1][0]+by[1][1]
	f := frame{h: h, w: w, c: c, top: by[0][0], left: by[1][0], H: h + height, W: w + width}
	shape := axesOf(axes, f.H, f.W, c)
	if crop {
		f.h, f.w, f.H, f.W = h-height, w-width, h, w
		if f.h < 1 || f.w < 1 {
			return fmt.Errorf("cropping an input of shape %s gives an empty output: use less cropping", shapeString(b.shape))
		}
		shape = axesOf(axes, f.h, f.w, c)
	}
	if height+width == 0 {
		return b.reshape(shape...)
	}
	if crop && b.mask >= 0 && axes == 1 {
		o := timeCrop{timeAxis: b.time(), kept: interval{f.left, f.left + f.w}, c: c}
		b.reads(b.mask, o.kept)
		return b.push(operation{plan: o, name: b.kind, shape: shape, reusable: true, ownGradient: true, packed: true})
	}
	if crop {
		return b.push(b.mapping(sampleMap{in: f.outer(), out: f.inner(), apply: f.cut, adjoint: f.surround}, shape...))
	}
	return b.push(b.mapping(zeroPadding{sampleMap{in: f.inner(), out: f.outer(), apply: f.surround, adjoint: f.cut}, f}, shape...))
}

// fusePadding fuses a preceding zero padding into a convolution, which reads zeros outside its input anyway. The padded images then
// need no memory, and their margins no gradient.
func (b *builder) fusePadding(c *kernel.Conv) {
	o, ok := b.last().(zeroPadding)
	if !ok || o.H != c.H || o.W != c.W || o.c != c.C || c.KH*c.KW == 1 {
		return
	}
	g := *c
	g.H, g.W, g.Top, g.Left = o.h, o.w, c.Top+o.top, c.Left+o.left
	if (g.OH-1)*g.SH-g.Top >= g.H || (g.OW-1)*g.SW-g.Left >= g.W {
		return // the last windows would start beyond the image, which bands don't support
	}
	*c = g
	b.chain.plans[len(b.chain.plans)-1] = fusedAway{}
}

// fusedAway is a placeholder for an operation that was fused into the next one.
type fusedAway struct{}

func (fusedAway) bind(*arena, int) op                                { return fusedAway{} }
func (fusedAway) forward(_ *Workspace, x []float32) []float32        { return x }
func (fusedAway) backward(_ *Workspace, dy []float32) (dx []float32) { return dy }

// frame is an image [h, w, c] inside a larger one, [H, W, c], from row top and column left on.
type frame struct{ H, W, h, w, c, top, left int }

func (f *frame) outer() int { return f.H * f.W * f.c }
func (f *frame) inner() int { return f.h * f.w * f.c }

// surround copies the image into the larger one and zeroes the margins.
func (f *frame) surround(dst, src, _ []float32) {
	clear(dst)
	place(dst[f.top*f.W*f.c:], src, f.left*f.c, f.W*f.c, f.w*f.c)
}

// cut is the inverse of surround.
func (f *frame) cut(dst, src, _ []float32) {
	pick(dst, src[f.top*f.W*f.c:], f.left*f.c, f.W*f.c, f.w*f.c)
}

// zeroPadding pads each sample. It keeps its frame for fusePadding.
type zeroPadding struct {
	sampleMap
	frame
}

// timeCrop keeps some timesteps of packed sequences, such as the first token for a classifier.
type timeCrop struct {
	timeAxis // of x
	kept     interval
	c        int

	y []float32
}

func (o timeCrop) bind(mem *arena, maxBatch int) op {
	o.y = mem.take(maxBatch * o.kept.len() * o.c)
	return &o
}

// of returns the kept rows of sample i in x.
func (o *timeCrop) of(w *Workspace, x []float32, i int) []float32 {
	steps, at := o.stored(w, i)
	return rows(x, at+o.kept.lo-steps.lo, at+o.kept.hi-steps.lo, o.c)
}

func (o *timeCrop) forward(w *Workspace, x []float32) []float32 {
	y := o.y[:0]
	for i := range w.n {
		y = append(y, o.of(w, x, i)...)
	}
	return y
}

func (o *timeCrop) backward(w *Workspace, dy []float32) []float32 {
	dx := w.otherGrad(o.rows(w) * o.c)
	w.clear(dx)
	for i := range w.n {
		dy = dy[copy(o.of(w, dx, i), dy):]
	}
	return dx
}
