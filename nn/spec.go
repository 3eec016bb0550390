package nn

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec describes a model: the "model", "loss" and "metrics" sections of a job file. Layers are listed from input to output.
type Spec struct {
	Layers []LayerSpec
	Inputs []Input // the named parts of a sample, in order; nil means a single input
	// TrainableFrom is the name of the first trainable layer. The layers before it are frozen, as with trainable: false. If it is
	// empty, each layer's own setting applies.
	TrainableFrom string
	Lora          *Lora // LoRA adapters to train instead of the layers; nil for none
	// Frozen builds a model for inference: it needs no trainable layer and, unless Lora is set, has none.
	Frozen bool
	// HoldFrozen keeps frozen tensors out of the parameter vector, so that gradients and optimizer state cover only the trainable
	// parameters. The values of the frozen tensors are in [Model.Held].
	HoldFrozen bool
	HeldBy     *Model // with HoldFrozen, a model of the same layers whose frozen tensors are shared instead of allocated; optional
	Loss       string
	Metrics    []string // reported in addition to the loss

	// Outputs lists the outputs of a multi-output model, each with its own loss, and replaces Loss and Metrics. If it is nil, the last
	// layer is the only output.
	Outputs []Output

	// LabelSmoothing, in [0, 1), is the fraction of a cross-entropy's label that is spread uniformly over all classes.
	LabelSmoothing float64
	// ClipProbabilities computes a cross-entropy from the outputs, clipped to [1e-7, 1-1e-7], instead of the logits.
	// The model may then end with any layer.
	ClipProbabilities bool
	// Keras selects the losses, class weights, metrics and masks of Keras 3.15 with JAX, where they differ. See also
	// [Batch.MeanSteps], and the dropout of [LSTM].
	Keras bool
	// KerasBackend, with Keras, is empty or one of [KerasBackends]. It selects that backend's gradients where a global
	// maximum or an absolute error has no derivative, and its metrics of masked outputs in training.
	KerasBackend string
	// ClassWeights weights the loss of each sample by its class, in training only. nil means equal weights. As in Keras, the mean loss
	// is divided by the number of samples, not by the sum of their weights, and metrics are unweighted.
	ClassWeights []float64

	// Decision sets the positive class and the threshold of the metrics of a binary or multi-label classifier.
	Decision Decision
	// Scales describes each value of a label, so that regression metrics are in the units of the targets. It may be nil.
	Scales []TargetScale
	// Floors has the least value of each unit of the output, which may be -Inf. It applies outside training only, so
	// that a unit below its floor keeps its gradient. It may be nil.
	Floors []float32
	// PoolSteps makes metrics such as accuracy a mean over the unmasked timesteps of all samples, instead of a mean of per-sample
	// means. It has no effect before numerics version 4.
	PoolSteps bool
	// Padded says that -1 marks the padding of sequences. Every embedding masks it, and losses and metrics ignore timesteps with this
	// label.
	Padded bool
	// Siamese says that the first axis of a sample lists several texts, which the layers embed one by one. The loss must compare texts.
	// With such a loss the outputs have unit length, and without Siamese the model is for inference only.
	Siamese bool
	// SparseSteps says that only some timesteps of the only output matter. Losses and metrics ignore those with the label -1, and a
	// workspace for inference does not compute masked ones, whose outputs are undefined.
	SparseSteps bool
	// Recompute makes Backward recompute the activations inside residual blocks, so that Forward need not store them (gradient
	// checkpointing). It does not affect results.
	Recompute bool
	// Precision is the arithmetic of matrix products in training: [Int8], or else float32.
	Precision string

	// Numerics is the numerics version of the layers, as in a job. 0 means the newest.
	Numerics int
}

// Target describes the labels of a data set.
type Target struct {
	Len      int  // values per label: 1 for a class index, n for n targets or for the classes of n timesteps
	Classes  int  // number of classes; 0 if the labels are not classes
	Sequence bool // whether a label has one class index per timestep of the model's output
}

// LayerSpec describes one layer. [LayerKinds] lists the kinds, and [RegisterLayer] adds custom ones.
type LayerSpec interface {
	// Kind returns the layer's type name in a job file, such as "dense".
	Kind() string
	// Validate checks everything that does not depend on the layer's input. It returns one error per invalid field, joined by
	// errors.Join.
	Validate() error

	// add appends the layer to a model: see builder.
	add(b *builder) error
}

