package nn

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Input is a named part of a sample, which layers can list in their inputs.
type Input struct {
	Name  string
	Shape []int
}

// wholeSample is the name by which layers refer to the data if a sample has only one part.
const wholeSample = "input"

// start appends a stage for each input of the data, and begins the first stage of layers. Without parts, the sample is
// one input of a shape.
func (b *builder) start(shape []int, parts []Input) (err error) {
	if b.m.input, err = volume(shape); err != nil {
		return err
	}
	if len(parts) == 0 {
		parts = []Input{{wholeSample, shape}}
	}
	lo := 0
	for i, p := range parts {
		width, err := volume(p.Shape)
		if err != nil {
			return fmt.Errorf("input %s: %w", p.Name, err)
		}
		b.m.stages = append(b.m.stages, &stage{chain: newChain(false), lo: lo, part: len(parts) > 1, shape: p.Shape, width: width, mask: -1, node: i})
		b.nodes = append(b.nodes, Node{Name: p.Name, Shape: p.Shape})
		b.stageOf[p.Name] = i
		lo += width
	}
	if lo != b.m.input {
		return fmt.Errorf("the inputs have %d values in total, but a sample has %d", lo, b.m.input)
	}
	b.several = len(parts) > 1
	if !b.several {
		b.stageOf[wholeSample] = 0
	}
	b.begin(nil, 0)
	return nil
}

// takeInputs makes a layer's inputs the current sample.
func (b *builder) takeInputs(l LayerSpec) error {
	names := placeOf(l).Inputs.List()
	if len(names) == 0 {
		if b.several && len(b.m.rows) == 0 && b.depth == 1 {
			return fmt.Errorf("the data has several inputs (set inputs to %s)", field.Either(b.known()))
		}
		if b.closed {
			b.begin(nil, len(b.m.stages)-1)
		}
		return nil
	}
	if len(names) == 1 && b.isOnlyReader(names[0]) && b.sharesPass(l) {
		delete(b.stageOf, names[0])
		b.closed = false
		return nil
	}
	b.seal()
	for _, name := range names {
		i, ok := b.stageOf[name]
		if !ok {
			return field.OneOf("inputs", name, b.known()...)
		}
		b.sources = append(b.sources, i)
	}
	if joinsInputs(l) {
		return nil
	}
	if len(names) > 1 {
		return field.Check(false, "inputs", strings.Join(names, ", "), "one name; use a layer such as add or concat to merge several")
	}
	b.begin(nil, b.sources[0])
	return nil
}

// isOnlyReader reports whether a name stands for the current sample, and no other layer or output takes that.
func (b *builder) isOnlyReader(name string) bool {
	last := len(b.m.stages) - 1
	for other, stage := range b.stageOf {
		if stage == last && other != name {
			return false
		}
	}
	return b.closed && b.depth == 1 && b.wanted[name] == 1 && b.stageOf[name] == last
}

// sharesPass reports whether a layer should extend the stage of its input, although it names that input. Within a
// stage, a batch normalization is fused with its neighbors, a ReLU overwrites a merge, and gradients are not copied.
// That saves passes over memory, which bound a microbatch on several threads.
//
// Other layers begin a stage, since some of their fusions would change the bits of stored runs.
func (b *builder) sharesPass(l LayerSpec) bool {
	norm, followsNorm := b.last().(batchNorm)
	switch l := l.(type) {
	case *BatchNormalization, *DepthwiseConv2D, *SeparableConv2D:
		return b.mask < 0
	case *Conv2D, *ZeroPadding2D:
		return followsNorm
	case *Activation:
		if followsNorm {
			return norm.endWith(l.Function, activations[l.Function])
		}
		return l.Function == "relu" && b.followsReusableMerge()
	}
	return false
}

// followsReusableMerge reports whether the sample is the result of a merge, which the next operation may overwrite.
func (b *builder) followsReusableMerge() bool { return b.last() == nil && b.reusable }

// known lists the names that inputs may have: those of the data and of the layers so far.
func (b *builder) known() []string {
	names := maps.Clone(b.stageOf)
	for name := range b.layerOf {
		names[name] = 0
	}
	return slices.Sorted(maps.Keys(names))
}

// joinsInputs reports whether a layer takes several outputs.
func joinsInputs(l LayerSpec) bool {
	switch l := l.(type) {
	case *Add, *Subtract, *Multiply, *Average, *Maximum:
		return true
	case *Concat:
		return len(l.Branches) == 0
	case *DotProductAttention, *GatedDeltaRule:
		return true
	case *MultiHeadAttention, *TransformerDecoder, *Block:
		return len(placeOf(l).Inputs.List()) > 1
	}
	return false
}

// seal keeps the sample's shape as that of the last stage's output. It returns the stage's index.
func (b *builder) seal() int {
	i := len(b.m.stages) - 1
	s := b.m.stages[i]
	s.shape, s.width, s.mask, s.end, s.node = b.shape, b.width, b.mask, b.end, b.node
	return i
}

