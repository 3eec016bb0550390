package nn

import (
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Place holds the name and the inputs of a layer in a model graph. A layer takes the output of the previous layer in the list,
// unless Inputs names other layers, as in Keras' functional API.
type Place struct {
	// Names of the layers or dataset inputs that this layer takes as input. By default the previous layer.
	Inputs Names `yaml:"inputs,later,omitempty" json:"inputs,omitempty"`
	// The name of the layer, used in summaries and in the inputs of other layers. The default name is derived from the layer's kind:
	// flatten, flatten_1, and so on.
	Name string `yaml:"name,later,omitempty" json:"name,omitempty"`
}

// Names is a comma-separated list of layer names, such as "a, b".
type Names string

// NamesOf joins layer names into a Names.
func NamesOf(names ...string) Names { return Names(strings.Join(names, ", ")) }

// List returns the individual names.
func (n Names) List() []string {
	if n == "" {
		return nil
	}
	return strings.FieldsFunc(string(n), func(r rune) bool { return r == ',' || r == ' ' })
}

func (p Place) place() Place { return p }

func (c Common) place() Place { return Place{c.Inputs, c.Name} }

func (p *Place) setPlace(to Place) { *p = to }

func (c *Common) setPlace(to Place) { c.Inputs, c.Name = to.Inputs, to.Name }

// placeOf returns a layer's name and inputs, as far as they are given.
func placeOf(l LayerSpec) Place {
	if p, ok := l.(interface{ place() Place }); ok {
		return p.place()
	}
	return Place{}
}

// Add computes the element-wise sum of its inputs. Axes of size 1 are broadcast.
type Add struct {
	Place `yaml:",inline"`
}

// Subtract subtracts its second input from its first, element-wise.
type Subtract struct {
	Place `yaml:",inline"`
}

// Multiply computes the element-wise product of its inputs. Axes of size 1 are broadcast.
type Multiply struct {
	Place `yaml:",inline"`
}

// Average computes the element-wise mean of its inputs.
type Average struct {
	Place `yaml:",inline"`
}

// Maximum computes the element-wise maximum of its inputs.
type Maximum struct {
	Place `yaml:",inline"`
}

// Shared applies an earlier layer to different inputs. The weights are shared with the original layer.
type Shared struct {
	Layer   string `yaml:"layer" json:"layer"`                               // name of the earlier layer
	Reverse bool   `yaml:"reverse,later,omitempty" json:"reverse,omitempty"` // whether to use an embedding as a tied output projection: the input is multiplied by the transposed embedding matrix, which gives logits over the vocabulary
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
	return field.Check(len(s.Inputs.List()) == 2, "inputs", s.Inputs, "two layer names")
}

// Validate implements [LayerSpec].
func (s *Shared) Validate() error {
	if s.Layer == "" {
		return field.Missing("layer", "the name of an earlier layer")
	}
	return nil
}

// several checks that there is something to merge.
func (p Place) several() error {
	return field.Check(len(p.Inputs.List()) >= 2, "inputs", p.Inputs, "at least two layer names")
}
