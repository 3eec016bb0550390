package nn

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// For Spec.Keras, see TestLossesAndMetricsEqualKeras in package step.
func TestOneHotStepsEqualSparseSteps(t *testing.T) {
	results := func(loss string, target Target, y ...float32) []float64 {
		spec := afterMask(NewDense(2, "softmax"))
		spec.Loss, spec.Metrics, spec.PoolSteps = loss, []string{accuracy, f1Macro, "recall(0.4)"}, true
		m, err := Build(spec, []int{3}, target)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.CheckTarget(y); err != nil {
			t.Fatal(err)
		}
		params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
		for i := range params {
			params[i] = float32(i%5-2) / 3
		}
		w := m.NewLossWorkspace(1)
		w.Forward(params, &Batch{N: 1, X: []float32{4, 0, 2}, Y: y, IDs: []uint64{0}}, Key{}, true)
		w.Backward(params, grads, nil)
		all := append(widen(grads), w.Losses()...)
		for i, metric := range m.Metrics() {
			all = append(all, metric.Value(sumMarks(metric, w.Marks(i)), 1))
		}
		return all
	}
	want := results(sparseCE, Target{Len: 3, Classes: 2, Sequence: true}, 1, 1, 0)
	for i, got := range results(categoricalCE, Target{Len: 6}, 0, 1, 0, 0, 1, 0) {
		if !(math.Abs(got-want[i]) < 1e-6) {
			t.Errorf("result %d is %v, want %v", i, got, want[i])
		}
	}
}

func TestErrorsOfStepsAndTheirMetrics(t *testing.T) {
	for want, change := range map[string]func(*Spec){
		"does not support masked timesteps":      func(s *Spec) { s.Metrics = []string{rootMeanSquared} },
		"class_weight with outputs of shape 3x2": func(s *Spec) { s.ClassWeights = []float64{1, 2} },
		"a threshold from 0 to 1":                func(s *Spec) { s.Metrics = []string{"recall(2)"} },
		"as in precision(0.3)":                   func(s *Spec) { s.Metrics = []string{"precision(0.3"} },
		"a number of classes of at least 1":      func(s *Spec) { s.Metrics = []string{topK + "(1.5)"} },
		"auc, which has no argument":             func(s *Spec) { s.Metrics = []string{"auc(3)"} },
		"false without a cross-entropy":          func(s *Spec) { s.Loss, s.ClipProbabilities = huber, true },
		"reshape before the softmax":             func(s *Spec) { s.Layers = append(s.Layers, NewReshape(2, 3)) },
		"data with unlabeled timesteps":          func(s *Spec) { s.Keras, s.Padded = true, true },
	} {
		spec := afterMask(NewDense(2, "softmax"))
		spec.Loss = categoricalCE
		change(&spec)
		if _, err := Build(spec, []int{3}, Target{Len: 6}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got the error %v, want %s", err, want)
		}
	}
}

func TestAReshapedSoftmaxBuildsOnlyInOlderRuns(t *testing.T) {
	for name, c := range map[string]struct {
		reshape LayerSpec
		loss    string
		target  Target
	}{
		"a one-hot label":      {NewReshape(6), categoricalCE, Target{Len: 6}},
		"a class":              {NewFlatten(), sparseCE, Target{Len: 1, Classes: 2}},
		"a class per timestep": {NewReshape(2, 3), sparseCE, Target{Len: 2, Classes: 3, Sequence: true}},
	} {
		spec := Spec{Layers: []LayerSpec{NewDense(2, "softmax"), c.reshape}, Loss: c.loss}
		_, err := Build(spec, []int{3, 4}, c.target)
		if want := "the softmax has 2 units: flatten or reshape before"; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v, want %s", name, err, want)
		}
		spec.Numerics = 12
		if _, err := Build(spec, []int{3, 4}, c.target); err != nil {
			t.Errorf("%s in an older run: %v", name, err)
		}
	}
}

func TestAReshapeThatKeepsTheClassesMayFollowASoftmax(t *testing.T) {
	spec := Spec{Layers: []LayerSpec{NewDense(2, "softmax"), NewFlatten()}, Loss: sparseCE}
	mustBuild(t, spec, []int{1, 4}, Target{Len: 1, Classes: 2})
	spec.Layers[1] = NewReshape(6, 2)
	mustBuild(t, spec, []int{2, 3, 4}, Target{Len: 6, Classes: 2, Sequence: true})
}