// Common holds the fields of every layer with parameters.
type Common struct {
	// The name of the layer, used in summaries and as the prefix of its tensor names. The default name is derived from the layer's
	// kind: dense, dense_1, and so on.
	Name string `yaml:"name,omitempty" json:"name,omitempty"`
	// Whether training updates the layer's parameters. A frozen batch normalization uses its moving statistics in training, too.
	Trainable bool `yaml:"trainable,later=true,omitempty=true" json:"trainable"`
	// Names of the layers or dataset inputs that this layer takes as input. By default the previous layer.
	Inputs Names `yaml:"inputs,later,omitempty" json:"inputs,omitempty"`
}

// Regularizer applies the penalty L1·Σ|w| + L2·Σw² to the weights w. The optimizer adds the gradient of the penalty to the
// gradient of the loss. Reported losses include the penalty.
type Regularizer struct {
	L1 float64 `yaml:"l1" json:"l1"` // factor of the L1 penalty Σ|w|
	L2 float64 `yaml:"l2" json:"l2"` // factor of the L2 penalty Σw²
}

func (r Regularizer) validate(name string) error {
	check := func(name string, v float64) error {
		return field.Check(v >= 0 && float32(v) <= math.MaxFloat32, name, v, "at least 0")
	}
	return field.Within(name, errors.Join(check("l1", r.L1), check("l2", r.L2)))
}

// defaultCommon is Common's default.
var defaultCommon = Common{Trainable: true}

func (c Common) common() Common { return c }

// commonOf returns a layer's Common, or the default if it has none.
func commonOf(l LayerSpec) Common {
	if c, ok := l.(interface{ common() Common }); ok {
		return c.common()
	}
	return defaultCommon
}

// Part is a list of layers nested in another layer.
type Part struct {
	Field  string // its field in a job file, relative to the outer layer: "layers", "branches[1]"
	Layers []LayerSpec
}

// Container is a layer that contains other layers. Its Validate does not check them.
type Container interface {
	LayerSpec
	// Parts returns the nested layers. An empty part is the identity.
	Parts() []Part
}

// parts returns the Parts of a container whose layers share the names of the layers around it, and nil for a block and other layers.
func parts(l LayerSpec) []Part {
	_, block := l.(*Block)
	if c, ok := l.(Container); ok && !block {
		return c.Parts()
	}
	return nil
}

// NewLayerSpec returns a layer of the given kind with its defaults, ready to be decoded into, and reports whether the kind exists.
// Required fields (units, kind) hold a value that Validate rejects.
func NewLayerSpec(kind string) (LayerSpec, bool) {
	make, ok := layerKinds[kind]
	if !ok {
		return nil, false
	}
	return make(), true
}

// maxUnits keeps the product of two widths far from overflowing an int.
const maxUnits = 1 << 24

func checkUnits(name string, n int) error { return field.Between(name, n, 1, maxUnits) }

// checkFraction checks a fraction in [0, 1).
func checkFraction(name string, v float64) error {
	return field.Check(v >= 0 && v < 1, name, v, "at least 0 and less than 1")
}

func checkInitializer(name, initializer string) error {
	if _, ok := constantOf(initializer); ok {
		return nil
	}
	return field.OneOf(name, initializer, append(Initializers(), "constant(VALUE)")...)
}

// checkName checks that a layer's name is valid in tensor names and file formats. It may be empty.
func checkName(name string) error {
	bad := func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '-' || r == '.')
	}
	return field.Check(len(name) <= 64 && !strings.ContainsFunc(name, bad), "name", name, "at most 64 of A-Z, a-z, 0-9, '_', '-' and '.'")
}

// Validate checks everything in the spec that does not depend on the data.
func (s *Spec) Validate() error {
	if len(s.Layers) == 0 {
		return errors.New("the model has no layers")
	}
	if _, err := s.named(); err != nil {
		return err
	}
	if err := validClipping(s.Loss, s.ClipProbabilities); err != nil {
		return err
	}
	if len(s.Outputs) > 0 {
		return s.validOutputs()
	}
	if losses[s.Loss].labels.ComparesTexts() && len(s.Metrics) > 0 {
		return field.Check(false, "metrics", s.Metrics, "none with the loss %s; dlnode eval computes its scores", s.Loss)
	}
	return cmp.Or(field.OneOf("loss", s.Loss, Losses()...), validMetrics(s.Metrics), validSmoothing(s.Loss, s.LabelSmoothing), validWeights(s.ClassWeights))
}

