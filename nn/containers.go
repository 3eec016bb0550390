package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Residual is a residual block (He et al. 2016). It adds the output of Layers to the block's input, or to the output of
// Shortcut if that is set.
type Residual struct {
	Layers   []LayerSpec `yaml:"layers" json:"layers"`               // the layers of the main branch
	Shortcut []LayerSpec `yaml:"shortcut,omitempty" json:"shortcut"` // the layers of the skip connection; by default the identity
	Place    `yaml:",inline"`
}

// Concat concatenates the outputs of several branches along the last axis. All branches receive the same input, and an empty
// branch returns that input unchanged. If Branches is not set, the layer concatenates the outputs of the layers that are listed in
// "inputs".
type Concat struct {
	Branches [][]LayerSpec `yaml:"branches,omitempty" json:"branches"` // at least two lists of layers
	Place    `yaml:",inline"`
}

// NewResidual returns a residual block.
func NewResidual(layers ...LayerSpec) *Residual { return &Residual{Layers: layers} }

// NewConcat returns a layer that concatenates the outputs of its branches.
func NewConcat(branches ...[]LayerSpec) *Concat { return &Concat{Branches: branches} }

func (*Residual) Kind() string { return "residual" }
func (*Concat) Kind() string   { return "concat" }

// Validate implements [LayerSpec].
func (r *Residual) Validate() error {
	if len(r.Layers) == 0 {
		return field.Missing("layers", "a list of layers")
	}
	return nil
}

// Validate implements [LayerSpec].
func (c *Concat) Validate() error {
	if len(c.Branches) < 2 && (len(c.Branches) > 0 || len(c.Inputs.List()) < 2) {
		return field.Missing("branches", "at least two lists of layers, or inputs with at least two names")
	}
	return nil
}

// Parts implements [Container].
func (r *Residual) Parts() []Part {
	return []Part{{"layers", r.Layers}, {"shortcut", r.Shortcut}}
}

// Parts implements [Container].
func (c *Concat) Parts() []Part {
	parts := make([]Part, len(c.Branches))
	for i, layers := range c.Branches {
		parts[i] = Part{fmt.Sprintf("branches[%d]", i), layers}
	}
	return parts
}

func (r *Residual) add(b *builder) error {
	ways, err := b.branches(r)
	if err != nil {
		return err
	}
	err = b.combine(adding, ways)
	b.record(&Add{}, b.nodesOf(ways))
	return err
}

func (c *Concat) add(b *builder) error {
	if len(c.Branches) == 0 {
		return b.join(concatenate, b.sources)
	}
	ways, err := b.branches(c)
	if err != nil {
		return err
	}
	err = b.join(concatenate, ways)
	b.record(&Concat{}, b.nodesOf(ways))
	return err
}

// branches appends the parts of a container, each of which takes the current sample. It returns their output stages.
func (b *builder) branches(c Container) (ways []int, err error) {
	from := b.seal()
	for i, p := range c.Parts() {
		b.begin(nil, from)
		if err := b.layers(p.Field, b.parts[i]); err != nil {
			return nil, err
		}
		ways = append(ways, b.seal())
	}
	return ways, nil
}

func (a *Add) add(b *builder) error      { return b.combine(adding, b.sources) }
func (s *Subtract) add(b *builder) error { return b.combine(subtracting, b.sources) }
func (m *Multiply) add(b *builder) error { return b.combine(multiplying, b.sources) }
func (a *Average) add(b *builder) error  { return b.combine(averaging, b.sources) }
func (m *Maximum) add(b *builder) error  { return b.combine(maximizing, b.sources) }

// combine merges the outputs of stages element-wise.
func (b *builder) combine(how combine, from []int) error {
	err := b.join(func(shapes [][]int) (merger, []int, error) { return combined(how, shapes, b.paddingOf(how, from)) }, from)
	b.flops += int64((len(from) - 1) * b.width)
	b.reusable = how != maximizing // backward needs the output to find the maximum's source
	return err
}

// join starts a stage that merges the outputs of other stages.
func (b *builder) join(how func(shapes [][]int) (merger, []int, error), from []int) error {
	j, shape, err := how(b.shapesOf(from))
	if err != nil {
		return err
	}
	mask := b.m.stages[from[0]].mask
	for _, i := range from {
		other := b.m.stages[i].mask
		if other != mask && other >= 0 && mask >= 0 && b.sources != nil {
			return errors.New("the inputs have different padding masks: set mask_zero: false in one of the embeddings")
		}
		if other != mask {
			mask = -1
		}
	}
	for _, i := range from {
		if s := b.m.stages[i]; mask < 0 || !slices.Equal(s.shape, shape) && !isConcatenation(j) { // rows meet those of another layout
			b.readsAll(s.mask)
		}
	}
	b.begin(j, from...)
	if err := b.setShape(shape, false); err != nil {
		return err
	}
	b.mask, b.reusable, b.end = mask, true, b.kind
	return nil
}
