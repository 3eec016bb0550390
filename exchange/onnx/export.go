package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// The versions of ONNX' operators that Export can use.
const (
	OldestOpset  = 13
	DefaultOpset = 17
	NewestOpset  = 23
)

// fileVersion is the version of the file format, that of operator set 17. Newer runtimes read it, too.
const fileVersion = 8

// Options say how a model is exported.
type Options struct {
	Opset   int    // version of the operators; 0 is DefaultOpset
	Input   []int  // the shape of a sample, for a checkpoint that does not hold it; else nil
	Version string // of the program, for the file
}

// ErrShape is the error of a checkpoint that does not hold the shape of a sample, if the first layer doesn't say it, either.
var ErrShape = errors.New("the checkpoint does not hold the shape of a sample")

// Export makes an ONNX model of a checkpoint. It returns an error if the checkpoint can't be read, or if ONNX has no operators for
// the model.
func Export(snap *checkpoint.Snapshot, o Options) (*Model, error) {
	opset := cmp.Or(o.Opset, DefaultOpset)
	if err := field.Between("opset", opset, OldestOpset, NewestOpset); err != nil {
		return nil, err
	}
	spec, meaning, err := network(snap, o.Input)
	if err != nil {
		return nil, err
	}
	e, err := newExporter(spec, meaning, snap.Model, opset)
	if err != nil {
		return nil, fmt.Errorf("samples of shape %v: %w", meaning.Input, err)
	}
	m := &Model{file: &onnxpb.ModelProto{
		IrVersion: fileVersion, ProducerName: "dlnode", ProducerVersion: o.Version, Graph: e.GraphProto,
		OpsetImport: []*onnxpb.OperatorSetIdProto{{Version: int64(opset)}},
	}}
	v := e.inputs(m, spec.Inputs, meaning)
	if v, err = e.layers(spec.Layers, v); err != nil {
		return nil, err
	}
	if len(spec.Outputs) == 0 {
		e.output(m, "output", v, spec.Loss, targetsOf(meaning), meaning.ClassNames)
	}
	for i, o := range spec.Outputs {
		label := meaning.Labels[i]
		others := func(c dataset.Column) bool { return c.Name != label.Name }
		e.output(m, o.Layer, e.outputs[o.Layer], o.Loss, slices.DeleteFunc(slices.Clone(targetsOf(meaning)), others), label.ClassNames)
	}
	m.describe(snap, meaning)
	return m, nil
}

// network returns the model of a checkpoint and what its samples are. input is the shape of a sample, if the user has given it.
func network(snap *checkpoint.Snapshot, input []int) (spec nn.Spec, meaning *dataset.Preprocessing, err error) {
	maths, err := job.Restore(snap.Job)
	if err != nil {
		return spec, nil, fmt.Errorf("the job in the checkpoint: %w", err)
	}
	if meaning, err = dataset.DecodePreprocessing(snap.Data); err != nil {
		return spec, nil, fmt.Errorf("the preprocessing in the checkpoint: %w", err)
	}
	if meaning == nil { // the data are numbers, and their classes have no names
		meaning = &dataset.Preprocessing{Input: input}
	}
	if spec, err = maths.NetworkFor(dataset.Info{Inputs: meaning.Inputs, Labels: meaning.Labels}); err != nil {
		return spec, nil, err
	}
	if meaning.Input == nil {
		meaning.Input, err = inputShape(spec.Layers, snap.Model)
	}
	return spec, meaning, err
}

// build returns the layers for samples of a shape. With one output, the loss has no influence on what they compute.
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
	alone, last := nn.Spec{Layers: spec.Layers, Inputs: spec.Inputs, Lora: spec.Lora, Loss: "mean_squared_error"}, len(shape)-1
	if last > 0 { // a class for each step
		alone.Loss = spec.Loss
		return nn.Build(alone, input, nn.Target{Len: volume(shape[:last]), Classes: shape[last], Sequence: true})
	}
	return nn.Build(alone, input, nn.Target{Len: shape[0]})
}

