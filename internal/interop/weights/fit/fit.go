// Package fit matches the tensors of a pretrained weights file to the layers of a model, and converts them to the model's layout. Most
// users don't need it: the weights section of a job does this.
//
// Layers are matched by name. Tensor names may follow Keras (dense/kernel, with the same axis order as dlnode), PyTorch (fc.weight,
// with a different axis order) or Flax (Dense_0/scale). The convention is detected from the last component of the name and not from
// the shape, so a square matrix is never transposed by mistake.
package fit

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// Options select what a model loads from a file.
type Options struct {
	// Layers lists the layers to load, as names or patterns with *. If it is empty, all layers are loaded.
	Layers []string
	// Rename maps names in the file to names in the model.
	Rename []Rule
	// SkipMismatch leaves a layer randomly initialized if its shapes differ from those in the file. Otherwise that is an error.
	SkipMismatch bool
	// Inputs are the model's inputs, if it has several.
	Inputs []nn.Input
	// StatePrefix begins the names of an optimizer state, which continue with a slot and a tensor of the model:
	// "optimizer/" for optimizer/m/dense/kernel. The plan ignores these tensors.
	StatePrefix string
}

// Plan describes what each layer loads.
type Plan struct {
	Layers []Layer  // the layers with parameters, in model order
	Unused []string // tensors in the file that no layer loads
}

// Layer is a layer of the model.
type Layer struct {
	Name    string
	Tensors []Tensor
	Anew    string // why the layer stays randomly initialized; "" if it loads weights
}

// Tensor is a tensor of the model.
type Tensor struct {
	nn.Tensor
	From []weights.Tensor // its sources in the file; if empty, it keeps its initial values

	recipe recipe
}

// part is a tensor in a file with its parsed name.
type part struct {
	weights.Tensor
	name
}

// New plans what a model loads from a file. input is the shape of a sample. It fails if shapes differ (unless o.SkipMismatch is set),
// if a frozen layer would keep random weights, if an option matches nothing, or if no tensor is loaded at all. The plan is complete
// even then, for diagnostics.
func New(m *nn.Model, input []int, f *weights.File, o Options) (*Plan, error) {
	layers := layersOf(m, input, o.Inputs)
	file := withoutState(f.Tensors(), o.StatePrefix, layers)
	parts, err := rename(file, o.Rename, layers)
	if err == nil {
		err = checkTargets(file, o.Rename, layers)
	}
	p := &Plan{}
	var errs []error
	for _, l := range layers {
		layer, err := l.choose(parts[l.name], o)
		if err != nil {
			errs = append(errs, fmt.Errorf("layer %s: %w", l.name, err))
		}
		p.Layers = append(p.Layers, layer)
	}
	takers := p.Takers()
	for _, t := range file {
		if takers[t.Name] == "" {
			p.Unused = append(p.Unused, t.Name)
		}
	}
	switch {
	case err != nil:
		return p, err
	case len(errs) > 0:
		return p, fmt.Errorf("%w\nWith skip_mismatch: true, such a layer is randomly initialized", errors.Join(errs...))
	case len(takers) == 0:
		return p, p.noMatch(file)
	}
	return p, errors.Join(p.checkFrozen(file), checkSelection(o.Layers, p.Layers))
}

// noMatch returns the error for a file of which nothing is loaded, with the names on both sides.
func (p *Plan) noMatch(file []weights.Tensor) error {
	var ours []string
	for _, l := range p.Layers {
		ours = append(ours, l.Name)
		if strings.Contains(l.Anew, "shape") {
			return fmt.Errorf("no weights can be loaded from the file: layer %s: %s", l.Name, l.Anew)
		}
	}
	want := cmp.Or(p.missingRule(file), "matching names, or weights.rename")
	return fmt.Errorf("no weights can be loaded from the file: its layers are %s; the model's layers are %s (use %s)",
		abbreviate(layersIn(file)), abbreviate(ours), want)
}

// abbreviate lists the first few names, without repetitions in a row.
func abbreviate(names []string) string { return field.FirstFew(slices.Compact(slices.Clone(names))) }

// selected reports whether a layer matches a list of names and patterns. An empty list matches all layers.
func selected(list []string, layer string) bool {
	return len(list) == 0 || slices.ContainsFunc(list, func(pattern string) bool {
		_, ok := match(pattern, layer)
		return ok
	})
}

func checkSelection(list []string, layers []Layer) error {
	for _, pattern := range list {
		if !slices.ContainsFunc(layers, func(l Layer) bool { return selected([]string{pattern}, l.Name) }) {
			return fmt.Errorf("weights.layers: %s: the model has no such layer with parameters", pattern)
		}
	}
	return nil
}

// loaded returns the tensors of the model that have a source in the file.
func (p *Plan) loaded() (all []Tensor) {
	for _, l := range p.Layers {
		all = append(all, l.Tensors...)
	}
	return slices.DeleteFunc(all, func(t Tensor) bool { return len(t.From) == 0 })
}

// Load reads the weights from the file into the model's parameters. Tensors without a source are left unchanged.
func (p *Plan) Load(f *weights.File, params []float32) error {
	for _, t := range p.loaded() {
		if t.recipe.copies {
			if err := f.ReadInto(params[t.Off:t.Off+t.Len], t.From[0]); err != nil {
				return err
			}
			continue
		}
		var read [][]float32
		for _, from := range t.From {
			x, err := f.Read(from)
			if err != nil {
				return err
			}
			read = append(read, x)
		}
		copy(params[t.Off:t.Off+t.Len], t.recipe.convert(read))
	}
	return nil
}

// Filled returns the names of the model's tensors that Load writes.
func (p *Plan) Filled() map[string]bool {
	names := map[string]bool{}
	for _, t := range p.loaded() {
		names[t.Name] = true
	}
	return names
}

// Params returns the number of the model's parameters that come from the file.
func (p *Plan) Params() (n int) {
	for _, t := range p.loaded() {
		n += t.Len
	}
	return n
}
