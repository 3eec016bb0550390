package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Output is an output of a model that has several, each with a loss of its own.
type Output struct {
	Layer      string   // whose output it is
	Loss       string   // one of [Losses]
	LossWeight float64  // the factor of its loss in that of the model; 0 stands for 1
	Metrics    []string // reported as LAYER_METRIC, beside LAYER_loss
	Target     Target   // its part of a label; parts lie one after the other

	LabelSmoothing float64   // as in [Spec]
	ClassWeights   []float64 // likewise
}

// head is an output of a model with its loss. Most models have one.
type head struct {
	name   string // of the layer; "" if the model has one output
	stage  int    // whose output it is
	end    string // name of the last operation
	shape  []int
	output int // values of a sample
	at     int // where they begin in the model's output

	loss     string
	lossKind lossKind
	share    float64 // factor of the loss
	target   Target
	targetAt int    // where its part of a label begins
	sizedBy  string // what sets the number of units, if that is not the last layer; "" if it is
	steps    int    // of a sequence whose steps have a label each; else 1
	units    int    // values for one label: output/steps
	mask     int    // of these steps, as in builder

	inLogits  bool      // the gradient of the loss takes the place of the logits, since outputs may be wide
	smoothing float64   // share of a label
	weights   []float64 // of classes; nil: none
}

// p and y return the head's part of an output and of a label.
func (h *head) p(out []float32) []float32   { return out[h.at : h.at+h.output : h.at+h.output] }
func (h *head) y(label []float32) []float32 { return label[h.targetAt : h.targetAt+h.target.Len] }

// step returns the part of an output, and of a label, for step t. Outputs that are no sequence have one step.
func (h *head) step(p, y []float32, t int) (pt, yt []float32) {
	if !h.target.Sequence {
		return p, y
	}
	return row(p, t, h.units), y[t : t+1]
}

// skips reports whether a step with a label counts for nothing.
func (h *head) skips(y []float32) bool { return h.mask >= 0 && y[0] == padding }

// meanOf returns the mean of a number over the steps that count.
func (h *head) meanOf(number func(p, y []float32) float64, p, y []float32) float64 {
	if !h.target.Sequence {
		return number(p, y)
	}
	var sum float64
	for t := range h.steps {
		if pt, yt := h.step(p, y, t); !h.skips(yt) {
			sum += number(pt, yt)
		}
	}
	return quotient(sum, float64(countedSteps(y)))
}

// addHeads sets the outputs of a model whose layers are complete.
func (b *builder) addHeads(spec Spec, target Target) error {
	if len(spec.Outputs) == 0 {
		h := &head{loss: spec.Loss, share: 1, target: target, smoothing: spec.LabelSmoothing, weights: slices.Clone(spec.ClassWeights)}
		return b.addHead(h, len(b.m.stages)-1)
	}
	for _, o := range spec.Outputs {
		h := &head{name: o.Layer, loss: o.Loss, share: o.LossWeight, target: o.Target, smoothing: o.LabelSmoothing, weights: slices.Clone(o.ClassWeights)}
		if h.share == 0 {
			h.share = 1
		}
		i, ok := b.stageOf[o.Layer]
		if !ok {
			return fmt.Errorf("output %s: no layer of the model has this name", o.Layer)
		}
		if err := b.addHead(h, i); err != nil {
			return fmt.Errorf("output %s: %w", o.Layer, err)
		}
	}
	if n := b.m.TargetLen(); n != target.Len {
		return fmt.Errorf("got labels of length %d, want the %d that the outputs have together", target.Len, n)
	}
	return nil
}

// addHead adds the output of a stage, if its loss and the labels fit.
func (b *builder) addHead(h *head, stage int) error {
	s := b.m.stages[stage]
	h.stage, h.end, h.shape, h.output, h.at = stage, s.end, s.shape, s.width, b.m.output
	h.lossKind, h.steps, h.units, h.mask = losses[h.loss], 1, s.width, -1
	if h.target.Sequence {
		h.units = s.shape[len(s.shape)-1]
		h.steps = s.width / h.units
		if len(s.shape) == 2 { // whose first axis is time
			h.mask = s.mask
		}
	}
	h.sizedBy = s.chain.sizedBy()
	for _, other := range b.m.heads {
		h.targetAt += other.target.Len
		if other.stage == stage {
			return errors.New("it is an output already")
		}
	}
	if err := h.fitLoss(); err != nil {
		return fmt.Errorf("loss %s %w", h.loss, err)
	}
	if err := h.fitWeights(); err != nil {
		return fmt.Errorf("loss %s %w", h.loss, err)
	}
	s.keepLogits(h)
	b.m.heads = append(b.m.heads, h)
	b.m.output += h.output
	return nil
}

// keepLogits makes the last activation leave its input as it is if the loss is computed from that.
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
		if h.inLogits = p.spare; p.spare && before >= 0 && s.chain.gradients[before] > 0 {
			s.chain.gradients[before] -= s.width // which Workspace.grad need not hold
		}
	case pointwise:
		p.inPlace = false
		*last = p
	}
}

// tooFewUnits is the error for outputs that lack a unit for some classes.
func (h *head) tooFewUnits(units int) error {
	if h.sizedBy != "" {
		return fmt.Errorf("got %d classes but %d units, want at least one unit a class: set %s to %[1]d", h.target.Classes, units, h.sizedBy)
	}
	return fmt.Errorf("got %d classes but %d units, want at least one unit a class", h.target.Classes, units)
}

