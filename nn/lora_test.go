package nn

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// A model that holds its frozen tensors itself computes the same, and its gradient is the rest.
func TestHeldTensorsChangeNoBit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		layers, input, vocabulary := drawnLayers(t)
		for i := range layers {
			if rapid.Bool().Draw(t, "frozen") {
				freeze(layers[i : i+1])
			}
		}
		layers = append(layers, NewFlatten(), NewDense(2, "linear"))
		spec, target := Spec{Layers: layers, Loss: meanSquared}, Target{Len: 2}
		whole, err := Build(spec, input, target)
		if err != nil {
			t.Fatal(err)
		}
		spec.HoldFrozen = true
		rest, err := Build(spec, input, target)
		if err != nil {
			t.Fatal(err)
		}
		n := rapid.IntRange(1, 3).Draw(t, "samples")
		b := &Batch{N: n, X: drawFloats(t, "x", n*whole.InputLen()), Y: drawFloats(t, "y", 2*n), IDs: rapid.SliceOfN(rapid.Uint64(), n, n).Draw(t, "ids")}
		for i := range b.X {
			if vocabulary > 0 {
				b.X[i] = float32(int(max(b.X[i], -b.X[i])) % vocabulary)
			}
		}
		params := drawFloats(t, "params", whole.NumParams())
		for i := range params {
			params[i] = max(params[i], -params[i]) // variances
		}
		own := split(whole, rest, params)
		if len(own)+heldLen(rest) != len(params) {
			t.Fatalf("%d parameters and %d held ones of %d", len(own), heldLen(rest), len(params))
		}
		train := rapid.Bool().Draw(t, "train")
		w, r := whole.NewWorkspace(n), rest.NewWorkspace(n)
		if got, want := r.Forward(own, b, Key{1, 2}, train), w.Forward(params, b, Key{1, 2}, train); !sameBits(got, want) {
			t.Fatalf("output %v, want %v", got, want)
		}
		grads, ownGrads := make([]float32, whole.NumParams()), make([]float32, rest.NumParams())
		w.Backward(params, grads, nil)
		r.Backward(own, ownGrads, nil)
		if want := split(whole, rest, params); !sameBits(own, want) {
			t.Fatal("backward has changed parameters")
		}
		for _, tensor := range rest.Tensors() {
			if got, want := tensor.of(ownGrads), find(whole, tensor.Name).of(grads); !sameBits(got, want) {
				t.Fatalf("gradient of %s %v, want %v", tensor.Name, got, want)
			}
		}
	})
}

func find(m *Model, name string) Tensor {
	return m.Tensors()[slices.IndexFunc(m.Tensors(), func(t Tensor) bool { return t.Name == name })]
}

// split returns the parameters of whole that are those of rest, and sets or compares the others, which rest holds.
func split(whole, rest *Model, params []float32) []float32 {
	own := make([]float32, rest.NumParams())
	for _, t := range rest.Tensors() {
		copy(t.of(own), find(whole, t.Name).of(params))
	}
	held, values := rest.Held()
	for i, t := range held {
		copy(values[i], find(whole, t.Name).of(params))
	}
	return own
}

func heldLen(m *Model) (n int) {
	_, values := m.Held()
	for _, v := range values {
		n += len(v)
	}
	return n
}

// loraModel is a small transformer with a head that learns.
func loraModel(l *Lora) Spec {
	return Spec{
		Layers: []LayerSpec{NewMultiHeadAttention(2, 4), NewDense(8, "relu"), NewFlatten(), NewDense(3, "softmax")},
		Loss:   categoricalCE, Lora: l,
	}
}

