package family

import (
	"errors"
	"fmt"
	"math"
	"path"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/nn"
)

// architecture describes a language model to llama.cpp, which has the code of each family built in. A GGUF file names that code, and gives
// it sizes and tensors.
type architecture struct {
	name     string
	block    nn.TransformerBlock // the settings that all blocks share
	settings gguf.Metadata       // by their keys after the name
	modules  map[string]string   // GGUF's names of the published modules, without the prefixes of the backbone and of a block; several divide its rows
	adjust   func(*gguf.Tensor)  // converts a renamed tensor from the published layout; may be nil

	adjustsInputs string // the module for which adjust reorders columns instead of rows; may be empty

	warnings []string // for an export to GGUF
	err      error    // the settings that llama.cpp would not apply
}

// runsAs sets the architecture of a model whose Length, Width and norms are set.
func (n *network) runsAs(name string, blocks int, b nn.TransformerBlock, modules map[string]string) *architecture {
	s := gguf.Metadata{
		"block_count":          blocks,
		"context_length":       n.Length,
		"embedding_length":     n.Width,
		"feed_forward_length":  b.IntermediateDim,
		"attention.head_count": b.NumHeads,
	}
	if n.norms.rms {
		s["attention.layer_norm_rms_epsilon"] = n.norms.epsilon
	} else {
		s["attention.layer_norm_epsilon"] = n.norms.epsilon
	}
	if b.Rotary > 0 {
		s["attention.head_count_kv"] = b.NumKeyValueHeads
		s["attention.key_length"] = b.KeyDim
		s["attention.value_length"] = b.KeyDim
		s["rope.dimension_count"] = b.KeyDim
		s["rope.freq_base"] = b.Rotary
	}
	n.gguf = &architecture{name: name, block: b, settings: s, modules: modules}
	if b.RotaryScaling.YarnAttention > 0 {
		n.gguf.scaleWithYarn(b.RotaryScaling)
	} else if n.gguf.hasDivisors() {
		n.gguf.require(name == "llama", "the rope_type default, linear or yarn")
	} else if b.RotaryScaling.Factor > 0 {
		s["rope.scaling.type"] = "linear"
		s["rope.scaling.factor"] = b.RotaryScaling.Factor
	}
	return n.gguf
}

// require records that the model cannot be exported to GGUF, unless it has a setting that llama.cpp assumes.
func (a *architecture) require(has bool, setting string) {
	if !has {
		a.err = errors.Join(a.err, fmt.Errorf("llama.cpp and Ollama run %s only with %s", a.name, setting))
	}
}

// inBlock matches the name of a module in a block, such as layers.3.mlp.up_proj.
var inBlock = regexp.MustCompile(`^\w+\.(\d+)\.(.+)$`)

// names returns the GGUF names of the tensors that a published tensor becomes. prefix is the backbone's prefix.
func (a *architecture) names(published, prefix string) (all []string, err error) {
	block, kind := "", path.Ext(published)
	if kind != ".weight" && kind != ".bias" { // a parameter that belongs directly to a larger module has its own entry
		kind = ""
	}
	module := strings.TrimSuffix(strings.TrimPrefix(published, prefix), kind)
	if m := inBlock.FindStringSubmatch(module); m != nil {
		block, module = "blk."+m[1]+".", m[2]
	}
	if a.modules[module] == "" {
		return nil, fmt.Errorf("GGUF has no name for the tensor %s", published)
	}
	for name := range strings.FieldsSeq(a.modules[module]) {
		all = append(all, block+name+kind)
	}
	return all, nil
}

// tensors converts the published tensors. prefix is that of the backbone.
func (a *architecture) tensors(published []safetensors.Lazy, prefix string) (all []gguf.Tensor, err error) {
	for _, p := range published {
		names, err := a.names(p.Name, prefix)
		if err != nil {
			return nil, err
		}
		for i, name := range names {
			t := rowsOf(p, i, len(names))
			t.Name = name
			if a.adjust != nil {
				a.adjust(&t)
			}
			all = append(all, t)
		}
	}
	if a.hasDivisors() {
		all = append(all, frequencyDivisors(a.block))
	}
	return all, nil
}

// rowsOf divides a tensor into equal parts along its first axis, and returns the i-th part.
func rowsOf(p safetensors.Lazy, i, parts int) gguf.Tensor {
	return gguf.Tensor{Shape: append([]int{p.Shape[0] / parts}, p.Shape[1:]...), Data: func() ([]float32, error) {
		x, err := p.Data()
		return x[i*len(x)/parts : (i+1)*len(x)/parts], err
	}}
}

// rewrite makes the elements of a tensor pass through f, which fills dst. src may be shared with a checkpoint.
func rewrite(t *gguf.Tensor, f func(dst, src []float32)) {
	read := t.Data
	t.Data = func() ([]float32, error) {
		src, err := read()
		if err != nil {
			return nil, err
		}
		dst := make([]float32, len(src))
		f(dst, src)
		return dst, nil
	}
}

// divisorsName is the name of the tensor that frequencyDivisors computes.
const divisorsName = "rope_freqs.weight"

// hasDivisors reports whether the model has the rotary scaling of Llama 3, which a file holds as a tensor.
func (a *architecture) hasDivisors() bool {
	return a.block.RotaryScaling.OriginalLength > 0 && a.block.RotaryScaling.YarnAttention == 0
}

// frequencyDivisors returns the rotary scaling of Llama 3 as the number by which it divides each frequency.
func frequencyDivisors(b nn.TransformerBlock) gguf.Tensor {
	s, x := b.RotaryScaling, make([]float32, b.KeyDim/2)
	for i := range x {
		turns := float64(s.OriginalLength) / (2 * math.Pi * fmath.Pow(b.Rotary, float64(i)/float64(len(x))))
		kept := min(max((turns-s.LowFrequencyFactor)/(s.HighFrequencyFactor-s.LowFrequencyFactor), 0), 1)
		x[i] = float32(1 / (kept + (1-kept)/s.Factor))
	}
	return gguf.Tensor{Name: divisorsName, Shape: []int{len(x)}, Data: func() ([]float32, error) { return x, nil }}
}
