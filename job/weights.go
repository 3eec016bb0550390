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

// Weights says which weights the model starts from. Each layer takes those that the file has under its name. What it
// takes is part of the run's fingerprint, but the file itself is not: once the run has begun, it is no longer needed.
type Weights struct {
	// The file: safetensors, .npz or .npy of NumPy, a state dictionary of PyTorch, ONNX; or the run directory of
	// another run.
	From string `yaml:"from" json:"-"`
	// The SHA-256 that the file has to have.
	SHA256 string `yaml:"sha256,omitempty" json:"-"`
	// The layers that take weights, such as [conv1, block*]. By default all that the file has.
	Layers []string `yaml:"layers,omitempty"`
	// Other names for layers of the file, each with the name in the model. A * stands for any text, which the one on the
	// other side repeats.
	Rename Renames `yaml:"rename,omitempty"`
	// Whether a layer whose shapes differ from those of the file starts anew, such as the last one for other classes.
	// Otherwise it is an error.
	SkipMismatch bool `yaml:"skip_mismatch"`
}

// Renames are other names, sorted by the first one.
type Renames []Rename

// Rename gives a layer or a tensor of a file the name of one in the model.
type Rename struct{ From, To string }

func (w *Weights) validate() error {
	digest, err := hex.DecodeString(w.SHA256)
	return errors.Join(
		field.Check(w.From != "", "from", w.From, "a file with weights, or a run directory"),
		field.Check(w.SHA256 == "" || err == nil && len(digest) == 32, "sha256", w.SHA256, "64 hexadecimal digits, as sha256sum prints them"),
		field.Check(!slices.Contains(w.Layers, ""), "layers", w.Layers, "names of layers"),
		w.Rename.validate(),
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

var renamesType = reflect.TypeFor[Renames]()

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
