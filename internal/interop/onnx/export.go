package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The ONNX opset versions that Export supports.
const (
	OldestOpset  = 13
	DefaultOpset = 17
	NewestOpset  = 23
)

// irVersions maps an opset version to the oldest ONNX IR version that has it. Older opsets use version 8.
var irVersions = map[int]int64{19: 9, 20: 9, 21: 10, 22: 10, 23: 11}

// Options configure an export.
type Options struct {
	Opset   int    // opset version; 0 means DefaultOpset
	Input   []int  // shape of a sample, if the checkpoint does not record it; otherwise nil
	Version string // producer version to record in the file
}

// ErrShape is returned if the checkpoint does not record the input shape and it can't be inferred from the first layer.
var ErrShape = errors.New("the checkpoint does not record the input shape")

// Export converts a checkpoint to an ONNX model. It fails if the checkpoint can't be decoded or a layer has no ONNX equivalent.
func Export(snap *checkpoint.Snapshot, o Options) (*Model, error) {
	opset := cmp.Or(o.Opset, DefaultOpset)
	if err := field.Between("opset", opset, OldestOpset, NewestOpset); err != nil {
		return nil, err
	}
	spec, prep, err := network(snap, o.Input)
	if err != nil {
		return nil, err
	}
	e, err := newExporter(spec, prep, snap.Widened().Model, opset)
	if err != nil {
		return nil, fmt.Errorf("input shape %v: %w", prep.Input, err)
	}
	m := &Model{file: &onnxpb.ModelProto{
		IrVersion: cmp.Or(irVersions[opset], 8), ProducerName: "dlnode", ProducerVersion: o.Version, Graph: e.GraphProto,
		OpsetImport: []*onnxpb.OperatorSetIdProto{{Version: int64(opset)}},
	}}
	nodes, outputs, err := spec.Graph(prep.Input)
	if err != nil {
		return nil, err
	}
	values, err := e.nodes(nodes, e.inputs(m, spec.Inputs, prep))
	if err != nil {
		return nil, err
	}
	trained, err := job.Restore(snap.Job)
	if err != nil {
		return nil, err
	}
	for i, o := range recipe.Outputs(trained, recipe.Samples(trained, prep), e.network) {
		e.output(m, o, values[outputs[i]], trained.Numerics)
	}
	m.describe(snap, prep)
	return m, nil
}

// network returns the model and the preprocessing of a checkpoint. input is the shape of a sample, if the user specified it.
func network(snap *checkpoint.Snapshot, input []int) (spec nn.Spec, prep *dataset.Preprocessing, err error) {
	trained, err := job.Restore(snap.Job)
	if err != nil {
		return spec, nil, fmt.Errorf("the job in the checkpoint: %w", err)
	}
	if prep, err = dataset.DecodePreprocessing(snap.Data); err != nil {
		return spec, nil, fmt.Errorf("the preprocessing in the checkpoint: %w", err)
	}
	if prep == nil { // raw numeric input, without class names
		prep = &dataset.Preprocessing{Input: input}
	}
	if steps := prep.Preprocess; input != nil && steps != nil && steps.TakesNumbers() && !steps.Array.Normalizes() {
		prep.Input = input // the layers may accept other shapes than that of the training samples
	}
	info := dataset.Info{Inputs: prep.Inputs, Labels: prep.Labels, Preprocess: prep.Preprocess}
	if spec, err = trained.NetworkFor(info); err != nil {
		return spec, nil, err
	}
	if prep.Input == nil {
		prep.Input, err = inputShape(spec.Layers, snap.Model)
	}
	return spec, prep, err
}

// build builds the network for an input shape. With a single output, the loss does not affect the forward pass.
func build(spec nn.Spec, input []int) (*nn.Model, error) {
	if len(spec.Outputs) > 0 {
		labels := 0
		for _, o := range spec.Outputs {
			labels += o.Target.Len
		}
		return nn.Build(spec, input, nn.Target{Len: labels})
	}
	shape, err := spec.OutputShape(input)
	if err != nil {
		return nil, err
	}
	alone := nn.Spec{Layers: spec.Layers, Inputs: spec.Inputs, Lora: spec.Lora, Loss: recipe.Loss(recipe.Regression)}
	return nn.Build(alone, input, nn.Target{Len: volume(shape)})
}

