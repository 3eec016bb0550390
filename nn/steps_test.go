package nn

import (
	"math"
	"slices"
	"testing"
)

// stepModels returns a model of sequences of four steps with a label each, and the same model of single steps.
func stepModels(t *testing.T, metrics ...string) (whole, single *Model) {
	t.Helper()
	spec := Spec{Layers: []LayerSpec{NewDense(7, "tanh"), NewDense(3, "softmax")}, Loss: sparseCE, LabelSmoothing: 0.1, Metrics: metrics}
	whole, err := Build(spec, []int{4, 5}, Target{Len: 4, Classes: 3, Sequence: true})
	if err != nil {
		t.Fatal(err)
	}
	if single, err = Build(spec, []int{5}, Target{Len: 1, Classes: 3}); err != nil {
		t.Fatal(err)
	}
	return whole, single
}

// With four steps a mean is exact: the bits are those of single steps.
func TestALabelForEachStepIsASampleForEachStep(t *testing.T) {
	names := []string{accuracy, perplexity, sparseTopK, confusion, f1Macro, auc}
	whole, single := stepModels(t, names...)
	const n = 6
	params, x, y := someFloats(1, whole.NumParams()), someFloats(2, n*4*5), make([]float32, n*4)
	for i := range y {
		y[i] = float32(i * 7 % 11 % 3)
	}
	run := func(m *Model, samples int) (*Workspace, []float32) {
		w, grads := m.NewWorkspace(samples), make([]float32, m.NumParams())
		w.Forward(params, &Batch{N: samples, X: x, Y: y, IDs: make([]uint64, samples)}, Key{}, true)
		w.Backward(params, grads, nil)
		return w, grads
	}
	a, grads := run(whole, n)
	b, each := run(single, 4*n)
	for i := range grads {
		if grads[i]*4 != each[i] {
			t.Errorf("gradient %d is %v, want %v", i, grads[i]*4, each[i])
		}
	}
	meansOfFour := func(what string, got, of []float64) {
		for i, v := range got {
			if s := of[4*i:][:4]; v != (s[0]+s[1]+s[2]+s[3])/4 {
				t.Errorf("%s of sample %d is %v, want the mean of %v", what, i, v, s)
			}
		}
	}
	meansOfFour("loss", a.Losses(), b.Losses())
	for i, m := range whole.Metrics() {
		if m.Mean {
			meansOfFour(m.Name, a.MetricValues(i), b.MetricValues(i))
			continue
		}
		got, want := sumMarks(m, a.Marks(i)), sumMarks(m, b.Marks(i))
		for j := range got {
			if math.Abs(got[j]-want[j]) > 1e-12*want[j] {
				t.Errorf("%s has the sums %v, want %v", m.Name, got, want)
				break
			}
		}
	}
}

func sumMarks(m Metric, marks []Mark) []float64 {
	sums := make([]float64, m.Width)
	for _, mark := range marks {
		sums[mark.Sum] += mark.Value
	}
	return sums
}

// Steps that an embedding marks as padding count for nothing, whatever their labels are.
func TestLabelsOfPaddingAreIgnored(t *testing.T) {
	embedding := NewEmbedding(9, 6)
	embedding.MaskZero = true
	spec := Spec{Layers: []LayerSpec{embedding, NewDense(4, "softmax")}, Loss: sparseCE, Metrics: []string{accuracy, perplexity}}
	run := func(steps int, x, y []float32) (loss, right, hard float64, grads []float32) {
		m, err := Build(spec, []int{steps}, Target{Len: steps, Classes: 4, Sequence: true})
		if err != nil {
			t.Fatal(err)
		}
		w, params := m.NewWorkspace(1), someFloats(3, m.NumParams())
		grads = make([]float32, m.NumParams())
		w.Forward(params, &Batch{N: 1, X: x, Y: y, IDs: []uint64{1}}, Key{}, true)
		w.Backward(params, grads, nil)
		return w.Losses()[0], w.MetricValues(0)[0], m.Metrics()[1].Value(sumMarks(m.Metrics()[1], w.Marks(1)), 1), grads
	}
	loss, right, hard, grads := run(5, []float32{3, 8, 1, 0, 0}, []float32{2, 0, 3, 1, 1})
	wantLoss, wantRight, wantHard, want := run(3, []float32{3, 8, 1}, []float32{2, 0, 3})
	if loss != wantLoss || right != wantRight || hard != wantHard || !slices.Equal(grads, want) {
		t.Errorf("loss %v, accuracy %v and perplexity %v, want %v, %v and %v and equal gradients", loss, right, hard, wantLoss, wantRight, wantHard)
	}
	if loss, right, hard, grads = run(5, make([]float32, 5), make([]float32, 5)); loss != 0 || right != 0 || !math.IsNaN(hard) || slices.Max(grads) != 0 || slices.Min(grads) != 0 {
		t.Errorf("a sample of padding has loss %v, accuracy %v, perplexity %v and a gradient of %v to %v, want none", loss, right, hard, slices.Min(grads), slices.Max(grads))
	}
}

func TestInvalidLabelsForStepsAreExplained(t *testing.T) {
	softmax, labels := []LayerSpec{NewDense(3, "softmax")}, Target{Len: 4, Classes: 3, Sequence: true}
	for _, c := range []struct {
		spec   Spec
		input  []int
		target Target
		want   string
	}{
		{Spec{Layers: softmax, Loss: categoricalCE}, []int{4, 5}, labels, "loss categorical_crossentropy does not support one class label per timestep: use sparse_categorical_crossentropy"},
		{Spec{Layers: softmax, Loss: sparseCE}, []int{5}, labels, "loss sparse_categorical_crossentropy got labels for 4 timesteps and outputs of shape 3, expected [4, classes]"},
		{Spec{Layers: softmax, Loss: sparseCE}, []int{6, 5}, labels, "loss sparse_categorical_crossentropy got labels for 4 timesteps and outputs of shape 6x3, expected [4, classes]"},
		{Spec{Layers: softmax, Loss: sparseCE}, []int{4, 5}, Target{Len: 4, Classes: 9, Sequence: true}, "loss sparse_categorical_crossentropy needs at least one unit per class, got 9 classes and 3 units"},
		{Spec{Layers: softmax, Loss: sparseCE, ClassWeights: []float64{1, 1, 1}}, []int{4, 5}, labels, "loss sparse_categorical_crossentropy does not support class_weight with one class label per timestep"},
	} {
		if _, err := Build(c.spec, c.input, c.target); err == nil || err.Error() != "layer 1 (dense): "+c.want {
			t.Errorf("got %v\nwant %s", err, c.want)
		}
	}
}
