package nn

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// builder traces the shape of one sample through the layers and appends their operations to a model. The add method of a layer
//
//  1. checks shape and width, which are those of the sample that comes in;
//  2. takes the layer's parameters, if it has any, from tensor and statistic;
//  3. appends its operation with push, which says what that does to the sample. A layer
//     that moves no values, such as flatten, calls reshape instead.
//
// The operation consults frozen and inner: whether its own parameters are trainable, and whether any before it are. The builder
// handles the rest: names, gradient buffers, sequence masks, the summary, and where the backward pass stops.
type builder struct {
	m     *Model
	chain *chain // of the last stage, to which operations are appended

	exchanges exchangePlan

	scope
	closed   bool   // the next layer starts a new stage, because other layers take the output of the last one
	several  bool   // the data have several inputs
	numerics int    // as in Spec
	lora     *Lora  // likewise
	holds    bool   // Spec.HoldFrozen
	heldBy   *Model // Spec.HeldBy
	int8     bool   // Spec.Precision is int8
	keras    bool   // Spec.Keras
	backend  string // Spec.KerasBackend
	ragged   bool   // Spec.Padded
	unfused  bool   // every primitive layer is added on its own, for Spec.Graph

	adaptable []string // names of the layers that could have adapters
	separated int      // trained parameters whose gradients are computed for each microbatch: see fuse.go
	kept      int      // timesteps in a Decoder's KV cache; 0: not a Decoder
	cached    int      // values of a timestep in that cache, for the layers so far
	stateLen  int      // likewise, the number of values in the recurrent state of a Decoder's sequence
	prepared  int      // values that the layers so far have computed in advance: see prepare

	shape []int  // current shape of the sample
	width int    // the number of its values
	mask  int    // slot of the mask of the sample's first axis, in Workspace.masks; -1: none
	node  int    // index in nodes of the layer that produces the current sample
	nodes []Node // the graph so far

	nodeMasks map[int]int // the mask of each node that is a layer

	end      string // name of the last operation
	reusable bool   // the next operation may overwrite the output of the last one

	index int    // of the current outermost layer
	draws uint64 // how many operations of that layer draw random numbers
	depth int    // 1 in the model's own layers, 2 in layers inside those, ...
	current

	extents       []extent // of the model's rows
	deterministic bool     // nothing so far is trainable or random, so a sample's values are the same in every step
	front         int      // number of leading layers for which that holds, and whose mask no later layer needs: see Split
}

// current is the builder's state for the layer being added.
type current struct {
	name    string
	kind    string
	frozen  bool           // it has trainable: false
	parts   [][]namedLayer // of a container
	sources []int          // the stages in its inputs
	reused  *reusedTensors // set if the layer is being applied again; else nil
	flops   int64          // so far
}

// extent is the part of the model that a row of the summary is about.
type extent struct {
	lo, hi position
	inside int // the first row of a layer inside
}

// position is a place between two operations of a stage.
type position struct{ stage, plan int }

func (b *builder) position() position { return position{len(b.m.stages) - 1, len(b.chain.plans)} }

// operation is what a layer appends to the model.
type operation struct {
	plan  plan
	name  string // for errors about a model that ends with it
	shape []int  // of a sample after it; nil if the operation changes no shape
	flops int64  // of a forward for one sample

	// ownGradient says that backward writes the gradient of the input to memory from
	// Workspace.otherGrad. Others write it over the gradient of the output.
	ownGradient bool
	// reusable says that backward doesn't read what forward returned, so that the next
	// operation may overwrite it.
	reusable bool
	// keepsTime says that the first axis still has the same timesteps although the shape changes, so the padding mask stays valid.
	keepsTime bool
	// packed says that the operation accepts packed sequences, and needs no masked timestep except to compute the same timestep of its
	// output: see packing.go.
	packed bool
}

// buildLayers checks the layers of a spec and appends them to a new model for samples of a shape.
func buildLayers(spec Spec, input []int) (*builder, []namedLayer, error) {
	b := newBuilder(spec)
	named, err := b.build(spec, input)
	return b, named, err
}

