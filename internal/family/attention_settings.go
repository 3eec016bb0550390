package family

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// keyHeads reads the number of key-value heads and the size of a head, given the number of query heads and the defaults.
func (s *settings) keyHeads(heads, groups, dim int) (int, int) {
	if groups = s.size("num_key_value_heads", groups); heads%groups != 0 {
		s.reject("num_key_value_heads", "a divisor of num_attention_heads (%d)", heads)
	}
	if dim = s.size("head_dim", dim); dim%2 != 0 {
		s.reject("head_dim", "an even number")
	}
	return groups, dim
}

// heads reads the number of attention heads, which divide the hidden size among them. The default is 12.
func (s *settings) heads(key string, width int) int {
	heads := s.size(key, 12)
	if width%heads != 0 {
		s.reject(key, "a divisor of the hidden size (%d)", width)
		return 1
	}
	return heads
}

// rotary reads the settings of rotary position embeddings. Version 5 of transformers moved them to rope_parameters.
func rotary(c *settings) nn.RotaryEmbedding {
	section := "rope_parameters"
	if c.has("rope_scaling") {
		section = "rope_scaling"
	}
	c.only("partial_rotary_factor", 1)
	return rotaryOf(c.section(section), c.number("rope_theta", 10000, 1, 1e12))
}

// rotaryOf reads one object with the parameters of rotary position embeddings.
func rotaryOf(s *settings, wavelength float64) (r nn.RotaryEmbedding) {
	kind := "rope_type"
	s.harmless("type")
	if s.has("type") && !s.has(kind) {
		kind = "type"
	}
	s.only("partial_rotary_factor", 1)
	r.MaxWavelength = s.number("rope_theta", wavelength, 1, 1e12)
	switch get(s, kind, "default") {
	case "default":
	case "yarn":
		r.Scaling = yarnScaling(s)
	case "llama3":
		r.Scaling.OriginalLength = s.size("original_max_position_embeddings", 0)
		r.Scaling.LowFrequencyFactor = s.number("low_freq_factor", 0, minEpsilon, maxSize)
		r.Scaling.HighFrequencyFactor = s.number("high_freq_factor", 0, r.Scaling.LowFrequencyFactor, maxSize)
		fallthrough
	case "linear":
		r.Scaling.Factor = s.number("factor", 0, 1, 1e6)
	default:
		s.reject(kind, "default, linear, llama3, yarn")
		s.harmless(slices.Collect(maps.Keys(s.values))...) // the type is reported, not each of its parameters
	}
	return r
}

// The values of layer_types.
const (
	fullAttention    = "full_attention"
	slidingAttention = "sliding_attention"
)

// layerTypes reads for each block whether it has full attention or the type other. By default, every n-th block,
// starting at first, has full attention.
func (s *settings) layerTypes(other string, blocks, first, n int) []string {
	types := periodicTypes(other, blocks, first, n)
	given := get(s, "layer_types", types)
	if len(given) != blocks || slices.ContainsFunc(given, func(t string) bool { return t != fullAttention && t != other }) {
		s.reject("layer_types", "%d times %s or %s", blocks, fullAttention, other)
		return types
	}
	return given
}

// periodicTypes returns layer types with full attention in every n-th block from the given one.
func periodicTypes(other string, blocks, first, n int) []string {
	types := slices.Repeat([]string{other}, blocks)
	for i := first; i < blocks; i += n {
		types[i] = fullAttention
	}
	return types
}

// typedRotary reads the rotary position embeddings of the blocks of one type. Version 4 of transformers reads their wavelength from key,
// and their scaling from old, which may be nil; an export has both forms.
func (n *network) typedRotary(c, all *settings, layerType, key string, wavelength float64, old *settings) nn.RotaryEmbedding {
	s := all.section(layerType)
	if old != nil {
		old.inherit(s)
		s = old
	}
	r := rotaryOf(s, c.number(key, wavelength, 1, 1e12))
	n.edits[key] = r.MaxWavelength
	if r.Scaling != (nn.RotaryScaling{}) {
		n.edits["rope_scaling"] = s.values
		if old == nil {
			s.reject("rope_type", "default")
		}
	}
	return r
}
