package job

import (
	"cmp"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Weights initializes the model from pretrained weights. Each layer loads the tensors that are stored under the layer's name. The
// run fingerprint (the hash that identifies a run) includes the loaded values, but not the weights file itself. The file is no
// longer needed after the run has started.
type Weights struct {
	// A weights file (safetensors, NumPy .npz or .npy, a PyTorch state dict, or ONNX), or the directory of another run.
	From string `yaml:"from" json:"-"`
	// The expected SHA-256 of the file.
	SHA256 string `yaml:"sha256,omitempty" json:"-"`
	// Models on the Hugging Face Hub, as OWNER/NAME, from which hosts may download equal tensors.
	Published []string `yaml:"published,omitempty" json:"-"`
	// The layers to load, such as [conv1, block*]. By default, all layers found in the file are loaded.
	Layers []string `yaml:"layers,omitempty"`
	// Maps layer names in the file to layer names in the model. A * matches any text, which replaces the * in the new name.
	Rename Renames `yaml:"rename,omitempty"`
	// Whether to randomly initialize layers whose shapes do not match the file, such as a classifier head with a different number of
	// classes. If false, a mismatch causes an error.
	SkipMismatch bool `yaml:"skip_mismatch"`
	// Whether the preprocessing (vocabulary, categories, scales and classes) is fitted to the job's data. By default the run keeps
	// the preprocessing that the weights were trained with. This field also applies to --fork, and "from" may then be omitted.
	Refit bool `yaml:"refit,later,omitempty"`
	// The number of steps that the optimizer has already taken. If it is above 0, the file must also have the optimizer
	// state of each trainable tensor, named as in a checkpoint: optimizer/m/dense/kernel. Schedules still start at step 0.
	OptimizerStep int `yaml:"optimizer_step,later,omitempty"`
}

// Renames is a list of renamings, sorted by From.
type Renames []Rename

// Rename maps the name of a layer or tensor in a weights file to its name in the model.
type Rename struct{ From, To string }

func (w *Weights) validate() error {
	digest, err := hex.DecodeString(w.SHA256)
	return errors.Join(
		field.Check(w.From != "" || w.Refit, "from", w.From, "a weights file or a run directory"),
		field.Check(w.SHA256 == "" || err == nil && len(digest) == 32, "sha256", w.SHA256, "64 hexadecimal digits, as sha256sum prints them"),
		field.Check(!slices.Contains(w.Layers, ""), "layers", w.Layers, "layer names"),
		w.Rename.validate(),
		field.AtLeast("optimizer_step", w.OptimizerStep, 0),
		field.Check(w.OptimizerStep <= 0 || w.From != "", "optimizer_step", w.OptimizerStep, "0 without from"),
	)
}

func (r Renames) validate() error {
	for _, name := range r {
		if strings.Count(name.From, "*") < strings.Count(name.To, "*") {
			return field.Check(false, "rename", name.From+": "+name.To, "at most as many * in the second name as in the first")
		}
	}
	return nil
}

// renames decodes a map of names.
func (d *decoder) renames(path string, n *yaml.Node, v reflect.Value) {
	const wanted = "a map of names such as {fc: dense}"
	if n.Kind != yaml.MappingNode {
		d.fail(n.Line, path, "%s (want %s)", seen(n), wanted)
		return
	}
	var all Renames
	for _, p := range d.pairs(path, n) {
		to := resolve(p.value)
		if to.Kind != yaml.ScalarNode || to.Value == "" || p.key.Value == "" {
			d.fail(p.key.Line, path, "%s: %s (want %s)", p.key.Value, seen(to), wanted)
			return
		}
		all = append(all, Rename{p.key.Value, to.Value})
	}
	slices.SortFunc(all, func(a, b Rename) int { return cmp.Compare(a.From, b.From) })
	v.Set(reflect.ValueOf(all))
}

func encodeRenames(v reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Style: yaml.FlowStyle}
	for _, r := range v.Interface().(Renames) {
		n.Content = append(n.Content, text(r.From), text(r.To))
	}
	return n
}
