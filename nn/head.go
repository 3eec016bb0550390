package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Output describes one output of a multi-output model, with its own loss.
type Output struct {
	Layer      string   // name of the layer that produces the output
	Loss       string   // one of [Losses]
	LossWeight float64  // weight of this loss in the total loss; 0 means 1
	Metrics    []string // reported as LAYER_METRIC, along with LAYER_loss
	Target     Target   // its part of the label; the parts are concatenated in the order of the outputs

	LabelSmoothing    float64   // as in [Spec]
	ClassWeights      []float64 // as in [Spec]
	ClipProbabilities bool      // as in [Spec]

	Decision Decision      // as in [Spec]
	Scales   []TargetScale // as in [Spec]
	Floors   []float32     // as in [Spec]
}

// head is an output of a model with its loss. Most models have one.
type head struct {
	name   string // of the layer; "" if the model has one output
	stage  int    // whose output it is
	end    string // name of the last operation
	shape  []int
	output int // values of a sample
	at     int // where they begin in the model's output

	loss       string
	lossKind   lossKind
	lossWeight float64 // weight of the loss
	target     Target
	targetAt   int    // where its part of a label begins
	sizedBy    string // what sets the number of units, if that is not the last layer; "" if it is
	steps      int    // timesteps or pixels, if each has a label; else 1
	units      int    // values for one label: output/steps
	mask       int    // of these steps, as in builder
	padded     bool   // labels may be padding, as in Spec.Padded

	inLogits  bool      // the gradient of the loss overwrites the logits, since outputs may be wide
	smoothing float64   // label smoothing
	weights   []float64 // of classes; nil: none
	floors    []float32 // as in Spec

	clips        bool // Spec.ClipProbabilities
	followsKeras bool // Spec.Keras
	followsJAX   bool // Spec.Keras, and Spec.KerasBackend names no other backend

	scoring
}

// p and y return the head's part of an output and of a label.
func (h *head) p(out []float32) []float32   { return out[h.at : h.at+h.output : h.at+h.output] }
func (h *head) y(label []float32) []float32 { return label[h.targetAt : h.targetAt+h.target.Len] }

// addHeads sets the outputs of a model whose layers are complete.
func (b *builder) addHeads(spec Spec, target Target) error {
	if len(spec.Outputs) == 0 {
		h := &head{loss: spec.Loss, lossWeight: 1, target: target, smoothing: spec.LabelSmoothing, weights: slices.Clone(spec.ClassWeights)}
		h.floors, h.clips = slices.Clone(spec.Floors), spec.ClipProbabilities
		return b.addHead(h, len(b.m.stages)-1)
	}
	for _, o := range spec.Outputs {
		h := &head{name: o.Layer, loss: o.Loss, lossWeight: o.LossWeight, target: o.Target, smoothing: o.LabelSmoothing, weights: slices.Clone(o.ClassWeights)}
		h.floors, h.clips = slices.Clone(o.Floors), o.ClipProbabilities
		if h.lossWeight == 0 {
			h.lossWeight = 1
		}
		i, ok := b.stageOf[o.Layer]
		if !ok {
			return fmt.Errorf("output %s: the model has no layer with this name", o.Layer)
		}
		if err := b.addHead(h, i); err != nil {
			return fmt.Errorf("output %s: %w", o.Layer, err)
		}
	}
	if n := b.m.TargetLen(); n != target.Len {
		return fmt.Errorf("labels have length %d, but the outputs need %d in total", target.Len, n)
	}
	return nil
}