// newBuilder returns a builder with the settings of a spec, and without layers.
func newBuilder(spec Spec) *builder {
	b := &builder{
		numerics: spec.Numerics, lora: spec.Lora, holds: spec.HoldFrozen, heldBy: spec.HeldBy, ragged: spec.Padded, int8: spec.Precision == Int8,
		m: &Model{recompute: spec.Recompute, sparse: spec.SparseSteps, texts: 1}, scope: newScope(nil), deterministic: true,
	}
	b.keras, b.backend, b.nodeMasks = spec.Keras, spec.KerasBackend, map[int]int{}
	for _, o := range spec.Outputs {
		b.wanted[o.Layer]++
	}
	return b
}

// build checks and appends all layers of a spec.
func (b *builder) build(spec Spec, input []int) ([]namedLayer, error) {
	named, err := spec.named()
	if err != nil {
		return nil, err
	}
	if input, err = b.m.setTexts(spec, input); err != nil {
		return nil, err
	}
	if err := b.start(input, spec.Inputs); err != nil {
		return nil, err
	}
	b.want(named)
	err = b.layers("", named)
	b.m.placeSparseTables()
	return named, err
}

func (b *builder) layers(field string, layers []namedLayer) error {
	b.depth++
	defer func() { b.depth-- }()
	for i, l := range layers {
		err := b.layer(l)
		if err == nil && i+1 < len(layers) && b.wanted[l.name] == 0 && b.jumps(layers[i+1]) {
			err = errors.New("its output is unused, because the next layer has explicit inputs (add its name to the inputs of another layer)")
		}
		if err != nil {
			return b.blame(field, l, err)
		}
	}
	return nil
}

// jumps reports whether a layer takes inputs other than the previous layer's output. An unknown name doesn't count: it is reported
// as an error later.
func (b *builder) jumps(l namedLayer) bool {
	names := placeOf(l.spec).Inputs.List()
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(b.known(), name) })
}

// layer appends one layer, and its row to the summary.
func (b *builder) layer(l namedLayer) error {
	if b.depth == 1 {
		b.index, b.draws = l.index, 0
	}
	outer, name, inputs := b.current, b.prefix+l.name, placeOf(l.spec).Inputs.List()
	b.current = current{name: name, kind: l.spec.Kind(), frozen: l.frozen, parts: l.parts, reused: b.reused}
	defer func() { b.current = outer }()
	from, rows, params := b.position(), len(b.m.rows), b.m.params
	if err := b.checkStepwise(l.spec); err != nil {
		return err
	}
	if err := b.takeInputs(l.spec); err != nil {
		return err
	}
	for _, from := range inputs { // up to numerics version 4, a backbone ends before the first masked sequence that is taken by name
		if i, ok := b.stageOf[from]; ok && b.m.stages[i].mask >= 0 && !numerics.ShortBackbone.In(b.numerics) {
			b.padded--
		}
	}
	if err := b.add(l.spec); err != nil {
		return err
	}
	b.define(l)
	if b.depth == 1 && b.deterministic && b.mask < 0 && b.padded == 0 {
		b.front = l.index + 1
	}
	if b.block != nil && !b.block.lists(l.spec) {
		outer.flops += b.flops
		return nil
	}
	own := Row{Name: name, Kind: l.spec.Kind(), Output: slices.Clone(b.shape), Params: b.m.params - params, Depth: b.depth, FLOPs: b.flops * int64(b.m.texts)}
	if b.block == nil { // the names in a block mean nothing outside
		own.Inputs = inputs
	}
	for _, inside := range b.m.rows[rows:] {
		own.Params -= inside.Params
	}
	b.m.rows = append(b.m.rows, own)
	b.extents = append(b.extents, extent{from, b.position(), rows})
	return nil
}

// define lets later layers refer to the layer that was just added. In a shared container, a name keeps its first meaning.
func (b *builder) define(l namedLayer) {
	local := l.name
	if _, again := b.layerOf[local]; again {
		return
	}
	l.name = b.prefix + local
	b.layerOf[local] = l
	if b.wanted[local] > 0 {
		b.stageOf[local], b.closed = b.seal(), true
		if b.mask >= 0 {
			b.padded += b.wanted[local]
		}
	}
}

