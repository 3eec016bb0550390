package nn

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// freeze makes layers, and those inside them, keep their weights.
func freeze(layers []LayerSpec) {
	for _, l := range layers {
		if c, ok := l.(interface{ freeze() }); ok {
			c.freeze()
		}
		for _, p := range parts(l) {
			freeze(p.Layers)
		}
	}
}

func (c *Common) freeze() { c.Trainable = false }

func TestASplitModelHasTheBitsOfTheWhole(t *testing.T) {
	divided := 0
	rapid.Check(t, func(t *rapid.T) {
		layers, input, vocabulary := drawnLayers(t)
		if vocabulary > 0 {
			t.Skip("words are cheap to look up")
		}
		frozen := rapid.IntRange(1, len(layers)).Draw(t, "frozen layers")
		freeze(layers[:frozen])
		layers = append(layers, NewFlatten(), NewDense(3, "tanh"), NewDropout(0.3), NewDense(2, "linear"))
		if rapid.Bool().Draw(t, "shortcut from the data") {
			layers = append(layers, &Flatten{Place{"input", "raw"}}, &Concat{Place: Place{Inputs: NamesOf("dense_last", "raw")}}, NewDense(2, "linear"))
			layers[len(layers)-4].(*Dense).Name = "dense_last"
		}
		spec, target := Spec{Layers: layers, Loss: meanSquared}, Target{Len: 2}
		whole, err := Build(spec, input, target)
		if err != nil {
			t.Fatal(err)
		}
		front, rest, err := Split(spec, input, target)
		if err != nil {
			t.Fatal(err)
		}
		if rest == nil {
			t.Skip("the front is too small")
		}
		divided++
		for i, tensor := range slices.Concat(front.Tensors(), rest.Tensors()) {
			if i >= len(front.Tensors()) {
				tensor.Off += front.NumParams()
			}
			if got, want := fmt.Sprint(tensor), fmt.Sprint(whole.Tensors()[i]); got != want {
				t.Fatalf("tensor %d is %s, want %s", i, got, want)
			}
		}
		n := rapid.IntRange(1, 4).Draw(t, "samples")
		b := &Batch{N: n, X: drawFloats(t, "x", n*whole.InputLen()), Y: drawFloats(t, "y", 2*n), IDs: rapid.SliceOfN(rapid.Uint64(), n, n).Draw(t, "ids")}
		params := drawFloats(t, "params", whole.NumParams())
		for i := range params {
			params[i] = max(params[i], -params[i]) // variances
		}
		train, key := rapid.Bool().Draw(t, "train"), Key{1, 2}
		w := whole.NewWorkspace(n)
		want := slices.Clone(w.Forward(params, b, key, train))
		grads := make([]float32, whole.NumParams())
		w.Backward(params, grads, nil)

		own, others := params[:front.NumParams()], params[front.NumParams():]
		var x []float32
		for one, i := front.NewWorkspace(1), 0; i < n; i++ { // each sample alone
			x = append(x, one.Forward(own, &Batch{N: 1, X: row(b.X, i, whole.InputLen())}, Key{}, false)...)
		}
		r, c := rest.NewWorkspace(n), *b
		c.X = x
		if got := r.Forward(others, &c, key, train); !sameBits(got, want) {
			t.Fatalf("output %v, want %v", got, want)
		}
		got := make([]float32, rest.NumParams())
		r.Backward(others, got, nil)
		if want := grads[front.NumParams():]; !sameBits(got, want) {
			t.Fatalf("gradient %v, want %v", got, want)
		}
	})
	if divided == 0 {
		t.Error("no drawn model was divided")
	}
}

func TestAModelIsSplitAfterItsFrozenBackbone(t *testing.T) {
	frozen := func(l LayerSpec) LayerSpec { freeze([]LayerSpec{l}); return l }
	conv := func() LayerSpec { return NewConv2D(4, Pair{3, 3}, "relu") }
	end := []LayerSpec{&GlobalAveragePooling2D{}, NewDense(1, "linear")}
	for _, c := range []struct {
		name   string
		layers []LayerSpec
		front  int // tensors
	}{
		{"all learns", []LayerSpec{conv()}, 0},
		{"a frozen layer", []LayerSpec{frozen(conv()), conv()}, 2},
		{"dropout behind it", []LayerSpec{frozen(conv()), NewDropout(0.5), frozen(conv())}, 2},
		{"dropout before it", []LayerSpec{NewDropout(0.5), frozen(conv())}, 0},
		{"a frozen layer behind one that learns", []LayerSpec{conv(), frozen(conv())}, 0},
		{"a frozen normalization", []LayerSpec{frozen(conv()), frozen(NewBatchNormalization()), NewBatchNormalization()}, 6},
		{"little to compute", []LayerSpec{frozen(NewBatchNormalization()), conv()}, 0},
	} {
		front, _, err := Split(Spec{Layers: slices.Concat(c.layers, end), Loss: meanSquared}, []int{12, 12, 3}, Target{Len: 1})
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		if front != nil {
			got = len(front.Tensors())
		}
		if got != c.front {
			t.Errorf("%s: %d tensors in the front, want %d", c.name, got, c.front)
		}
	}
}

// What a frozen encoder makes of a text is computed once, though its steps have a mask: behind the mean nobody needs that.
func TestAFrozenEncoderIsComputedOnce(t *testing.T) {
	words := NewTokenAndPositionEmbedding(20, 12, 16)
	words.MaskZero = true
	encoder := []LayerSpec{words, NewTransformerEncoder(64, 2)}
	freeze(encoder)
	spec, target := Spec{Layers: append(encoder, &GlobalAveragePooling1D{}, NewDense(2, "linear")), Loss: meanSquared}, Target{Len: 2}
	whole, err := Build(spec, []int{12}, target)
	if err != nil {
		t.Fatal(err)
	}
	front, rest, err := Split(spec, []int{12}, target)
	if err != nil {
		t.Fatal(err)
	}
	if rest == nil || rest.InputLen() != 16 {
		t.Fatal("the encoder is computed in each step")
	}
	params := make([]float32, whole.NumParams())
	whole.Init(1, params)
	b := Batch{N: 2, X: []float32{5, 3, 9, 19, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12}, Y: make([]float32, 4), IDs: []uint64{1, 2}}
	want := whole.NewWorkspace(2).Forward(params, &b, Key{}, true)
	b.X = front.NewWorkspace(2).Forward(params[:front.NumParams()], &Batch{N: 2, X: b.X}, Key{}, false)
	if got := rest.NewWorkspace(2).Forward(params[front.NumParams():], &b, Key{}, true); !sameBits(got, want) {
		t.Errorf("output %v, want %v", got, want)
	}
}

func TestABackboneMayTakeMaskedSequencesByNameSinceNumerics5(t *testing.T) {
	words, encoder := NewTokenAndPositionEmbedding(20, 12, 16), NewTransformerEncoder(64, 2)
	words.Name, words.MaskZero = "words", true
	encoder.Inputs = "words"
	layers := []LayerSpec{words, encoder, &GlobalAveragePooling1D{}, NewDense(2, "linear")}
	freeze(layers[:2])
	for version, want := range map[int]bool{4: false, 5: true} {
		front, _, err := Split(Spec{Layers: layers, Loss: meanSquared, Numerics: version}, []int{12}, Target{Len: 2})
		if got := front != nil; got != want || err != nil {
			t.Errorf("numerics %d: has a backbone: %v, %v; want %v", version, got, err, want)
		}
	}
}