func TestOnlyAdaptersAreTrained(t *testing.T) {
	l := &Lora{Rank: 2, Trainable: []string{"dense_1"}}
	m := mustBuild(t, loraModel(l), []int{5, 8}, Target{Len: 3, Classes: 3})
	var learned []string
	for _, tensor := range m.Tensors() {
		if tensor.Use == Weight {
			learned = append(learned, tensor.Name)
		}
	}
	want := []string{
		"multi_head_attention/query/lora_kernel_a", "multi_head_attention/query/lora_kernel_b",
		"multi_head_attention/value/lora_kernel_a", "multi_head_attention/value/lora_kernel_b", "dense_1/kernel", "dense_1/bias",
	}
	if !slices.Equal(learned, want) {
		t.Errorf("%v learn, want %v", learned, want)
	}
}

func TestMergedAdaptersComputeTheSame(t *testing.T) {
	l := &Lora{Rank: 2, Alpha: 3, Layers: []string{"query", "attention_output", "dense*"}}
	m := mustBuild(t, loraModel(l), []int{5, 8}, Target{Len: 3, Classes: 3})
	params, x := make([]float32, m.NumParams()), make([]float32, m.InputLen())
	m.Init(1, params)
	for i := range x {
		x[i] = float32(i%7) - 3
	}
	for i := range params {
		params[i] += float32(i%11)*0.02 - 0.1
	}
	out := func() []float32 {
		return slices.Clone(m.NewWorkspace(1).Forward(params, &Batch{N: 1, X: x}, Key{}, false))
	}
	want := out()
	m.MergeAdapters(params)
	got := out()
	for i := range want {
		if d := got[i] - want[i]; d > 1e-6 || d < -1e-6 {
			t.Errorf("output %v, want %v", got, want)
		}
	}
	for _, tensor := range m.Tensors() {
		if strings.HasSuffix(tensor.Name, loraB) && slices.Max(tensor.of(params)) != 0 {
			t.Errorf("%s is not zero", tensor.Name)
		}
	}
}

func TestInvalidAdaptersAreExplained(t *testing.T) {
	for _, c := range []struct {
		change func(l *Lora)
		want   string
	}{
		{func(l *Lora) { l.Layers = []string{"query", "qery"} }, `lora.layers: "qery" is not allowed (want names of dense layers, convolutions or attention projections: attention_output, dense, dense_1, key, query or value)`},
		{func(l *Lora) { l.Trainable = []string{"head"} }, `lora.trainable: "head" is not allowed (want the name of a layer)`},
		{func(l *Lora) { l.Layers, l.Trainable = []string{"dense_1"}, []string{"dense*"} }, "dense_1 is trainable, so it needs no adapter"},
		{func(l *Lora) { l.TrainableTokenIndices = []int{1} }, "the model has no frozen token embedding"},
	} {
		l := &Lora{Rank: 2}
		c.change(l)
		if _, err := Build(loraModel(l), []int{5, 8}, Target{Len: 3, Classes: 3}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", l, err, c.want)
		}
	}
	for _, l := range []*Lora{{}, {Rank: 1, TrainableTokenIndices: []int{2, 2}}, {Rank: 1, TrainableTokenIndices: []int{-1}}, {Rank: -1, Layers: []string{"a"}}, {Rank: 1, Layers: []string{"["}}, {Rank: 1, Alpha: -1, Layers: []string{"a"}}} {
		if l.Validate() == nil {
			t.Errorf("%+v is valid", l)
		}
	}
}

// The table of a frozen embedding is held by the model, and may be applied in reverse.
func TestATiedEmbeddingMayBeHeld(t *testing.T) {
	words := NewEmbedding(5, 4)
	words.Name, words.Trainable = "words", false
	spec := Spec{Layers: []LayerSpec{words, NewDense(4, "tanh"), &Shared{Layer: "words", Reverse: true}, NewFlatten()}, Loss: meanSquared, HoldFrozen: true}
	if m := mustBuild(t, spec, []int{3}, Target{Len: 15}); m.NumParams() != 20 || heldLen(m) != 20 {
		t.Errorf("%d parameters and %d held ones, want 20 and 20", m.NumParams(), heldLen(m))
	}
}