// add appends the operations of a layer whose inputs are taken. If it is primitive, it is one node, whatever it consists of.
func (b *builder) add(l LayerSpec) (err error) {
	name, nodes, inputs := b.name, len(b.nodes), []int{b.node}
	if len(b.sources) > 1 {
		inputs = b.nodesOf(b.sources)
	}
	if c, ok := l.(CustomLayer); ok {
		err = b.addCustom(c)
	} else {
		err = l.add(b)
	}
	if isPrimitive(l) {
		b.name, b.nodes = name, b.nodes[:nodes]
		b.record(l, inputs)
	}
	return err
}

// inside appends a part of the current layer, whose name is the prefix of the part's. No other layer can take or share it.
func (b *builder) inside(name string, l LayerSpec) error {
	defer func(outer scope) { b.scope, b.depth = outer, b.depth-1 }(b.scope)
	b.scope, b.depth = newScope(nil), b.depth+1
	b.prefix = b.name + "/"
	if err := b.layer(namedLayer{spec: l, name: name, frozen: b.frozen}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// account sets the memory of each row of the summary, when the plans are complete.
func (b *builder) account() {
	for i, e := range b.extents {
		m := &b.m.rows[i].Memory
		*m = b.memory(e.lo, e.hi) * int64(b.m.texts)
		for _, inside := range b.m.rows[e.inside:i] {
			*m -= inside.Memory
		}
	}
}

// memory returns the bytes per sample that operations lo to hi need. It is derived from the difference between 32 and 16 samples,
// both of which fill whole cache lines.
func (b *builder) memory(lo, hi position) int64 {
	var few, more arena
	for i := lo.stage; i <= hi.stage; i++ {
		s, first, end := b.m.stages[i], beforeMerge, hi.plan
		if i == lo.stage {
			first = lo.plan
		}
		if i < hi.stage {
			end = len(s.chain.plans)
		}
		s.bindTo(&few, 16, first, end)
		s.bindTo(&more, 32, first, end)
	}
	return int64(4*(more.used+more.outputs-few.used-few.outputs)+8*(more.wide-few.wide)) / 16
}

// maxPrepared limits the values that the layers of a model compute in advance, such as indices. Unlike parameters and
// activations, these are allocated while the model is built, before anybody can compare it with the memory.
const maxPrepared = 1 << 26

// prepare must precede the allocation of n values whose number depends on the shape of the sample.
func (b *builder) prepare(n int) error {
	if n > maxPrepared-b.prepared {
		return fmt.Errorf("input shape %s is too large: the model would exceed the limit of %d precomputed values",
			shapeString(b.shape), maxPrepared)
	}
	b.prepared += n
	return nil
}

// tensor appends a tensor of the layer to the parameter vector.
func (b *builder) tensor(what, initializer string, shape ...int) (Tensor, error) {
	if b.reused != nil {
		return b.sameTensor(b.name+"/"+what, shape)
	}
	n, limit, used := 1, maxParams, b.m.params-b.m.frozen
	if b.frozen {
		limit, used = maxFrozen, b.m.frozen
	}
	for _, d := range shape {
		if d > (limit-used)/n {
			return Tensor{}, fmt.Errorf("%s of shape %s makes the model exceed the limit of %d parameters", what, shapeString(shape), limit)
		}
		n *= d
	}
	t := Tensor{Name: b.name + "/" + what, Shape: shape, Off: b.m.NumDenseParams(), Len: n}
	if b.frozen {
		t.Use = Frozen
		if b.holds {
			t.held = b.heldBy.memoryOf(t)
			b.m.held = append(b.m.held, t)
			return t, nil
		}
		b.m.frozen += n
	} else {
		b.chain.learn()
		b.deterministic = false
		if s := b.m.stages[len(b.m.stages)-1]; s.learner == "" {
			s.learner = b.name
		}
	}
	b.m.tensors = append(b.m.tensors, t)
	b.m.starts = append(b.m.starts, initializer)
	b.m.params += n
	return t, nil
}

// kernelAndBias appends a kernel of a shape and, with useBias, a bias as long as its last axis.
func (b *builder) kernelAndBias(kernel string, r Regularizer, useBias bool, bias string, shape ...int) (k, c Tensor, err error) {
	if k, err = b.tensor("kernel", kernel, shape...); err != nil {
		return k, c, err
	}
	b.regularize(r)
	if useBias {
		c, err = b.tensor("bias", bias, shape[len(shape)-1])
	}
	return k, c, err
}

// statistic appends a tensor of the layer that is not a weight: see [Statistic].
func (b *builder) statistic(what, initializer string, momentum float64, n int) (Tensor, error) {
	t, err := b.tensor(what, initializer, n)
	if err == nil && !b.frozen && b.reused != nil {
		return t, errors.New("a layer that updates moving statistics cannot be shared (set trainable: false, or use a separate layer)")
	}
	if err == nil && !b.frozen {
		last := &b.m.tensors[len(b.m.tensors)-1]
		last.Use, last.Momentum = Statistic, momentum
		t = *last
	}
	return t, err
}

// regularize sets the penalty on the last tensor.
func (b *builder) regularize(r Regularizer) {
	if b.reused == nil && !(b.frozen && b.holds) {
		b.m.tensors[len(b.m.tensors)-1].Regularizer = r
	}
}

// inner reports whether anything before the next operation is trainable. If so, its backward must return the gradient of its
// input; otherwise it may return nil.
func (b *builder) inner() bool { return b.chain.learnsBefore(len(b.chain.plans)) }

// push appends an operation. It fails if samples become too large.
func (b *builder) push(o operation) error {
	in := b.width
	if !o.packed {
		b.readsAll(b.mask)
	}
	if o.shape != nil {
		if err := b.setShape(o.shape, o.keepsTime); err != nil {
			return err
		}
	}
	b.flops += o.flops
	if b.reused != nil {
		o.plan = b.reused.wrap(o.plan)
	}
	gradients := 0
	if o.ownGradient && b.inner() {
		gradients = in + b.width
	}
	b.chain.plans, b.chain.gradients = append(b.chain.plans, o.plan), append(b.chain.gradients, gradients)
	b.end, b.reusable = o.name, o.reusable
	return nil
}

// last is the last operation, nil if the chain has none.
func (b *builder) last() plan {
	if n := len(b.chain.plans); n > 0 {
		return b.chain.plans[n-1]
	}
	return nil
}

// replace replaces the last operation by one into which it is fused.
func (b *builder) replace(o operation) error {
	before, last := b.width, len(b.chain.plans)-1
	if o.shape != nil {
		if err := b.setShape(o.shape, o.keepsTime); err != nil {
			return err
		}
	}
	b.flops += o.flops
	if b.chain.gradients[last] > 0 {
		b.chain.gradients[last] += b.width - before
	}
	b.chain.plans[last] = o.plan
	b.end, b.reusable = o.name, o.reusable
	return nil
}

// reshape changes the shape of the sample, whose values stay as they are.
func (b *builder) reshape(shape ...int) error {
	b.readsAll(b.mask)
	return b.setShape(shape, false)
}

func (b *builder) setShape(shape []int, keepsTime bool) error {
	limit := maxInput
	if len(shape) == 2 {
		limit = maxSequence
	}
	width, err := volumeUpTo(limit, shape)
	if err != nil {
		return fmt.Errorf("its output is too large: %w", err)
	}
	b.shape, b.width = shape, width
	if !keepsTime {
		b.mask = -1
	}
	return nil
}

// draw returns the coordinate of one operation's random numbers. For a layer's first
// operation that is the layer's index.
func (b *builder) draw() uint64 {
	b.draws++
	return uint64(b.index) | (b.draws-1)<<32
}

// finish adds the outputs. It fails if the model has no trainable parameters.
func (b *builder) finish(spec Spec, target Target) error {
	if b.m.params == 0 && !spec.Frozen {
		return errors.New("this is the last layer, and the model has no parameters: add a layer with weights, such as dense")
	}
	if !slices.ContainsFunc(b.m.stages, (*stage).learns) && !spec.Frozen {
		return errors.New("this is the last layer, and the model has no trainable parameters: at least one layer must have trainable: true")
	}
	return b.addHeads(spec, target)
}

// reached returns an error if no output depends on some trainable layer, which would have no gradient.
func (b *builder) reached() error {
	used := make([]bool, len(b.m.stages))
	for _, h := range b.m.heads {
		used[h.stage] = true
	}
	for i := len(used) - 1; i >= 0; i-- {
		s := b.m.stages[i]
		if !used[i] && s.learner != "" {
			return fmt.Errorf("no output of the model depends on layer %s (add its name to the inputs of another layer, or remove it)", s.learner)
		}
		for _, from := range s.from {
			used[from] = used[from] || used[i]
		}
	}
	return nil
}
