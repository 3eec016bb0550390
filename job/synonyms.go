package job

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// Job files may use synonyms and short forms, most of them from Keras: MaxPooling2D, lr, mse, batch: 64, dropout: 0.2. They
// are resolved during parsing, and only if there is no exact match. The resulting job is the same as for the canonical
// spelling, and so is its fingerprint.

// fieldSynonyms maps synonyms to canonical field names. An entry applies in every section that has the field and no field
// named like the synonym. docs/reference/job-file.md lists each synonym with its field.
var fieldSynonyms = map[string]string{
	"lr":                   "learning_rate",
	"batch_size":           "batch",
	"dataset":              "data",
	"layers":               "model",
	"validation_split":     "validation",
	"global_clipnorm":      "clip_norm",
	"reduce_lr_on_plateau": "reduce_on_plateau",
	"restore_best_weights": "restore_best",
	"size":                 "global",

	// Standard terms for dataset fields whose canonical names are misleading.
	"force_categorical": "names",
	"images":            "pictures",
	"missing_indicator": "indicator",
	"shuffle_seed":      "shuffle",
	"on_error":          "on_broken",
	"interpolation":     "filter",
	"vocabulary_size":   "vocabulary",
}

// valueSynonyms maps synonyms to the canonical names of losses, metrics and activations.
var valueSynonyms = map[string]string{
	"acc":       "accuracy",
	"bce":       "binary_crossentropy",
	"f1":        "f1_score",
	"mae":       "mean_absolute_error",
	"mse":       "mean_squared_error",
	"silu":      "swish",
	"hard_silu": "hard_swish",

	"average_precision": "pr_auc",
	"auc_pr":            "pr_auc",
	"auprc":             "pr_auc",
	"roc_auc":           "auc",
	"auroc":             "auc",
	"mape":              "mean_absolute_percentage_error",
	"r2":                "r2_score",
	"r_squared":         "r2_score",
	"rmse":              "root_mean_squared_error",
}

// layerSpellings normalizes Keras' layer aliases, such as GlobalAvgPool2D, Convolution2D and Concatenate.
var layerSpellings = strings.NewReplacer("avg", "average", "pool1d", "pooling1d", "pool2d", "pooling2d", "convolution", "conv", "concatenate", "concat")

// fold removes differences in case and separators, so that "MaxPooling2D" and "max_pooling2d" compare equal.
func fold(name string) string {
	return strings.ToLower(strings.NewReplacer("_", "", "-", "", " ", "").Replace(name))
}

// known returns the element of names that name refers to, or "".
func known(name string, names []string, others map[string]string) string {
	if slices.Contains(names, name) {
		return name
	}
	for _, try := range []string{name, others[strings.ToLower(name)]} {
		for _, n := range names {
			if try != "" && fold(n) == fold(try) {
				return n
			}
		}
	}
	return ""
}

// findField returns the field with the given name or synonym, or nil.
func findField(fields []entry, name string) *entry {
	if own, ok := peftSynonyms[name]; ok && find(fields, "rank") != nil {
		name = own
	}
	return find(fields, known(name, names(fields), fieldSynonyms))
}

// word returns the canonical spelling of the value of the field at path.
func (r Registry) word(path, value string) string {
	var names []string
	switch name := path[strings.LastIndexByte(path, '.')+1:]; {
	case name == "loss":
		names = r.Losses
	case strings.HasPrefix(name, "metrics["):
		names = r.Metrics
	case name == "monitor", path == SearchSection+".objective":
		measured, validated := strings.CutPrefix(value, "val_")
		if canonical := known(measured, append([]string{"loss"}, r.Metrics...), valueSynonyms); canonical != "" && validated {
			return "val_" + canonical
		} else if canonical != "" {
			return canonical
		}
	case name == "activation", strings.HasSuffix(path, ".activation.kind"):
		names = nn.Activations()
	case strings.HasSuffix(name, "_initializer"):
		names = nn.Initializers()
	}
	return cmp.Or(known(value, names, valueSynonyms), value)
}

