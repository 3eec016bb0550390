package onnx

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/sys/files"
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

	pixels bool // the file takes values from 0 to 255, and Layers take them divided by 255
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

// Import converts the graph in an ONNX file to layers. External tensor data is read from files, see [ExternalData]. If the
// graph has unsupported operators, the error lists all of them.
func Import(file []byte, files fs.FS, o ImportOptions) (*Imported, error) {
	m, err := onnxpb.Decode(file)
	if err != nil {
		return nil, err
	}
	r := &importer{graph: m.Graph, files: files, terms: map[string]*term{}, uses: map[string]int{}, needed: map[string]bool{},
		names: names{}, arrangements: map[arrangement]*term{}, counted: map[*onnxpb.TensorProto]bool{}}
	for _, set := range m.OpsetImport {
		if set.Domain == "" || set.Domain == "ai.onnx" {
			r.opset = int(set.Version)
		}
	}
	r.rewrite()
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
			return nil, fmt.Errorf("node %q, %s: %w\n%s", cmp.Or(n.Name, n.Output[0]), n.OpType, err, remedy)
		}
	}
	return r.finish(o.Loss)
}

// remedy ends the errors about a node.
const remedy = "Change this part of the model and export it again, or write the layers in a job file and load the weights with weights.from"

// isStandard reports whether a node's operator belongs to the ONNX standard.
func isStandard(n *onnxpb.NodeProto) bool { return n.Domain == "" || n.Domain == "ai.onnx" }

// checkOperators returns an error that lists all unsupported operators.
func checkOperators(nodes []*onnxpb.NodeProto) error {
	unknown, example := map[string]int{}, ""
	for _, n := range nodes {
		switch {
		case !isStandard(n):
			unknown[n.Domain+"."+n.OpType]++
		case operators[n.OpType] == nil:
			unknown[n.OpType]++
		default:
			continue
		}
		example = cmp.Or(example, n.Name, n.Output[0])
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
	return fmt.Errorf("unsupported ONNX operators: %s; the first is node %q\n%s", strings.Join(list, ", "), example, remedy)
}

// importer converts nodes to layers, in graph order.
type importer struct {
	graph *onnxpb.GraphProto
	files fs.FS
	nodes []*onnxpb.NodeProto // those that the output depends on
	opset int                 // 0 if the file declares none
	batch int                 // the batch size with which the file was exported; 0 if it is dynamic

	terms   map[string]*term // the values converted so far, by name
	uses    map[string]int   // number of node inputs and graph outputs that read the elements of each value
	needed  map[string]bool  // the values that the output depends on, if only by their shape
	layers  []importedLayer
	names   names // of layers
	weights []checkpoint.Tensor
	notes   []string
	inputs  []nn.Input
	pixels  bool // whether a division of the input by 255 was omitted

	arrangements map[arrangement]*term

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
		r.needed[out.Name] = out.Name != ""
	}
	for _, n := range slices.Backward(r.graph.Node) {
		if !slices.ContainsFunc(n.Output, func(out string) bool { return r.needed[out] }) {
			continue
		}
		r.nodes = append(r.nodes, n)
		for _, in := range n.Input {
			r.needed[in] = in != ""
			if n.OpType != "Shape" {
				r.uses[in]++
			}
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
	t := &term{name: in.Name, data: true}
	dims := in.GetType().GetTensorType().GetShape().GetDim()
	if len(dims) < 2 {
		return nil, fmt.Errorf("input %q has %d dimensions, expected a batch dimension and at least one more", in.Name, len(dims))
	}
	r.batch = int(dims[0].GetDimValue())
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
	out, err := n.fold()
	if out == nil && err == nil {
		out, err = operators[p.OpType](r, n)
	}
	if err := cmp.Or(n.err, err); err != nil {
		return err
	}
	for _, a := range p.Attribute {
		if !n.read[a.Name] {
			return fmt.Errorf("the attribute %s is not supported", a.Name)
		}
	}
	for _, other := range p.Output[1:] { // such as the mask of Dropout
		if r.needed[other] && r.terms[other] == nil {
			return fmt.Errorf("its additional output %q is used, which is not supported", other)
		}
	}
	if p.Output[0] != "" {
		r.define(p.Output[0], out)
	}
	return nil
}

// define registers the term of a value. A term that already has a name is an earlier value, or a view of one: the uses of the new value
// count as uses of that one.
func (r *importer) define(name string, t *term) {
	if t.name != "" {
		r.uses[t.name] += r.uses[name] - 1
	} else {
		t.name = name
		if t.order == viewed {
			t.base.name = name
		}
	}
	r.terms[name] = t
}

// note adds a remark for the user, unless it has been made.
func (r *importer) note(text string) {
	if !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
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
	f, err := files.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	info, err := f.Stat()
	if err != nil {
		return nil, err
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