// inputShape returns the shape of a sample if the first layer says it.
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
			width := 1
			for _, d := range l.TargetShape {
				width *= d
			}
			if width > 0 {
				return []int{width}, nil
			}
		}
		break
	}
	return nil, ErrShape
}

// exporter converts the layers of a model one by one.
type exporter struct {
	*graph
	network *nn.Model
	silent  bool     // padding has the output 0 after layers that read both ways
	rows    []nn.Row // of the layers that are not converted yet
	depth   int      // of the layer at hand, as in its row
	weights []checkpoint.Tensor
	specs   map[string]nn.LayerSpec // of the layers so far, by name
	outputs map[string]*value       // of the layers so far and of the inputs, by name
}

// newExporter returns an exporter for a network whose weights fit.
func newExporter(spec nn.Spec, meaning *dataset.Preprocessing, weights []checkpoint.Tensor, opset int) (*exporter, error) {
	network, err := build(spec, meaning.Input)
	if err != nil {
		return nil, err
	}
	e := &exporter{graph: newGraph(opset), network: network, silent: numerics.Of(spec.Numerics) > numerics.Released, rows: network.Summary(), depth: 1, weights: weights,
		specs: map[string]nn.LayerSpec{}, outputs: map[string]*value{}}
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
			return fmt.Errorf("they do not fit the model in the checkpoint: tensor %s should have the shape %v, and has %v", t.Name, t.Shape, w.Shape)
		}
	}
	return nil
}

// place is a layer and what it takes.
type place struct {
	tensors string   // the first part of the names of its tensors
	in      []*value // one, or several for a layer that joins them
	output  []int    // the shape of a sample after it
}

func (e *exporter) layers(all []nn.LayerSpec, in *value) (*value, error) {
	for _, l := range all {
		var err error
		if in, err = e.layer(l, in); err != nil {
			return nil, err
		}
	}
	return in, nil
}

// layer converts one layer. in is the output of the one before it.
func (e *exporter) layer(l nn.LayerSpec, in *value) (*value, error) {
	rows := e.rows
	own := slices.IndexFunc(rows, func(r nn.Row) bool { return r.Depth == e.depth }) // those of layers inside come first
	row := rows[own]
	at := place{tensors: row.Name, in: []*value{in}, output: row.Output}
	if len(row.Inputs) > 0 {
		at.in = nil
		for _, name := range row.Inputs {
			at.in = append(at.in, e.outputs[name])
		}
	}
	outer := e.scope
	e.scope = row.Name
	e.depth++
	out, err := e.convert(l, at)
	e.depth--
	e.scope = outer
	if err != nil {
		return nil, fmt.Errorf("layer %s: %w", row.Name, err)
	}
	e.rows = rows[own+1:]
	if _, again := e.outputs[row.Name]; !again {
		e.specs[row.Name], e.outputs[row.Name] = l, out
	}
	return out, nil
}

func (e *exporter) convert(l nn.LayerSpec, at place) (*value, error) {
	convert, ok := conversions[l.Kind()]
	if !ok {
		return nil, fmt.Errorf("%s can't be exported", l.Kind())
	}
	return convert(e, l, at)
}

// tensor returns a tensor of the layer at a place, and whether it has it.
func (e *exporter) tensor(at place, what string) (checkpoint.Tensor, bool) {
	return checkpoint.Find(e.weights, at.tensors+"/"+what)
}

// constantOf returns the name of a tensor of the layer in the graph, "" if it has none.
func (e *exporter) constantOf(at place, what string) string {
	t, ok := e.tensor(at, what)
	if !ok {
		return ""
	}
	return e.floats(t.Name, t.Shape, t.Data)
}

// vectorOf is constantOf for a tensor whose elements are all v if the layer has none.
func (e *exporter) vectorOf(at place, what string, n int, v float32) string {
	if name := e.constantOf(at, what); name != "" {
		return name
	}
	return e.floats(at.tensors+"/"+what, []int{n}, slices.Repeat([]float32{v}, n))
}

// present drops absent inputs at the end.
func present(inputs ...string) []string {
	for len(inputs) > 0 && inputs[len(inputs)-1] == "" {
		inputs = inputs[:len(inputs)-1]
	}
	return inputs
}