// addHead adds the output of a stage, if its loss and the labels fit.
func (b *builder) addHead(h *head, stage int) error {
	s := b.m.stages[stage]
	h.stage, h.end, h.shape, h.output, h.at = stage, s.end, s.shape, s.width, b.m.output
	h.followsKeras = b.keras
	h.followsJAX = b.keras && (b.backend == "" || b.backend == jaxBackend)
	h.lossKind = h.kindOfLoss()
	if err := b.divideIntoSteps(h, s); err != nil {
		return err
	}
	h.sizedBy = s.chain.sizedBy()
	for _, other := range b.m.heads {
		h.targetAt += other.target.Len
		if other.stage == stage {
			return errors.New("the layer is already an output")
		}
	}
	fit := (*head).fitLoss
	if h.lossKind.labels.ComparesTexts() {
		fit = b.m.fitSiamese
	}
	if err := fit(h); err != nil {
		return fmt.Errorf("loss %s %w", h.loss, err)
	}
	if err := h.fitWeights(); err != nil {
		return fmt.Errorf("loss %s %w", h.loss, err)
	}
	if h.floors != nil && len(h.floors) != h.output {
		return fmt.Errorf("the output has %d values, but its targets have %d", h.output, len(h.floors))
	}
	if err := s.checkSoftmax(h, b.numerics); err != nil {
		return err
	}
	s.keepLogits(h)
	if h.weighsSteps() {
		b.m.weighed = append(b.m.weighed, h)
	}
	b.m.heads = append(b.m.heads, h)
	b.m.output += h.output
	return nil
}

// raiseToFloors applies [Spec.Floors] to the outputs of a batch.
func (m *Model) raiseToFloors(out []float32) {
	for _, h := range m.heads {
		for j, floor := range h.floors {
			for i := h.at + j; i < len(out); i += m.output {
				if out[i] < floor {
					out[i] = floor
				}
			}
		}
	}
}

// checkSoftmax returns an error if a reshape has separated the classes of the softmax that a loss includes.
// Runs of older versions may have such a model if each sample has one label or class IDs, and must still open.
func (s *stage) checkSoftmax(h *head, version int) error {
	mayBeStored := numerics.ReshapedSoftmax.In(version) && !h.followsKeras && (len(h.shape) == 1 || h.target.Sequence)
	if !h.lossKind.fused() || mayBeStored {
		return nil
	}
	if p, ok := s.chain.plans[len(s.chain.plans)-1].(softmax); ok && p.width != h.units {
		const text = "loss %s compares %d classes, but the softmax has %d units: flatten or reshape before the softmax"
		return fmt.Errorf(text, h.loss, h.units, p.width)
	}
	return nil
}

// keepLogits keeps the last activation from running in place if the loss is computed from its input.
func (s *stage) keepLogits(h *head) {
	if !h.lossKind.fused() {
		return
	}
	last := &s.chain.plans[len(s.chain.plans)-1]
	switch p := (*last).(type) {
	case softmax:
		p.inPlace = false
		*last = p
		before := len(s.chain.plans) - 2
		h.inLogits = p.spare
		if p.spare && before >= 0 && s.chain.gradients[before] > 0 {
			s.chain.gradients[before] -= s.width // which Workspace.grad need not hold
		}
	case pointwise:
		p.inPlace = false
		*last = p
	}
}

// tooFewUnits returns the error for an output with fewer units than classes.
func (h *head) tooFewUnits(units int) error {
	if h.sizedBy != "" {
		return fmt.Errorf("needs at least one unit per class, got %d classes and %d units: set %s to %[1]d", h.target.Classes, units, h.sizedBy)
	}
	return fmt.Errorf("needs at least one unit per class, got %d classes and %d units", h.target.Classes, units)
}