// newSection returns a section of the given kind, which may be a synonym. The name of an activation yields an activation
// layer.
func (f Family) newSection(kind string) (Section, bool) {
	if s, ok := f.New(kind); ok {
		return s, true
	}
	for _, name := range []string{kind, layerSpellings.Replace(fold(kind))} {
		if canonical := known(name, f.Kinds(), nil); canonical != "" {
			return f.New(canonical)
		}
	}
	function := known(kind, nn.Activations(), valueSynonyms)
	if s, ok := f.New("activation"); ok && function != "" {
		if layer, ok := s.(*nn.Activation); ok {
			layer.Function = function
			return layer, true
		}
	}
	return nil, false
}

// typed returns the kind and the fields of a section written as in other frameworks, {type: adam, learning_rate: 0.01},
// or as in Keras, {class_name: Adam, config: {learning_rate: 0.01}}. kind is nil for any other form.
func (f Family) typed(entries []pair) (kind, body *yaml.Node) {
	for _, name := range []string{"type", "kind", "class_name", "name"} {
		i := slices.IndexFunc(entries, func(p pair) bool { return p.key.Value == name })
		if i < 0 {
			continue
		}
		kind = resolve(entries[i].value)
		if _, ok := f.newSection(kind.Value); !ok {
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

// single returns the field that is set by a single value in place of a map, as in dropout: 0.2 and batch: 64, or nil. For
// a section it is the first field.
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
	case Weights, Pretrained:
		return find(fields, "from")
	case nn.Lora:
		return find(fields, "rank")
	}
	return nil
}

// switched reports whether a scalar in place of an optional map enables it with its defaults (yes) or disables it (no).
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

// alongLast reports whether path is a layer that operates on the last axis, like its Keras counterpart with axis: -1.
func alongLast(path string) bool {
	kind := path[strings.LastIndexByte(path, '.')+1:]
	return slices.Contains([]string{"batch_normalization", "concat", "layer_normalization", "normalization"}, kind)
}

// lastAxis accepts axis: -1, for which the layer has no field.
func (d *decoder) lastAxis(path string, n *yaml.Node) {
	if n.Value != "-1" {
		d.fail(n.Line, path, "%s (want -1: the layer only operates on the last axis; use permute to move another axis there)", seen(n))
	}
}

// setRate applies a top-level learning rate to the optimizer, or to the program of a job without one.
func (d *decoder) setRate(j *Job) {
	path, owner := "program", reflect.ValueOf(j.Program).Elem()
	if j.Optimizer != nil {
		path, owner = join("optimizer", j.Optimizer.Kind()), indirect(j.Optimizer)
	}
	if d.rate == nil || !owner.IsValid() {
		return
	}
	fields := fieldsOf(owner)
	f := find(fields, "learning_rate")
	if f == nil {
		d.fail(d.rate.key.Line, join(path, "learning_rate"), "unknown field (want %s)", field.Either(names(fields)))
		return
	}
	d.set(path, d.rate.key, d.rate.value, f)
}

// setBalanced applies class_weight: balanced, which is equivalent to balance_classes: true.
func (d *decoder) setBalanced(j *Job) {
	if d.balanced == nil {
		return
	}
	yes := &yaml.Node{Kind: yaml.ScalarNode, Value: "true", Line: d.balanced.Line}
	d.set("", d.balanced, yes, find(fieldsOf(reflect.ValueOf(j).Elem()), "balance_classes"))
}

// Named returns a copy of the job in which synonyms of losses, metrics and monitored quantities, such as mse, are replaced
// by their canonical names. It returns j itself if there are no synonyms.
func (j *Job) Named() *Job { return Standard().named(j) }

func (r Registry) named(j *Job) *Job {
	full := *j
	full.Loss, full.Metrics = r.word("loss", j.Loss), r.metrics(j.Metrics)
	full.Outputs = slices.Clone(j.Outputs)
	for i := range full.Outputs {
		o := &full.Outputs[i]
		o.Loss, o.Metrics = r.word("loss", o.Loss), r.metrics(o.Metrics)
	}
	if e := j.EarlyStopping; e != nil {
		named := *e
		named.Monitor, full.EarlyStopping = r.word("monitor", e.Monitor), &named
	}
	if p := j.ReduceOnPlateau; p != nil {
		named := *p
		named.Monitor, full.ReduceOnPlateau = r.word("monitor", p.Monitor), &named
	}
	if reflect.DeepEqual(&full, j) {
		return j
	}
	return &full
}

func (r Registry) metrics(names []string) []string {
	named := slices.Clone(names)
	for i, name := range named {
		named[i] = r.word("metrics[", name)
	}
	return named
}
