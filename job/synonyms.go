package job

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// People write a job as they know it from Keras: MaxPooling2D, lr, mse, batch: 64, dropout: 0.2. The functions
// here find out what is meant. They are asked only about what is no name of ours, and the job they make is the same
// as that of the full form, so it has the same fingerprint.

// otherFields are other names of fields. The value of some is the path of the field below.
var otherFields = map[string]string{
	"lr":                   "learning_rate",
	"batch_size":           "batch",
	"dataset":              "data",
	"layers":               "model",
	"validation_split":     "validation",
	"global_clipnorm":      "clip_norm",
	"reduce_lr_on_plateau": "reduce_on_plateau",
	"restore_best_weights": "restore_best",
	"size":                 "global",
}

// otherWords are other names of losses, metrics and functions.
var otherWords = map[string]string{
	"acc":       "accuracy",
	"bce":       "binary_crossentropy",
	"f1":        "f1_score",
	"mae":       "mean_absolute_error",
	"mse":       "mean_squared_error",
	"silu":      "swish",
	"hard_silu": "hard_swish",
}

// otherParts are what Keras has in second names of its layers, and ours there: GlobalAvgPool2D, Convolution2D, Concatenate.
var otherParts = strings.NewReplacer("avg", "average", "pool1d", "pooling1d", "pool2d", "pooling2d", "convolution", "conv", "concatenate", "concat")

// letters returns a name without what people write in another way: "MaxPooling2D" and "max_pooling2d" have the same.
func letters(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// known returns the one of names that is meant by a name, or "".
func known(name string, names []string, others map[string]string) string {
	if slices.Contains(names, name) {
		return name
	}
	for _, try := range []string{name, others[strings.ToLower(name)]} {
		for _, n := range names {
			if try != "" && letters(n) == letters(try) {
				return n
			}
		}
	}
	return ""
}

// findMeant returns the field that is meant by a name, or nil.
func findMeant(fields []entry, name string) *entry {
	if f := find(fields, name); f != nil {
		return f
	}
	return find(fields, known(name, names(fields), otherFields))
}

// word returns the name that the value of a field stands for, or the value itself.
func (r Registry) word(path, value string) string {
	var names []string
	switch name := path[strings.LastIndexByte(path, '.')+1:]; {
	case name == "loss":
		names = r.Losses
	case strings.HasPrefix(name, "metrics["):
		names = r.Metrics
	case name == "monitor", path == SearchSection+".objective":
		measured, validated := strings.CutPrefix(value, "val_")
		if meant := known(measured, append([]string{"loss"}, r.Metrics...), otherWords); meant != "" && validated {
			return "val_" + meant
		} else if meant != "" {
			return meant
		}
	case name == "activation", strings.HasSuffix(path, ".activation.kind"):
		names = nn.Activations()
	case strings.HasSuffix(name, "_initializer"):
		names = nn.Initializers()
	}
	if meant := known(value, names, otherWords); meant != "" {
		return meant
	}
	return value
}

// newMeant returns a section of a kind, or of the one that is meant by its name. The name of an activation is that
// of a layer, too.
func (f Family) newMeant(kind string) (Section, bool) {
	if s, ok := f.New(kind); ok {
		return s, true
	}
	for _, name := range []string{kind, otherParts.Replace(letters(kind))} {
		if meant := known(name, f.Kinds(), nil); meant != "" {
			return f.New(meant)
		}
	}
	function := known(kind, nn.Activations(), otherWords)
	if s, ok := f.New("activation"); ok && function != "" {
		if layer, ok := s.(*nn.Activation); ok {
			layer.Function = function
			return layer, true
		}
	}
	return nil, false
}

// typed returns the kind and the fields of a section in the form of other programs, {type: adam, learning_rate: 0.01},
// or of Keras, {class_name: Adam, config: {learning_rate: 0.01}}. kind is nil if it has another form.
func (f Family) typed(entries []pair) (kind, body *yaml.Node) {
	for _, name := range []string{"type", "kind", "class_name", "name"} {
		i := slices.IndexFunc(entries, func(p pair) bool { return p.key.Value == name })
		if i < 0 {
			continue
		}
		kind = resolve(entries[i].value)
		if _, ok := f.newMeant(kind.Value); !ok {
			continue
		}
		body = &yaml.Node{Kind: yaml.MappingNode, Line: kind.Line}
		for _, p := range slices.Delete(slices.Clone(entries), i, i+1) {
			body.Content = append(body.Content, p.key, p.value)
		}
		if len(body.Content) == 2 && body.Content[0].Value == "config" {
			body = resolve(body.Content[1])
		}
		return kind, body
	}
	return nil, nil
}

// single returns the field that a single value in place of a map stands for, as in dropout: 0.2 and batch: 64. For a
// section it is the first one. nil if there is none.
func single(v reflect.Value, fields []entry, n *yaml.Node) *entry {
	if _, ok := v.Addr().Interface().(Section); ok && len(fields) > 0 {
		return &fields[0]
	}
	if n.Kind != yaml.ScalarNode {
		return nil
	}
	switch v.Interface().(type) {
	case Batch:
		return find(fields, "global")
	case Validation:
		return find(fields, "split")
	case EarlyStopping:
		return find(fields, "patience")
	case Weights:
		return find(fields, "from")
	case nn.Lora:
		return find(fields, "rank")
	}
	return nil
}

// switched reports whether a value in place of an optional map says that it has its defaults (yes) or that there is
// none (no).
func switched(n *yaml.Node) (yes, no bool) {
	if n.Kind != yaml.ScalarNode {
		return false, false
	}
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on":
		return true, false
	case "none", "null", "~", "", "false", "no", "off", "0", "0.0":
		return false, true
	}
	return false, false
}

// alongLast reports whether a path is that of a layer that works along the last axis, as it does in Keras with axis: -1.
func alongLast(path string) bool {
	kind := path[strings.LastIndexByte(path, '.')+1:]
	return slices.Contains([]string{"batch_normalization", "concat", "layer_normalization", "normalization"}, kind)
}

// lastAxis accepts an axis if it is the last one. The layer has no field for it.
func (d *decoder) lastAxis(path string, n *yaml.Node) {
	if n.Value != "-1" {
		d.fail(n.Line, path, "%s (want -1: the layer works along the last axis alone, so bring yours there with permute)", seen(n))
	}
}

// setRate applies a learning rate that is beside the optimizer.
func (d *decoder) setRate(j *Job) {
	if d.rate == nil || j.Optimizer == nil {
		return
	}
	path := join("optimizer", j.Optimizer.Kind())
	fields := fieldsOf(indirect(j.Optimizer))
	f := find(fields, "learning_rate")
	if f == nil {
		d.fail(d.rate.key.Line, join(path, "learning_rate"), "unknown field (want %s)", field.Either(names(fields)))
		return
	}
	d.set(path, d.rate.key, d.rate.value, f)
}

// setBalanced applies class_weight: balanced, which is another way to write balance_classes: true.
func (d *decoder) setBalanced(j *Job) {
	if d.balanced == nil {
		return
	}
	yes := &yaml.Node{Kind: yaml.ScalarNode, Value: "true", Line: d.balanced.Line}
	d.set("", d.balanced, yes, find(fieldsOf(reflect.ValueOf(j).Elem()), "balance_classes"))
}