// fitLoss checks that the final activation, the loss and the labels are compatible.
func (h *head) fitLoss() error {
	if t := h.target; h.lossKind.labels == ClassLabels && t.Classes == 0 && t.Len > 1 && len(h.shape) == 2 && t.Len == h.shape[0] {
		return fmt.Errorf("got %d labels per sample, but the data has no classes: for one label per timestep, set classes to the number of classes", t.Len)
	}
	end := h.end
	needsOneAxis := len(h.shape) > 1 && !h.target.Sequence && h.target.Len != h.output
	if end == "softmax" && needsOneAxis {
		end = fmt.Sprintf("softmax over the last axis of %s (add a flatten layer before it)", shapeString(h.shape))
	}
	if want := h.lossKind.activation; want != "" && want != end {
		return fmt.Errorf("is computed from logits and needs the model to end with %s, but it ends with %s", want, end)
	}
	switch kind, t := h.lossKind.labels, h.target; {
	case t.Sequence && kind != ClassLabels:
		return fmt.Errorf("does not support one class label per timestep: use %s", sparseCE)
	case t.Sequence && (len(h.shape) < 2 || h.steps != t.Len):
		return fmt.Errorf("got labels for %d timesteps and outputs of shape %s, expected [%d, classes]", t.Len, shapeString(h.shape), t.Len)
	case t.Sequence && t.Classes > h.units:
		return h.tooFewUnits(h.units)
	case t.Sequence:
		return nil
	case kind == ClassLabels && t.Len != 1:
		return fmt.Errorf("expects one integer class label, got labels of length %d: use %s for one-hot labels", t.Len, categoricalCE)
	case kind == ClassLabels && h.clips && needsOneAxis:
		return h.tooManyAxes()
	case kind == ClassLabels && t.Classes > h.output:
		return h.tooFewUnits(h.output)
	case kind == ClassLabels:
		return nil
	case kind == OneHotLabels && t.Len == 1:
		return fmt.Errorf("expects one-hot labels, got integer class labels: use %s", sparseCE)
	case kind == BinaryLabels && t.Len == 1 && t.Classes > 2:
		return fmt.Errorf("expects 2 classes, got %d: use %s for more than 2 classes", t.Classes, sparseCE)
	case needsOneAxis:
		return h.tooManyAxes()
	}
	return wantEqualLengths(h)
}

// tooManyAxes returns the error for an output with several axes whose labels have another size.
func (h *head) tooManyAxes() error {
	return fmt.Errorf("got outputs of shape %s and labels of length %d: add a flatten layer, or label each position",
		shapeString(h.shape), h.target.Len)
}

// wantEqualLengths checks that outputs and labels can be compared one by one.
func wantEqualLengths(h *head) error {
	if h.target.Len != h.output {
		return fmt.Errorf("expects one label value per unit, got labels of length %d and %d units", h.target.Len, h.output)
	}
	return nil
}

// fitWeights checks that there is a weight for every class.
func (h *head) fitWeights() error {
	if len(h.weights) == 0 {
		return nil
	}
	classes := h.classes()
	switch kind := h.lossKind.labels; {
	case h.target.Sequence:
		return errors.New("does not support class_weight with one class label per timestep")
	case h.steps > 1:
		return fmt.Errorf("does not support class_weight with outputs of shape %s", shapeString(h.shape))
	case h.followsKeras && !kind.ComparesTexts(): // any label has a class, and any class has a weight
		return nil
	case kind == BinaryLabels && h.target.Len == 1:
		classes = 2
	case kind == ClassLabels, kind == OneHotLabels:
	default:
		return fmt.Errorf("does not support class_weight, which requires single-label classification: %s, %s, or %s with one unit", sparseCE, categoricalCE, binaryCE)
	}
	if len(h.weights) != classes {
		return fmt.Errorf("expects one class_weight per class, got %d weights and %d classes", len(h.weights), classes)
	}
	return nil
}

// weight returns the class weight of a sample. As in Keras, a single number is rounded to the nearest class, and a
// class without a weight has the weight 1.
func (h *head) weight(y []float32) float64 {
	class := float64(argmax(y))
	if len(y) == 1 {
		class = math.RoundToEven(float64(y[0]))
	}
	if class >= 0 && class < float64(len(h.weights)) {
		return h.weights[int(class)]
	}
	return 1
}

// classes returns the number of classes.
func (h *head) classes() int {
	if h.target.Classes > 0 {
		return h.target.Classes
	}
	return h.units
}

// headOp is a head with its buffers.
type headOp struct {
	*head
	of loss
}

// packsOutputs reports whether the last stage leaves out masked timesteps: see Spec.SparseSteps.
func (w *Workspace) packsOutputs() bool {
	return w.predicts && w.m.sparse && len(w.m.heads) == 1 && w.m.heads[0].mask >= 0
}