// begin starts a stage that takes the outputs of others. Without a merger there is one source, and the sample has its shape.
func (b *builder) begin(j merger, from ...int) {
	inside := false
	for _, i := range from {
		s := b.m.stages[i]
		inside = inside || s.learns()
		s.taken = true
	}
	b.chain = newChain(inside)
	b.m.stages = append(b.m.stages, &stage{from: from, merger: j, chain: b.chain})
	b.reusable, b.closed, b.end = false, false, "no operation"
	if j == nil {
		s := b.m.stages[from[0]]
		b.shape, b.width, b.mask, b.node = s.shape, s.width, s.mask, s.node
	}
}

// ofData reports whether the current sample is still the raw input, and its offset in the data.
func (b *builder) ofData() (lo int, ok bool) {
	s := b.m.stages[len(b.m.stages)-1]
	for len(s.from) == 1 && s.merger == nil && len(s.chain.plans) == 0 {
		s = b.m.stages[s.from[0]]
	}
	return s.lo, len(s.from) == 0
}

// add applies an earlier layer again, with the same tensors.
func (s *Shared) add(b *builder) error {
	l, ok := b.layerOf[s.Layer]
	if !ok {
		return field.OneOf("layer", s.Layer, slices.Sorted(maps.Keys(b.layerOf))...)
	}
	if s.Reverse {
		return b.reverse(l)
	}
	if _, ok := l.spec.(composite); ok && joinsInputs(l.spec) {
		return fmt.Errorf("%s cannot be shared, because it has several inputs", s.Layer)
	}
	if joinsInputs(l.spec) {
		return fmt.Errorf("%s has no weights to share", s.Layer)
	}
	if hasInputs(l.parts) {
		return fmt.Errorf("%s cannot be shared, because layers nested in it have explicit inputs", s.Layer)
	}
	if b.reused == nil {
		b.reused = &reusedTensors{}
	}
	b.name, b.kind, b.frozen, b.parts = l.name, l.spec.Kind(), l.frozen, l.parts
	return b.add(l.spec)
}

// hasInputs reports whether a layer inside others names its inputs.
func hasInputs(parts [][]namedLayer) bool {
	return slices.ContainsFunc(parts, func(layers []namedLayer) bool {
		return slices.ContainsFunc(layers, func(l namedLayer) bool { return placeOf(l.spec).Inputs != "" || hasInputs(l.parts) })
	})
}

// sameTensor returns the tensor from the first application of a shared layer.
func (b *builder) sameTensor(name string, shape []int) (Tensor, error) {
	t := b.madeTensor(name)
	if t.Sparse {
		return t, errSharedSparse
	}
	if !slices.Equal(t.Shape, shape) {
		return t, fmt.Errorf("input shape %s is incompatible with the shared layer's weights: %s would be %s, not %s",
			shapeString(b.shape), name, shapeString(shape), shapeString(t.Shape))
	}
	if t.Use != Frozen {
		b.chain.learn()
		b.reused.tensors = append(b.reused.tensors, b.share(t))
	}
	return t, nil
}

// madeTensor returns a tensor of a layer before this one.
func (b *builder) madeTensor(name string) Tensor {
	all := slices.Concat(b.m.tensors, b.m.held)
	i := slices.IndexFunc(all, func(t Tensor) bool { return t.Name == name })
	if i < 0 {
		panic("nn: no layer has the tensor " + name)
	}
	return all[i]
}

// share reserves space for the gradient contributions of the other operations that use a tensor.
func (b *builder) share(t Tensor) sharedTensor {
	at := 0
	for _, s := range b.m.shared {
		if s.Off == t.Off {
			return s
		}
		at = s.at + s.Len
	}
	s := sharedTensor{t, at, slices.Index(b.m.tables, t.Name)}
	b.m.shared = append(b.m.shared, s)
	return s
}

// sharedTensor is a tensor that several operations use. The first writes its gradient in the usual place; the gradients from the
// others are accumulated in Workspace.others, from element at on.
type sharedTensor struct {
	Tensor
	at    int
	table int // place in Workspace.written; -1 if it is not that of an embedding
}

func (s sharedTensor) others(w *Workspace) []float32 { return w.others[s.at : s.at+s.Len] }

// reusedTensors collects the tensors that an operation shares with other operations.
type reusedTensors struct{ tensors []sharedTensor }

// wrap returns the plan of an operation that adds to the gradients of its tensors.
func (a *reusedTensors) wrap(p plan) plan {
	if len(a.tensors) == 0 {
		return p
	}
	p, a.tensors = sharing{p, a.tensors}, nil
	return p
}

// sharing is an operation whose tensors belong to an earlier operation. Backward reaches this one first. It writes its gradient
// where the earlier one will, and the result is then moved aside.
type sharing struct {
	plan
	tensors []sharedTensor
}

type sharingOp struct {
	op
	tensors []sharedTensor
}

func (s sharing) bind(mem *arena, maxBatch int) op {
	return &sharingOp{s.plan.bind(mem, maxBatch), s.tensors}
}

func (s *sharingOp) backward(w *Workspace, dy []float32) []float32 {
	w.reusing = true
	dx := s.op.backward(w, dy)
	w.reusing = false
	for _, t := range s.tensors {
		if t.table < 0 || !w.written[t.table] { // otherwise a tied projection has written there, and this operation has added to it
			w.addTo(t.others(w), t.of(w.grads))
		}
	}
	return dx
}