// validOutputs checks the losses of several outputs.
func (s *Spec) validOutputs() error {
	if s.Loss != "" || len(s.Metrics) > 0 || len(s.ClassWeights) > 0 || s.LabelSmoothing != 0 {
		return errors.New("loss, metrics, class_weight and label_smoothing must be set per output, not for the whole model, when outputs is set")
	}
	for _, o := range s.Outputs {
		positive := field.Check(o.LossWeight >= 0 && float32(o.LossWeight) <= math.MaxFloat32, "loss_weight", o.LossWeight, "a number above 0")
		err := cmp.Or(field.OneOf("loss", o.Loss, Losses()...), validMetrics(o.Metrics), positive,
			validSmoothing(o.Loss, o.LabelSmoothing), validClipping(o.Loss, o.ClipProbabilities),
			validWeights(o.ClassWeights))
		if err != nil {
			return fmt.Errorf("output %s: %w", o.Layer, err)
		}
	}
	return nil
}

func validMetrics(metrics []string) error {
	for i, name := range metrics {
		err := cmp.Or(field.OneOf("metric", MetricKind(name), Metrics()...), CheckMetricArgument("metric", name))
		if err != nil {
			return err
		}
		if slices.Contains(metrics[:i], name) {
			return fmt.Errorf("metric %q is listed twice", name)
		}
	}
	return nil
}

func validSmoothing(loss string, share float64) error {
	ok := share == 0 || losses[loss].fused() && share > 0 && share < 1
	return field.Check(ok, "label_smoothing", share, "0, or a fraction below 1 with a cross-entropy loss; the loss is %s", loss)
}

func validClipping(loss string, clips bool) error {
	return field.Check(!clips || losses[loss].fused(), "clip_probabilities", clips, "false without a cross-entropy")
}

func validWeights(classes []float64) error {
	for i, w := range classes {
		ok := w >= 0 && float32(w) <= math.MaxFloat32
		if err := field.Check(ok, fmt.Sprintf("class_weight[%d]", i), w, "a number of at least 0"); err != nil {
			return err
		}
	}
	return nil
}

// validate checks layers and the layers in them.
func validate(field string, layers []namedLayer) error {
	for _, l := range layers {
		err := cmp.Or(l.spec.Validate(), checkName(placeOf(l.spec).Name))
		if block, ok := l.spec.(*Block); ok && err == nil {
			_, err = checkLayers(blockField, block.Layers)
		}
		if err != nil {
			return l.wrap(field, err)
		}
		for j, p := range parts(l.spec) {
			if err := validate(p.Field, l.parts[j]); err != nil {
				return l.wrap(field, err)
			}
		}
	}
	return nil
}

// namedLayer is a layer with its name, and those of the layers in it.
type namedLayer struct {
	spec   LayerSpec
	name   string
	index  int  // in its list
	frozen bool // its weights are not trained
	parts  [][]namedLayer
}

// freeze freezes a layer and the layers in it.
func (l *namedLayer) freeze() {
	l.frozen = true
	for _, part := range l.parts {
		for i := range part {
			part[i].freeze()
		}
	}
}

// named checks the layers and returns them with their names.
func (s *Spec) named() ([]namedLayer, error) {
	layers, err := checkLayers("", s.Layers)
	if err == nil {
		err = s.inOrder(layers)
	}
	if err == nil && s.Lora != nil {
		err = s.Lora.freeze(layers)
	}
	for i := 0; i < len(layers) && s.Frozen && s.Lora == nil; i++ {
		layers[i].freeze()
	}
	if err != nil || s.TrainableFrom == "" {
		return layers, err
	}
	names := make([]string, len(layers))
	for i, l := range layers {
		names[i] = l.name
	}
	first := slices.Index(names, s.TrainableFrom)
	if block := slices.IndexFunc(layers, func(l namedLayer) bool { return l.holds(s.TrainableFrom) }); block >= 0 {
		return nil, field.Check(false, "trainable_from", s.TrainableFrom, "%s, the enclosing layer, which is trained or frozen as a whole", names[block])
	}
	if first < 0 {
		return nil, field.OneOf("trainable_from", s.TrainableFrom, names...)
	}
	for i := range layers[:first] {
		layers[i].freeze()
	}
	return layers, nil
}

