package nn

import "github.com/dlnode/dlnode/internal/format/field"

// Node is one application of a primitive layer: see [Spec.Graph].
type Node struct {
	Layer  LayerSpec // nil for an input of the data; ignore its name and its inputs
	Name   string    // the prefix of its tensor names; for a layer that is applied again, that of its first application
	Inputs []int     // the earlier nodes whose outputs it takes
	Shape  []int     // of its output for one sample
}

// Graph returns the model for samples of the given shape as a list of nodes in topological order, which starts with the inputs of the
// data. outputs has the node of each of [Spec.Outputs], or that of the last layer.
//
// The nodes are what a program must know to compute the model. [Block], [MultiHeadAttention], [TransformerEncoder], [TransformerDecoder],
// [Residual] and the branches of [Concat] are replaced by the layers that they stand for. [Shared] is replaced by the layer that it names,
// unless it sets Reverse; the layer that it names is then in the same block.
func (s *Spec) Graph(input []int) (nodes []Node, outputs []int, err error) {
	b := newBuilder(*s)
	b.unfused, b.holds = true, false
	if _, err := b.build(*s, input); err != nil {
		return nil, nil, err
	}
	if len(s.Outputs) == 0 {
		return b.nodes, []int{b.node}, nil
	}
	for _, o := range s.Outputs {
		stage, ok := b.stageOf[o.Layer]
		if !ok {
			return nil, nil, field.OneOf("outputs", o.Layer, b.known()...)
		}
		outputs = append(outputs, b.m.stages[stage].node)
	}
	return b.nodes, outputs, nil
}

// isPrimitive reports whether a layer is a node of the graph.
func isPrimitive(l LayerSpec) bool {
	switch l := l.(type) {
	case composite, *Residual:
		return false
	case *Concat:
		return len(l.Branches) == 0
	case *Shared:
		return l.Reverse
	}
	return true
}

// record appends the node of the current sample.
func (b *builder) record(l LayerSpec, inputs []int) {
	b.node = len(b.nodes)
	b.nodeMasks[b.node] = b.mask
	b.nodes = append(b.nodes, Node{Layer: l, Name: b.name, Inputs: inputs, Shape: b.shape})
}

// nodesOf returns the nodes with which stages end.
func (b *builder) nodesOf(stages []int) (nodes []int) {
	for _, i := range stages {
		nodes = append(nodes, b.m.stages[i].node)
	}
	return nodes
}