// fitLoss checks that the end of the output, the loss and the labels fit.
func (h *head) fitLoss() error {
	end := h.end
	if end == "softmax" && len(h.shape) > 1 && !h.target.Sequence {
		end = fmt.Sprintf("softmax over the last axis of %s (put flatten before that layer)", shapeString(h.shape))
	}
	if want := h.lossKind.activation; want != "" && want != end {
		return fmt.Errorf("got a model that ends with %s, want %s at the end: the loss is computed from its logits", end, want)
	}
	switch kind, t := h.lossKind.labels, h.target; {
	case t.Sequence && kind != classNumber:
		return fmt.Errorf("got a class number for each step, want %s", sparseCE)
	case t.Sequence && (len(h.shape) < 2 || h.steps != t.Len):
		return fmt.Errorf("got labels for %d steps but outputs of shape %s, want [%d, classes]", t.Len, shapeString(h.shape), t.Len)
	case t.Sequence && t.Classes > h.units:
		return h.tooFewUnits(h.units)
	case t.Sequence:
		return nil
	case kind == classNumber && t.Len != 1:
		return fmt.Errorf("got labels of length %d, want one class number: %s takes one value a class", t.Len, categoricalCE)
	case kind == classNumber && t.Classes > h.output:
		return h.tooFewUnits(h.output)
	case kind == classNumber:
		return nil
	case kind == distribution && t.Len == 1:
		return fmt.Errorf("got class numbers, want one value a class: %s takes class numbers", sparseCE)
	case kind == probabilities && t.Len == 1 && t.Classes > 2:
		return fmt.Errorf("got %d classes, want 2: %s takes more", t.Classes, sparseCE)
	case len(h.shape) != 1:
		return errors.New("got samples of shape " + shapeString(h.shape) + ", want one axis: put flatten before the end")
	}
	return wantEqualLengths(h)
}

// wantEqualLengths checks that outputs and labels can be compared one by one.
func wantEqualLengths(h *head) error {
	if h.target.Len != h.output {
		return fmt.Errorf("got labels of length %d but %d units, want equal numbers", h.target.Len, h.output)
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
		return errors.New("got class_weight, want none: the samples have a class for each step")
	case kind == probabilities && h.target.Len == 1:
		classes = 2
	case kind == classNumber, kind == distribution:
	default:
		return fmt.Errorf("got class_weight, want labels that name a class: %s or %s, or %s of one unit", sparseCE, categoricalCE, binaryCE)
	}
	if len(h.weights) != classes {
		return fmt.Errorf("got %d numbers in class_weight and %d classes, want equal numbers", len(h.weights), classes)
	}
	return nil
}

// weight returns the factor of a sample's loss in training that its class has. Shares of
// two classes are rounded to one of them, as in Keras.
func (h *head) weight(y []float32) float64 {
	if len(y) == 1 {
		return h.weights[int(math.RoundToEven(float64(y[0])))]
	}
	return h.weights[argmax(y)]
}

// classes is the number of classes that a label may name.
func (h *head) classes() int {
	if h.target.Classes > 0 {
		return h.target.Classes
	}
	return h.units
}

// headOp is a head at work.
type headOp struct {
	*head
	of loss
}

// outputs returns the model's output, [n, OutputLen]: those of all heads side by side.
func (w *Workspace) outputs() []float32 {
	if len(w.heads) == 1 {
		return w.stages[w.heads[0].stage].y
	}
	out := w.joined[:w.n*w.m.output]
	for _, h := range w.heads {
		place(out, w.stages[h.stage].y, h.at, w.m.output, h.output)
	}
	return out
}

// lossGradient returns the gradient of a head's losses by its output, or by its logits.
func (w *Workspace) lossGradient(h *headOp) []float32 {
	w.last = 0
	var d []float32
	if h.inLogits {
		d = w.stages[h.stage].lastOp().(*softmax).x[:w.n*h.output]
	} else {
		d = w.otherGrad(w.n * h.output)
	}
	pass(w, w.n, h, d, nil, (*headOp).gradient)
	return d
}

func (h *headOp) gradient(p part) {
	w := p.w
	for i := p.lo; i < p.hi; i++ {
		out, label, d := row(w.out, i, w.m.output), row(w.y, i, w.labels), row(p.dst, i, h.output)
		h.of.gradient(i, h.p(out), h.y(label), d)
		if w.weighted(h.head) {
			kernel.Scale(d, d, float32(w.weight(h.head, i, label)))
		}
		if h.share != 1 {
			kernel.Scale(d, d, float32(h.share))
		}
	}
}

// CheckTarget checks one label, [TargetLen] values as the data has them, against what the
// losses can use. Forward doesn't check labels: the code that loads data has to call this.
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
	switch h.lossKind.labels {
	case classNumber:
		for _, c := range y {
			if err := h.checkClass(c); err != nil {
				return err
			}
		}
		return nil
	case distribution:
		return checkDistribution(y)
	case probabilities:
		return checkRange(y, 0, 1, "a number from 0 to 1")
	}
	return checkRange(y, -math.MaxFloat32, math.MaxFloat32, "a finite number")
}

func (h *head) checkClass(c float32) error {
	classes := h.classes()
	if !(c >= 0 && c < float32(classes)) || float32(int(c)) != c {
		return fmt.Errorf("label is %v, want a class number from 0 to %d", c, classes-1)
	}
	return nil
}

// Regression reports whether all losses of the spec are for numbers, not for classes.
func (s *Spec) Regression() bool {
	if len(s.Outputs) == 0 {
		return Regression(s.Loss)
	}
	return !slices.ContainsFunc(s.Outputs, func(o Output) bool { return !Regression(o.Loss) })
}
