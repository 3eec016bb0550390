package nn

import (
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Place is where a layer stands in a model that is a graph. A layer takes the output of the layer before it
// in the list, unless Inputs names others, as in Keras' functional API.
type Place struct {
	// The names of the layers, or of the inputs of the data, whose outputs the layer takes. By default that
	// of the layer before it.
	Inputs Names `yaml:"inputs,later,omitempty" json:"inputs,omitempty"`
	// The layer's name in summaries and in the inputs of other layers. By default its kind: flatten,
	// flatten_1, and so on.
	Name string `yaml:"name,later,omitempty" json:"name,omitempty"`
}

// Names are names of layers, separated by commas: "a, b".
type Names string

// NamesOf returns the names as one value.
func NamesOf(names ...string) Names { return Names(strings.Join(names, ", ")) }

// List returns the names one by one.
func (n Names) List() []string {
	if n == "" {
		return nil
	}
	return strings.FieldsFunc(string(n), func(r rune) bool { return r == ',' || r == ' ' })
}

func (p Place) place() Place { return p }

func (c Common) place() Place { return Place{c.Inputs, c.Name} }

// placeOf returns a layer's name and inputs, as far as they are given.
func placeOf(l LayerSpec) Place {
	if p, ok := l.(interface{ place() Place }); ok {
		return p.place()
	}
	return Place{}
}

// Add is the sum of several layers' outputs, element by element. An axis of size 1 counts as often as the
// others need it.
type Add struct {
	Place `yaml:",inline"`
}

// Subtract is the output of one layer without that of another.
type Subtract struct {
	Place `yaml:",inline"`
}

// Multiply is the product of several layers' outputs, element by element. An axis of size 1 counts as often
// as the others need it.
type Multiply struct {
	Place `yaml:",inline"`
}

// Average is the mean of several layers' outputs, element by element.
type Average struct {
	Place `yaml:",inline"`
}

// Maximum has the greatest of several layers' outputs, element by element.
type Maximum struct {
	Place `yaml:",inline"`
}

// Shared applies a layer of the model again, with the same weights, to other inputs.
type Shared struct {
	Layer   string `yaml:"layer" json:"layer"`                               // the name of a layer before this one
	Reverse bool   `yaml:"reverse,later,omitempty" json:"reverse,omitempty"` // the layer is an embedding: each vector becomes its products with all of the embedding's, such as the logits of a vocabulary
	Place   `yaml:",inline"`
}

func (*Add) Kind() string      { return "add" }
func (*Subtract) Kind() string { return "subtract" }
func (*Multiply) Kind() string { return "multiply" }
func (*Average) Kind() string  { return "average" }
func (*Maximum) Kind() string  { return "maximum" }
func (*Shared) Kind() string   { return "shared" }

// Validate implements [LayerSpec].
func (a *Add) Validate() error { return a.several() }

// Validate implements [LayerSpec].
func (m *Multiply) Validate() error { return m.several() }

// Validate implements [LayerSpec].
func (a *Average) Validate() error { return a.several() }

// Validate implements [LayerSpec].
func (m *Maximum) Validate() error { return m.several() }

// Validate implements [LayerSpec].
func (s *Subtract) Validate() error {
	return field.Check(len(s.Inputs.List()) == 2, "inputs", s.Inputs, "two names of layers")
}

// Validate implements [LayerSpec].
func (s *Shared) Validate() error {
	if s.Layer == "" {
		return field.Missing("layer", "the name of a layer before this one")
	}
	return nil
}

// several checks that there is something to merge.
func (p Place) several() error {
	return field.Check(len(p.Inputs.List()) >= 2, "inputs", p.Inputs, "at least two names of layers")
}
