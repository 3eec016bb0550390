package onnx

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// finish returns the model once all nodes are converted.
func (r *importer) finish(loss string) (*Imported, error) {
	m := &Imported{Weights: r.weights, pixels: r.pixels}
	for _, out := range r.graph.Output {
		t := r.terms[out.Name]
		if t == nil || t.constant != nil {
			return nil, fmt.Errorf("the output %q does not depend on the input", out.Name)
		}
		if t.order == viewed && len(t.base.shape) == 1 && (len(t.shape) == 0 || slices.Max(t.shape) == t.base.shape[0]) {
			t = t.base // a vector with more or fewer axes of size 1
		}
		if len(t.shape) != 1 || t.order == viewed {
			return nil, fmt.Errorf("the output must be a vector per sample, got shape %v", t.dims())
		}
		o := ImportedOutput{Name: out.Name, Loss: loss, Len: t.shape[0]}
		o.Layer = r.end(&o, t)
		m.Outputs = append(m.Outputs, o)
	}
	if len(m.Outputs) == 1 {
		if len(r.layers) == 0 || r.layers[len(r.layers)-1].name != m.Outputs[0].Layer {
			return nil, fmt.Errorf("graph output %q must be produced by the last layer", m.Outputs[0].Name)
		}
		m.Loss, m.Outputs = m.Outputs[0].Loss, nil
	}
	m.Input = r.inputs[0].Shape
	if len(r.inputs) > 1 {
		m.Inputs, m.Input = r.inputs, []int{0}
		for _, in := range r.inputs {
			m.Input[0] += volume(in.Shape)
		}
	}
	m.Layers, m.Notes = r.namedLayers(m.Outputs), r.notes
	return m, m.check()
}

// end chooses a loss for an output if it has none, and appends the activation that the loss requires. It returns the name of the last
// layer.
func (r *importer) end(o *ImportedOutput, t *term) string {
	if o.Loss == "" {
		switch {
		case t.function == "sigmoid":
			o.Loss = recipe.Loss(recipe.Labels)
		case t.function == "softmax" || t.function == "" && t.shape[0] > 1:
			o.Loss = recipe.Loss(recipe.Classes)
		default:
			o.Loss = recipe.Loss(recipe.Regression)
		}
	}
	if function := nn.LossOf(o.Loss).Activation; function != "" && t.function != function {
		r.notes = append(r.notes, fmt.Sprintf("a final %s was added, which the loss %s requires", function, o.Loss))
		t = r.apply(function, t)
		t.name = function
	}
	return r.output(t)
}

// namedLayers returns the layers, with names and inputs set only where they differ from the defaults.
func (r *importer) namedLayers(outputs []ImportedOutput) (layers []nn.LayerSpec) {
	wanted := map[string]bool{} // names that layers or outputs refer to
	for _, o := range outputs {
		wanted[o.Layer] = true
	}
	before := dataName
	if len(r.inputs) > 1 {
		before = "" // the first layer must name its input
	}
	for i, l := range r.layers {
		if slices.Equal(l.from, []string{before}) {
			r.layers[i].from = nil
		}
		for _, name := range r.layers[i].from {
			wanted[name] = true
		}
		before = l.name
	}
	for _, w := range r.weights {
		layer, _, _ := strings.Cut(w.Name, "/")
		wanted[layer] = true
	}
	numbered := regexp.MustCompile(`^(.*?)(_\d+)?$`)
	taken := map[string]bool{} // layer kinds whose default names are already in use
	for name := range wanted {
		taken[numbered.FindStringSubmatch(name)[1]] = true
	}
	for _, l := range r.layers {
		if !wanted[l.name] && !taken[l.spec.Kind()] {
			l.name = ""
		}
		fields := reflect.ValueOf(l.spec).Elem() // every layer has these fields, in Common or in Place
		fields.FieldByName("Name").SetString(l.name)
		fields.FieldByName("Inputs").SetString(string(nn.NamesOf(l.from...)))
		layers = append(layers, l.spec)
	}
	return layers
}

// check builds the model and compares its tensors with the weights.
func (m *Imported) check() error {
	spec := nn.Spec{Layers: m.Layers, Inputs: m.Inputs}
	for _, o := range m.Outputs {
		spec.Outputs = append(spec.Outputs, nn.Output{Layer: o.Layer, Loss: recipe.Loss(recipe.Regression), Target: nn.Target{Len: o.Len}})
	}
	network, err := build(spec, m.Input)
	if err != nil {
		return err
	}
	shapes := map[string][]int{}
	for _, w := range m.Weights {
		shapes[w.Name] = w.Shape
	}
	for _, t := range network.Tensors() {
		if shape, ok := shapes[t.Name]; !ok || !slices.Equal(shape, t.Shape) {
			return fmt.Errorf("weights %s have shape %v, expected %v", t.Name, shape, t.Shape)
		}
	}
	return nil
}

// separators matches what separates the components of a name in a file, such as PyTorch's "/features/features.1/block/block.0/Conv",
// and any character that is not allowed in a layer name.
var separators = regexp.MustCompile(`[^A-Za-z0-9_.-]+`)

// weightNames lists the suffixes of weight names.
var weightNames = []string{".weight", "/kernel", "/gamma", "/embeddings"}

// nameOf derives a layer name for a node with weights, without the weight suffix or the operator.
func nameOf(n *node) string {
	if len(n.Input) > 1 {
		return cmp.Or(layerOf(n.Input[1]), moduleOf(n.Name))
	}
	return moduleOf(n.Name)
}

// layerOf returns the name of a weight without its suffix, or "" if the suffix is not one of weightNames.
func layerOf(weight string) string {
	for _, end := range weightNames {
		if layer, ok := strings.CutSuffix(weight, end); ok {
			return layer
		}
	}
	return ""
}

// moduleOf returns the module path in the name of a node or value, without the operator.
func moduleOf(name string) string {
	if i := strings.LastIndexByte(name, '/'); i >= 0 {
		return name[:i]
	}
	return name
}

// layerName converts a name in a file to a layer name. PyTorch repeats prefixes: features/features.1 becomes features.1.
func layerName(name string) string {
	var parts []string
	for _, part := range separators.Split(name, -1) {
		if part == "" {
			continue
		}
		if n := len(parts); n > 0 && strings.HasPrefix(part, parts[n-1]+".") {
			parts = parts[:n-1]
		}
		parts = append(parts, part)
	}
	const limit = 56 // leaves room for a numeric suffix
	joined := strings.Join(parts, ".")
	return joined[max(0, len(joined)-limit):]
}