// holds reports whether a layer with a name is inside l.
func (l namedLayer) holds(name string) bool {
	return slices.ContainsFunc(l.parts, func(part []namedLayer) bool {
		return slices.ContainsFunc(part, func(inside namedLayer) bool { return inside.name == name || inside.holds(name) })
	})
}

// inOrder returns an error for a layer that takes the output of a later one. Inputs of the data may have the names of layers.
func (s *Spec) inOrder(layers []namedLayer) error {
	for i, l := range layers {
		for _, name := range placeOf(l.spec).Inputs.List() {
			ofData := name == wholeSample || slices.ContainsFunc(s.Inputs, func(in Input) bool { return in.Name == name })
			if !ofData && slices.ContainsFunc(layers[i+1:], func(later namedLayer) bool { return later.name == name }) {
				return l.wrap("", field.Check(false, "inputs", name, "an earlier layer: %s comes later in the list", name))
			}
		}
	}
	return nil
}

func (l namedLayer) wrap(field string, err error) *LayerError {
	return &LayerError{field, l.index, l.name, l.spec.Kind(), err}
}

// checkLayers validates layers, and gives each the name in its spec, or one as Keras does:
// dense, dense_1, dense_2. A name may occur once in the whole model or block.
func checkLayers(field string, layers []LayerSpec) ([]namedLayer, error) {
	n := namer{count: map[string]int{}, taken: map[string]int{}}
	named, err := n.layers(field, layers, -1)
	if err != nil {
		return nil, err
	}
	return named, validate(field, named)
}

type namer struct {
	count map[string]int // layers of a kind so far
	taken map[string]int // the outermost layer that has a name, counted from 1
}

// layers names a list of layers. top is the index of the outermost layer that it is in, -1 for
// the outermost list itself.
func (n *namer) layers(field string, layers []LayerSpec, top int) ([]namedLayer, error) {
	out := make([]namedLayer, len(layers))
	for i, l := range layers {
		if l == nil {
			return nil, &LayerError{field, i, "?", "?", errors.New("the layer is missing")}
		}
		at := top
		if top < 0 {
			at = i
		}
		out[i] = namedLayer{spec: l, name: n.name(l), index: i, frozen: !commonOf(l).Trainable || isAdapted(l)}
		if first, twice := n.taken[out[i].name]; twice {
			return nil, out[i].wrap(field, fmt.Errorf("the name is already used by layer %d", first))
		}
		n.taken[out[i].name] = at + 1
		for _, p := range parts(l) {
			named, err := n.layers(p.Field, p.Layers, at)
			if err != nil {
				return nil, out[i].wrap(field, err)
			}
			out[i].parts = append(out[i].parts, named)
		}
	}
	return out, nil
}

func (n *namer) name(l LayerSpec) string {
	if name := placeOf(l).Name; name != "" {
		return name
	}
	count := n.count[l.Kind()]
	n.count[l.Kind()]++
	if count == 0 {
		return l.Kind()
	}
	return fmt.Sprintf("%s_%d", l.Kind(), count)
}

// LayerError is an error in one layer.
type LayerError struct {
	Field string // the field of the enclosing layer that holds it; "" for a top-level layer
	Index int    // index in that list, from 0
	Name  string // as in the summary
	Kind  string
	Err   error // another *LayerError if the error is in a nested layer
}

// Error returns the message, in which layers are numbered from 1.
func (e *LayerError) Error() string {
	return fmt.Sprintf("layer %d (%s): %s", e.Index+1, e.Name, strings.ReplaceAll(e.Err.Error(), "\n", "; "))
}

// Unwrap returns the cause.
func (e *LayerError) Unwrap() error { return e.Err }

// Path returns the path of the innermost layer in a job file, relative to the model, such as "[2].residual.layers[0]".
func (e *LayerError) Path() string {
	path := fmt.Sprintf("%s[%d]", e.Field, e.Index)
	if e.Field == layerField {
		path = layerField
	}
	if inner, ok := e.Err.(*LayerError); ok {
		path += "." + e.Kind + "." + inner.Path()
	}
	return path
}

// layerField is the name of a part that is one layer, not a list.
const layerField = "layer"
