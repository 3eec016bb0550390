package nn

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Block groups layers into one layer, like a nested model in Keras. The names of these layers are local to the block, so several blocks
// can have the same layers. The block's name is the prefix of their tensor names, as in NAME/query/kernel. Inside the block, its inputs
// are named "input", "input_1", "input_2" and so on, and its output is that of its last layer. A block is trained or frozen as a whole,
// except for layers that set trainable: false.
type Block struct {
	Layers []LayerSpec `yaml:"layers" json:"layers"` // the layers, from input to output
	Common `yaml:",inline"`
}

// NewBlock returns a block of layers.
func NewBlock(layers ...LayerSpec) *Block { return &Block{Layers: layers, Common: defaultCommon} }

func (*Block) Kind() string { return "block" }

// Validate implements [LayerSpec].
func (l *Block) Validate() error {
	if len(l.Layers) == 0 {
		return field.Missing("layers", "a list of layers")
	}
	return nil
}

// Parts implements [Container].
func (l *Block) Parts() []Part { return []Part{{blockField, l.Layers}} }

const blockField = "layers"

func (l *Block) expand([][]int) ([]LayerSpec, error) { return l.Layers, nil }
func (l *Block) lists(LayerSpec) bool                { return true }
func (l *Block) add(b *builder) error                { return b.compose(l) }

// composite is a layer that has no operations of its own, but stands for a block of other layers. Only its expansion knows how it is
// put together: the builder, the KV cache, LoRA, packing, recomputation and [Spec.Graph] see the primitive layers.
type composite interface {
	LayerSpec
	// expand returns the layers of the block, given the shapes of its inputs.
	expand(inputs [][]int) ([]LayerSpec, error)
	// lists reports whether one of these layers has a row in the summary. Otherwise it counts towards the row of the composite.
	lists(inner LayerSpec) bool
}

// blockInput returns the name that the layers of a block have for its input i.
func blockInput(i int) string {
	if i == 0 {
		return wholeSample
	}
	return fmt.Sprintf("%s_%d", wholeSample, i)
}

// expansion is the list of layers that a composite is writing.
type expansion []LayerSpec

// add appends a layer and returns its name. Without inputs, it takes the output of the previous layer.
func (e *expansion) add(name string, l LayerSpec, inputs ...string) string {
	l.(interface{ setPlace(Place) }).setPlace(Place{Inputs: NamesOf(inputs...), Name: name})
	*e = append(*e, l)
	return name
}

// last returns the name of the last layer.
func (e expansion) last() string { return placeOf(e[len(e)-1]).Name }

// scope holds the names that a layer can refer to: those of the model, or those of the block that it is in.
type scope struct {
	prefix  string                // of the full names: "" or the name of the block and a slash
	block   composite             // nil outside of blocks
	layerOf map[string]namedLayer // the layers so far, with their full names
	stageOf map[string]int        // the stage that produces each input, and the output of each layer that is wanted
	wanted  map[string]int        // how often the inputs of layers have a name
	padded  int                   // how often later layers take a masked sequence by name
}

func newScope(layers []namedLayer) scope {
	s := scope{layerOf: map[string]namedLayer{}, stageOf: map[string]int{}, wanted: map[string]int{}}
	s.want(layers)
	return s
}

// want counts the names in the inputs of layers.
func (s scope) want(layers []namedLayer) {
	for _, l := range layers {
		for _, name := range placeOf(l.spec).Inputs.List() {
			s.wanted[name]++
		}
		for _, inside := range l.parts {
			s.want(inside)
		}
	}
}

// compose appends the layers of a composite in a scope of their own.
func (b *builder) compose(c composite) error {
	sources, shapes := b.sources, [][]int{b.shape}
	if len(sources) > 1 {
		b.begin(nil, sources[0])
		shapes = b.shapesOf(sources)
	}
	specs, err := c.expand(shapes)
	if err != nil {
		return err
	}
	layers, err := checkLayers(blockField, specs)
	if err != nil {
		return err
	}
	for i := 0; i < len(layers) && b.frozen; i++ {
		layers[i].freeze()
	}
	if !b.unfused {
		layers = fuseAttention(layers)
	}
	defer func(outer scope) { b.scope = outer }(b.scope)
	b.scope = newScope(layers)
	b.prefix, b.block = b.name+"/", c
	if b.wanted[wholeSample] > 0 {
		b.stageOf[wholeSample], b.closed = b.seal(), true
	}
	for i := 1; i < len(sources); i++ {
		b.stageOf[blockInput(i)] = sources[i]
	}
	return b.layers(blockField, layers)
}

// blame attributes an error to a layer of the current scope. The layers of a built-in composite are not in the job file, so their errors
// are those of the composite.
func (s scope) blame(field string, l namedLayer, err error) error {
	if _, written := s.block.(*Block); written || s.block == nil {
		return l.wrap(field, err)
	}
	if s.block.lists(l.spec) {
		return fmt.Errorf("%s: %w", l.name, err)
	}
	return err
}

// shapesOf returns the shapes of the outputs of stages.
func (b *builder) shapesOf(stages []int) (shapes [][]int) {
	for _, i := range stages {
		shapes = append(shapes, slices.Clone(b.m.stages[i].shape))
	}
	return shapes
}
