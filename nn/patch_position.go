package nn

import (
	"cmp"
	"errors"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// PatchPositionEmbedding converts a grid of patch embeddings to the input sequence of a vision transformer (Dosovitskiy et
// al. 2021). Its input has the shape height × width × features, and usually comes from a [Conv2D] layer whose strides equal its
// kernel size. The layer puts a learned class token before the patches, and adds a learned position embedding to each timestep.
//
// If the input has another size than GridSize, the position embeddings of the patches are resized with bicubic
// interpolation, as in DINOv2. Its tensors are "class_token" [features] and "position_embedding" [1 + patches in the
// grid, features].
type PatchPositionEmbedding struct {
	GridSize    Pair   `yaml:"grid_size,omitempty" json:"grid_size,omitzero"` // height and width, in patches, of the grid that has position embeddings; by default those of the input
	Initializer string `yaml:"initializer" json:"initializer"`                // initializer of the class token and the position embeddings, one of [Initializers]
	Common      `yaml:",inline"`
}

// NewPatchPositionEmbedding returns a layer with one position embedding for each patch of its input.
func NewPatchPositionEmbedding() *PatchPositionEmbedding {
	return &PatchPositionEmbedding{Initializer: "uniform", Common: defaultCommon}
}

func (*PatchPositionEmbedding) Kind() string { return "patch_position_embedding" }

// Validate implements [LayerSpec].
func (e *PatchPositionEmbedding) Validate() error {
	return errors.Join(checkPair("grid_size", cmp.Or(e.GridSize, Pair{1, 1})), checkInitializer("initializer", e.Initializer), checkName(e.Name))
}

func (e *PatchPositionEmbedding) add(b *builder) error {
	h, w, d, err := b.image(2)
	if err != nil {
		return err
	}
	grid := cmp.Or(e.GridSize, Pair{h, w})
	o := patchPositions{h: h, w: w, d: d, gh: grid[0], gw: grid[1], inner: b.inner(), frozen: b.frozen}
	if o.token, err = b.tensor("class_token", e.Initializer, d); err != nil {
		return err
	}
	if o.table, err = b.tensor("position_embedding", e.Initializer, 1+o.gh*o.gw, d); err != nil {
		return err
	}
	return b.push(operation{plan: o, name: e.Kind(), shape: []int{1 + h*w, d}, ownGradient: true, reusable: true, flops: int64(b.width)})
}

// patchPositions is y_0 = token + table_0 and y_{1+i} = x_i + resized_i. The table is resized one axis at a time, by matrix products that
// are the identity if the sizes are equal.
//
//	x [n, h·w, d]   token [d]   table [1 + gh·gw, d]   y [n, 1 + h·w, d]
type patchPositions struct {
	h, w, gh, gw, d int
	token, table    Tensor
	inner, frozen   bool

	down, across []float32 // [h, gh] and [w, gw]: the interpolation
	half         []float32 // [h, gw, d]: the table, resized vertically
	added        []float32 // [1 + h·w, d]: what all samples have in common, or its gradient
	y            []float32
}

func (c patchPositions) bind(mem *arena, maxBatch int) op {
	size := (1 + c.h*c.w) * c.d
	c.down, c.across = mem.take(c.h*c.gh), mem.take(c.w*c.gw)
	c.half, c.added, c.y = mem.take(c.h*c.gw*c.d), mem.take(size), mem.take(maxBatch*size)
	bicubic(c.down, c.gh)
	bicubic(c.across, c.gw)
	return &c
}

func (c *patchPositions) forward(w *Workspace, x []float32) []float32 {
	table := c.table.of(w.params)
	copy(c.added, table[:c.d])
	addTo(c.added[:c.d], c.token.of(w.params))
	kernel.GemmNN(&w.scratch, c.h, c.gw*c.d, c.gh, c.down, table[c.d:], c.half, false)
	for i := range c.h {
		kernel.GemmNN(&w.scratch, c.w, c.d, c.gw, c.across, row(c.half, i, c.gw*c.d), row(c.added[c.d:], i, c.w*c.d), false)
	}
	y := c.y[:w.n*len(c.added)]
	for i := range w.n {
		sample := row(y, i, len(c.added))
		copy(sample, c.added)
		addTo(sample[c.d:], row(x, i, len(sample)-c.d))
	}
	return y
}

func (c *patchPositions) backward(w *Workspace, dy []float32) []float32 {
	if !c.frozen {
		table := c.table.of(w.grads)
		w.scratch.SumRows(c.added, dy, false)
		copy(c.token.of(w.grads), c.added)
		copy(table[:c.d], c.added)
		for i := range c.h {
			kernel.GemmTN(&w.scratch, c.gw, c.d, c.w, c.across, row(c.added[c.d:], i, c.w*c.d), row(c.half, i, c.gw*c.d), false)
		}
		kernel.GemmTN(&w.scratch, c.gh, c.gw*c.d, c.h, c.down, c.half, table[c.d:], false)
		w.final(c.token)
	}
	if !c.inner {
		return nil
	}
	patches := len(c.added) - c.d
	dx := w.otherGrad(w.n * patches)
	for i := range w.n {
		copy(row(dx, i, patches), row(dy, i, len(c.added))[c.d:])
	}
	return dx
}

// bicubic fills m [to, from] with the weights that resize from values to to values, as PyTorch's interpolate does without
// align_corners: cubic convolution (Keys 1981) with a = -0.75, and with the values at the borders repeated.
func bicubic(m []float32, from int) {
	const a = -0.75
	clear(m)
	to := len(m) / from
	for i := range to {
		at := float64((2*i+1)*from-to) / float64(2*to)
		first := int(math.Floor(at)) - 1
		for j := first; j < first+4; j++ {
			x := math.Abs(float64(j) - at)
			weight := float64((float64((float64((x-5)*x)+8)*x) - 4) * a)
			if x < 1 {
				weight = float64(float64((float64((a+2)*x)-(a+3))*x)*x) + 1
			}
			m[i*from+max(0, min(from-1, j))] += float32(weight)
		}
	}
}
