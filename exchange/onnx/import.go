package onnx

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// Imported is an imported ONNX model: trainable layers and their weights.
type Imported struct {
	Layers  []nn.LayerSpec
	Loss    string              // a loss that suits the final activation; "" if there are several outputs
	Input   []int               // shape of a sample, channels last; with several inputs, their total flattened length
	Inputs  []nn.Input          // set if there are several, with the names that layers refer to
	Outputs []ImportedOutput    // set if there are several
	Weights []checkpoint.Tensor // with the names and shapes of [nn.Model.Tensors]
	Notes   []string            // remarks for the user, such as changes to the model
}

// ImportedOutput is one of several outputs.
type ImportedOutput struct {
	Name  string // its name in the file
	Layer string // the layer that produces it
	Loss  string // a loss that suits its final activation
	Len   int    // number of elements per sample
}

// ImportOptions supply what the file does not specify.
type ImportOptions struct {
	Input []int  // shape of a sample, channels last, if the file has a single input with dynamic dimensions; otherwise nil
	Loss  string // one of [nn.Losses]; "" selects one by the final activation
}

// maxNodes is the maximum number of nodes. The largest vision models have about 2000.
const maxNodes = 1 << 12

// Import converts the graph in an ONNX file to layers. files is the file's directory, from which external tensor data is read. If the
// graph has unsupported operators, the error lists all of them.
func Import(file []byte, files fs.FS, o ImportOptions) (*Imported, error) {
	m, err := onnxpb.Decode(file)
	if err != nil {
		return nil, err
	}
	r := &importer{graph: m.Graph, files: files, terms: map[string]*term{}, uses: map[string]int{}, names: names{},
		counted: map[*onnxpb.TensorProto]bool{}}
	r.findGelus()
	r.live()
	if len(r.nodes) > maxNodes {
		return nil, fmt.Errorf("the model has %d nodes, at most %d are supported", len(r.nodes), maxNodes)
	}
	if err := checkOperators(r.nodes); err != nil {
		return nil, err
	}
	if err := r.begin(o.Input); err != nil {
		return nil, err
	}
	for _, n := range r.nodes {
		if err := r.node(n); err != nil {
			return nil, fmt.Errorf("node %q, %s: %w", n.Name, n.OpType, err)
		}
	}
	return r.finish(o.Loss)
}