// inputShape infers the shape of a sample from the first layer.
func inputShape(layers []nn.LayerSpec, weights []checkpoint.Tensor) ([]int, error) {
	for _, l := range layers {
		switch l := l.(type) {
		case *nn.Dropout, *nn.Activation, *nn.Flatten:
			continue
		case *nn.Dense:
			if w, ok := checkpoint.Find(weights, cmp.Or(l.Name, "dense")+"/kernel"); ok {
				return w.Shape[:1], nil
			}
		case *nn.Reshape:
			if width := volume(l.TargetShape); width > 0 {
				return []int{width}, nil
			}
		}
		break
	}
	return nil, ErrShape
}

// exporter converts the primitive layers of a model one by one.
type exporter struct {
	*graph
	network       *nn.Model
	zeroAtPadding bool // bidirectional layers output 0 at padded steps
	weights       []checkpoint.Tensor
}

// newExporter returns an exporter for a network, after checking that the weights match it.
func newExporter(spec nn.Spec, prep *dataset.Preprocessing, weights []checkpoint.Tensor, opset int) (*exporter, error) {
	network, err := build(spec, prep.Input)
	if err != nil {
		return nil, err
	}
	e := &exporter{graph: newGraph(opset), network: network, zeroAtPadding: !repeatsAtPadding(spec), weights: weights}
	if err := e.checkWeights(); err != nil {
		return nil, err
	}
	e.weights = merged(network, weights)
	return e, nil
}

// checkWeights checks that the checkpoint has the tensors of the network.
func (e *exporter) checkWeights() error {
	for _, t := range e.network.Tensors() {
		w, ok := checkpoint.Find(e.weights, t.Name)
		if !ok || !slices.Equal(w.Shape, t.Shape) {
			return fmt.Errorf("does not match the model in the checkpoint: tensor %s would need shape %v, but has shape %v", t.Name, t.Shape, w.Shape)
		}
	}
	return nil
}

// site is the position of a layer in the network.
type site struct {
	tensors string   // prefix of its tensor names
	in      []*value // its inputs; several for a merge layer
	output  []int    // output shape of a sample
}

// nodes converts the graph of a model, given the values of its inputs. It returns the value of each node.
func (e *exporter) nodes(nodes []nn.Node, values []*value) ([]*value, error) {
	for _, n := range nodes[len(values):] {
		at := site{tensors: n.Name, output: n.Shape}
		for _, i := range n.Inputs {
			at.in = append(at.in, values[i])
		}
		e.scope = n.Name
		v, err := e.convert(n.Layer, at)
		if err != nil {
			return nil, fmt.Errorf("layer %s: %w", n.Name, err)
		}
		values = append(values, v)
	}
	return values, nil
}

// tensor returns a tensor of the layer, and whether it exists.
func (e *exporter) tensor(at site, what string) (checkpoint.Tensor, bool) {
	return checkpoint.Find(e.weights, at.tensors+"/"+what)
}

// constantOf adds a tensor of the layer to the graph and returns its name, or "" if the layer has no such tensor.
func (e *exporter) constantOf(at site, what string) string {
	t, ok := e.tensor(at, what)
	if !ok {
		return ""
	}
	return e.floats(t.Name, t.Shape, t.Data)
}

// vectorOf is like constantOf, but adds n elements of value v if the layer has no such tensor.
func (e *exporter) vectorOf(at site, what string, n int, v float32) string {
	if name := e.constantOf(at, what); name != "" {
		return name
	}
	return e.floats(at.tensors+"/"+what, []int{n}, slices.Repeat([]float32{v}, n))
}

// present drops trailing absent inputs.
func present(inputs ...string) []string {
	for len(inputs) > 0 && inputs[len(inputs)-1] == "" {
		inputs = inputs[:len(inputs)-1]
	}
	return inputs
}
