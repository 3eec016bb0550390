package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// threeOutputs is a model with outputs that other layers take, too.
func threeOutputs() (Spec, Target) {
	layer := func(units int, activation, name string, inputs ...string) LayerSpec {
		d := NewDense(units, activation)
		d.Name, d.Inputs = name, NamesOf(inputs...)
		return d
	}
	return Spec{
		Layers: []LayerSpec{
			layer(5, "tanh", "trunk"), layer(2, "linear", "price"), layer(3, "softmax", "kind", "trunk"),
			&Concat{Place: Place{Inputs: "price, kind, trunk"}}, layer(1, "sigmoid", "sold"),
		},
		Outputs: []Output{
			{Layer: "price", Loss: meanSquared, LossWeight: 0.25, Metrics: []string{meanAbsolute}, Target: Target{Len: 2}},
			{Layer: "kind", Loss: sparseCE, Metrics: []string{accuracy, ConfusionMatrix}, Target: Target{Len: 1, Classes: 3}},
			{Layer: "sold", Loss: binaryCE, LossWeight: 2, Metrics: []string{auc}, Target: Target{Len: 1, Classes: 2}},
		},
	}, Target{Len: 4}
}

func TestLossesOfSeveralOutputsAreAddedUp(t *testing.T) {
	spec, target := threeOutputs()
	m := mustBuild(t, spec, []int{4}, target)
	const n = 3
	b := &Batch{N: n, X: someFloats(1, 4*n), Y: []float32{0.5, -1, 2, 1, 0.25, 3, 0, 0, 1, 1, 1, 1}, W: []float32{1, 0.5, 2}, IDs: []uint64{1, 2, 3}}
	params, grads := someFloats(2, m.NumParams()), make([]float32, m.NumParams())
	w := m.NewWorkspace(n + 2) // the last microbatch of a step may be smaller
	out := w.Forward(params, b, Key{}, true)
	if len(out) != 6*n || m.OutputLen() != 6 {
		t.Fatalf("%d outputs for %d samples", len(out), n)
	}
	w.Backward(params, grads, nil)

	losses := func(p []float64) (sum float64, each [][3]float64) {
		for i := range n {
			tw := &batchTwin{params: p}
			tw.run(spec.Layers, [][]float64{widen(row(b.X, i, 4))}, []int{4})
			y := widen(row(b.Y, i, 4))
			l := [3]float64{
				loss64(meanSquared, tw.outputs["price"].y[0], y[:2]), loss64(sparseCE, tw.outputs["kind"].y[0], y[2:3]), loss64(binaryCE, tw.outputs["sold"].y[0], y[3:]),
			}
			for k := range l {
				l[k] *= float64(b.W[i])
			}
			each, sum = append(each, l), sum+l[0]/4+l[1]+2*l[2]
		}
		return sum, each
	}
	p := widen(params)
	_, want := losses(p)
	for i := range n {
		if got, want := w.Losses()[i], want[i][0]/4+want[i][1]+2*want[i][2]; math.Abs(got-want) > 1e-6 {
			t.Errorf("loss of sample %d is %v, want %v", i, got, want)
		}
		for k, metric := range []int{0, 2, 5} {
			if got, want := w.MetricValues(metric)[i], want[i][k]; math.Abs(got-want) > 1e-6 {
				t.Errorf("%s of sample %d is %v, want %v", m.Metrics()[metric].Name, i, got, want)
			}
		}
	}
	const h = 1.0 / (1 << 18)
	for i, v := range p {
		p[i] = v + h
		up, _ := losses(p)
		p[i] = v - h
		down, _ := losses(p)
		p[i] = v
		if want := (up - down) / (2 * h); math.Abs(float64(grads[i])-want) > 1e-5 {
			t.Errorf("gradient %d is %v, want %v", i, grads[i], want)
		}
	}
	var names []string
	for _, metric := range m.Metrics() {
		names = append(names, metric.Name)
	}
	if diff := cmp.Diff([]string{"price_loss", "price_mean_absolute_error", "kind_loss", "kind_accuracy", "kind_confusion_matrix", "sold_loss", "sold_auc"}, names); diff != "" {
		t.Errorf("names of metrics: %s", diff)
	}
}

func TestOutputsThatDoNotFitAreRejected(t *testing.T) {
	for want, change := range map[string]func(*Spec){
		"output prize: the model has no layer with this name":                    func(s *Spec) { s.Outputs[0].Layer = "prize" },
		"output price: loss mean_squared_error expects one label value per unit": func(s *Spec) { s.Outputs[0].Target.Len = 1 },
		"output kind: loss binary_crossentropy is computed from logits":          func(s *Spec) { s.Outputs[1].Loss = binaryCE },
		"output price: the layer is already an output":                           func(s *Spec) { s.Outputs[1] = s.Outputs[0] },
		"output sold: loss_weight: -1":                                           func(s *Spec) { s.Outputs[2].LossWeight = -1 },
		"must be set per output":                                                 func(s *Spec) { s.Loss = meanSquared },
		"labels have length 4, but the outputs need 3":                           func(s *Spec) { s.Outputs = s.Outputs[:2] },
	} {
		spec, target := threeOutputs()
		spec.Outputs = slices.Clone(spec.Outputs)
		change(&spec)
		if _, err := Build(spec, []int{4}, target); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// Labels and weights of classes belong to an output: a model of two has the losses and gradients of two models with one.
func TestEachOutputHasItsLabelsAndWeights(t *testing.T) {
	const n = 3
	output := func(name string, units int) *Dense {
		d := NewDense(units, "softmax")
		d.Name, d.Inputs = name, "input"
		return d
	}
	both := Spec{Layers: []LayerSpec{output("a", 2), output("b", 3)}, Outputs: []Output{
		{Layer: "a", Loss: sparseCE, Target: Target{Len: 1, Classes: 2}, ClassWeights: []float64{0.5, 3}},
		{Layer: "b", Loss: sparseCE, Target: Target{Len: 1, Classes: 3}, LabelSmoothing: 0.2, ClassWeights: []float64{1, 2, 4}},
	}}
	x, labels := someFloats(1, 4*n), [][]float32{{0, 1, 1}, {2, 0, 1}}
	run := func(spec Spec, y []float32, target Target, params []float32) (losses []float64, grads []float32) {
		m := mustBuild(t, spec, []int{4}, target)
		w, grads := m.NewWorkspace(n), make([]float32, m.NumParams())
		w.Forward(params[:m.NumParams()], &Batch{N: n, X: x, Y: y, IDs: make([]uint64, n)}, Key{}, true)
		losses = slices.Clone(w.Losses())
		w.Backward(params[:m.NumParams()], grads, nil)
		return losses, grads
	}
	params := someFloats(2, 4*5+5)
	got, grads := run(both, []float32{0, 2, 1, 0, 1, 1}, Target{Len: 2}, params)
	for i, o := range both.Outputs {
		one := Spec{Layers: both.Layers[i : i+1], Loss: o.Loss, LabelSmoothing: o.LabelSmoothing, ClassWeights: o.ClassWeights}
		losses, own := run(one, labels[i], o.Target, params)
		if !slices.Equal(own, grads[:len(own)]) {
			t.Errorf("output %s has the gradient %v, want %v", o.Layer, grads[:len(own)], own)
		}
		params, grads = params[len(own):], grads[len(own):]
		for k := range got {
			got[k] -= losses[k]
		}
	}
	for k, rest := range got {
		if math.Abs(rest) > 1e-12 {
			t.Errorf("the loss of sample %d is that of both outputs and %v", k, rest)
		}
	}
}