// checkOperators returns an error that lists all unsupported operators.
func checkOperators(nodes []*onnxpb.NodeProto) error {
	unknown := map[string]int{}
	for _, n := range nodes {
		switch {
		case n.Domain != "" && n.Domain != "ai.onnx":
			unknown[n.Domain+"."+n.OpType]++
		case operators[n.OpType] == nil:
			unknown[n.OpType]++
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	var list []string
	for _, op := range slices.Sorted(maps.Keys(unknown)) {
		list = append(list, fmt.Sprintf("%s (%d)", op, unknown[op]))
	}
	const limit = 20
	if len(list) > limit {
		list = append(list[:limit], fmt.Sprintf("and %d more", len(list)-limit))
	}
	return fmt.Errorf("unsupported ONNX operators: %s", strings.Join(list, ", "))
}

// importer converts nodes to layers, in graph order.
type importer struct {
	graph *onnxpb.GraphProto
	files fs.FS
	nodes []*onnxpb.NodeProto // those that the output depends on

	terms   map[string]*term // the values converted so far, by name
	uses    map[string]int   // number of node inputs and graph outputs that refer to each value
	layers  []importedLayer
	names   names // of layers
	weights []checkpoint.Tensor
	notes   []string
	inputs  []nn.Input

	counted          map[*onnxpb.TensorProto]bool
	distinct, copied int // elements of constants: counted once per constant, and once per use
}

// importedLayer is a layer of the new model.
type importedLayer struct {
	spec nn.LayerSpec
	name string
	from []string // its input layers
}

// dataName is the name by which layers refer to the model's input.
const dataName = "input"

// live finds the nodes that the output depends on, and counts how often each value is used.
func (r *importer) live() {
	for _, out := range r.graph.Output {
		r.uses[out.Name]++
	}
	for _, n := range slices.Backward(r.graph.Node) {
		if !slices.ContainsFunc(n.Output, func(out string) bool { return r.uses[out] > 0 }) {
			continue
		}
		r.nodes = append(r.nodes, n)
		for _, in := range n.Input {
			r.uses[in]++
		}
	}
	slices.Reverse(r.nodes)
}

// begin registers the constants and the inputs.
func (r *importer) begin(shape []int) error {
	for _, t := range r.graph.Initializer {
		r.terms[t.Name] = &term{constant: t}
	}
	var inputs []*onnxpb.ValueInfoProto
	for _, in := range r.graph.Input {
		if r.terms[in.Name] == nil { // older files also list constants as inputs
			inputs = append(inputs, in)
		}
	}
	if len(inputs) == 0 || len(r.graph.Output) == 0 {
		return fmt.Errorf("the model has %d inputs and %d outputs, expected at least one of each", len(inputs), len(r.graph.Output))
	}
	if len(inputs) > 1 && shape != nil {
		return fmt.Errorf("the model has %d inputs; a shape can be given only for a single input, so the file must specify all shapes", len(inputs))
	}
	for _, in := range inputs {
		data, err := r.data(in, shape)
		if err != nil {
			return err
		}
		data.layer = r.names.unique(inputName(in.Name, len(inputs), data.shape))
		r.terms[in.Name] = data
		r.inputs = append(r.inputs, nn.Input{Name: data.layer, Shape: data.shape})
	}
	return nil
}

// inputName returns the name by which layers refer to an input. With several inputs, the data is a table: its numeric and categorical
// columns form the input "table", and each image column is another input.
func inputName(name string, inputs int, shape []int) string {
	switch {
	case inputs == 1:
		return dataName
	case len(shape) == 1:
		return "table"
	}
	return cmp.Or(layerName(name), dataName)
}

// data returns the term of an input. shape is that of a sample, if the user specified it.
func (r *importer) data(in *onnxpb.ValueInfoProto, shape []int) (*term, error) {
	t := &term{data: true}
	dims := in.GetType().GetTensorType().GetShape().GetDim()
	if len(dims) < 2 {
		return nil, fmt.Errorf("input %q has %d dimensions, expected a batch dimension and at least one more", in.Name, len(dims))
	}
	for _, d := range dims[1:] {
		t.shape = append(t.shape, int(d.GetDimValue()))
	}
	if n := len(t.shape); (n == 2 || n == 3) && r.channelsFirst(in.Name, t.shape) {
		t.order = first
		t.shape = append(t.shape[1:], t.shape[0])
	}
	if shape != nil {
		for i, d := range t.shape {
			if len(shape) != len(t.shape) || d > 0 && d != shape[i] {
				return nil, fmt.Errorf("shape %v does not match input %q, which has shape %v (0 means any size)", shape, in.Name, t.shape)
			}
		}
		t.shape = shape
	}
	if slices.Min(t.shape) <= 0 {
		return nil, &OpenShape{t.shape}
	}
	return t, checkShape(t.shape)
}

// OpenShape is the error for a file whose input has dynamic dimensions other than the batch.
type OpenShape struct {
	Shape []int // channels last, with 0 for dynamic dimensions
}

// Error implements error.
func (e *OpenShape) Error() string {
	return fmt.Sprintf("the model's input has dynamic dimensions: its shape is %v (0 means any size)", e.Shape)
}

// node converts one node.
func (r *importer) node(p *onnxpb.NodeProto) error {
	n := &node{NodeProto: p, r: r, read: map[string]bool{}}
	for i, in := range p.Input {
		if in != "" && r.terms[in] == nil {
			return fmt.Errorf("input %d, %q, is undefined: it is missing, or the graph has a cycle", i, in)
		}
	}
	for _, out := range p.Output {
		if r.terms[out] != nil {
			return fmt.Errorf("value %q is defined twice", out)
		}
	}
	for _, out := range p.Output[1:] { // such as the mask of Dropout
		if r.uses[out] > 0 {
			return fmt.Errorf("its additional output %q is used, but only the first output is supported", out)
		}
	}
	out, err := n.fold()
	if out == nil && err == nil {
		out, err = operators[p.OpType](r, n)
	}
	if err != nil {
		return err
	}
	for _, a := range p.Attribute {
		if !n.read[a.Name] {
			return fmt.Errorf("the attribute %s is not supported", a.Name)
		}
	}
	if out.name == "" {
		out.name = p.Output[0]
	}
	r.terms[p.Output[0]] = out
	return nil
}

// push appends a layer with the given inputs and returns its name, which is derived from name.
func (r *importer) push(l nn.LayerSpec, name string, from ...*term) string {
	m := importedLayer{spec: l, name: r.names.unique(cmp.Or(layerName(name), l.Kind()))}
	for _, t := range from {
		m.from = append(m.from, r.output(t))
	}
	r.layers = append(r.layers, m)
	return m.name
}

// ReadFile returns the content of an ONNX file. It rejects other files after reading only a few bytes.
func ReadFile(path string) (content []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if err := onnxpb.Check(f, info.Size()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	content = make([]byte, info.Size())
	if _, err := io.ReadFull(f, content); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}