// outputs returns the model's output, [n, OutputLen]: the concatenated outputs of all heads.
func (w *Workspace) outputs() []float32 {
	if w.siamese != nil {
		return w.siamese.normalize(w.stages[w.heads[0].stage].y)
	}
	if h := w.heads[0]; w.packsOutputs() {
		out, time := w.joined[:w.n*h.output], timeAxis{h.mask, h.steps}
		clear(out)
		for i := range w.n {
			steps, _ := time.stored(w, i)
			copy(out[i*h.output+steps.lo*h.units:], time.sample(w, w.stages[h.stage].y, i, h.units))
		}
		return out
	}
	if len(w.heads) == 1 {
		return w.stages[w.heads[0].stage].y
	}
	out := w.joined[:w.n*w.m.output]
	for _, h := range w.heads {
		place(out, w.stages[h.stage].y, h.at, w.m.output, h.output)
	}
	return out
}

// lossGradient returns the gradient of a head's losses with respect to its output or its logits.
func (w *Workspace) lossGradient(h *headOp) []float32 {
	w.last = 0
	var d []float32
	if h.inLogits {
		d = w.stages[h.stage].lastOp().(*softmax).x[:w.n*h.output]
	} else {
		d = w.otherGrad(w.n * h.output)
	}
	if w.siamese != nil {
		w.siamese.gradient(w, d)
		return d
	}
	pass(w, w.n, h, d, nil, (*headOp).gradient)
	return d
}

func (h *headOp) gradient(p part) {
	w := p.w
	for i := p.lo; i < p.hi; i++ {
		out := row(w.out, i, w.m.output)
		label := row(w.y, i, w.labels)
		d := row(p.dst, i, h.output)
		h.of.gradient(i, h.p(out), h.y(label), d)
		w.weigh(h.head, i, d)
	}
}

// CheckTarget checks that one label, [TargetLen], is valid for the model's losses. Forward does not check labels, so the code that
// loads data must call CheckTarget.
func (m *Model) CheckTarget(y []float32) error {
	if len(y) != m.TargetLen() {
		return fmt.Errorf("label has %d values, want %d", len(y), m.TargetLen())
	}
	for _, h := range m.heads {
		if err := h.checkTarget(h.y(y)); err != nil && h.name != "" {
			return fmt.Errorf("output %s: %w", h.name, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (h *head) checkTarget(y []float32) error {
	switch kind := h.lossKind.labels; {
	case kind == ClassLabels:
		for _, c := range y {
			if h.padded && c == padding {
				continue
			}
			if err := h.checkClass(c); err != nil {
				return err
			}
		}
		return nil
	case h.followsKeras: // which applies its formulas to any numbers
	case kind == OneHotLabels:
		return h.checkDistributions(y)
	case kind == BinaryLabels:
		return checkRange(y, 0, 1, "a number from 0 to 1")
	}
	return checkRange(y, -math.MaxFloat32, math.MaxFloat32, "a finite number")
}

func (h *head) checkDistributions(y []float32) error {
	if h.steps == 1 {
		return checkDistribution(y)
	}
	for t := range h.steps {
		step := row(y, t, h.units)
		if slices.Min(step) == 0 && slices.Max(step) == 0 { // padding, or no class
			continue
		}
		if err := checkDistribution(step); err != nil {
			return fmt.Errorf("position %d: %w", t, err)
		}
	}
	return nil
}

func (h *head) checkClass(c float32) error {
	classes := h.classes()
	if !(c >= 0 && c < float32(classes)) || float32(int(c)) != c {
		return fmt.Errorf("label is %v, but must be a class index from 0 to %d", c, classes-1)
	}
	return nil
}

// Regression reports whether all losses of the spec are regression losses.
func (s *Spec) Regression() bool {
	if len(s.Outputs) == 0 {
		return Regression(s.Loss)
	}
	return !slices.ContainsFunc(s.Outputs, func(o Output) bool { return !Regression(o.Loss) })
}
