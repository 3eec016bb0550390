package nn

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// maskedSpec returns a model of some layers between an embedding that masks and a dense output.
func maskedSpec(layers ...LayerSpec) Spec {
	e := NewEmbedding(50, 18)
	e.MaskZero, e.Name = true, "tokens"
	return Spec{Layers: slices.Concat([]LayerSpec{e}, layers, []LayerSpec{NewDense(2, "linear")}), Loss: meanSquared}
}

// A gradient may differ in the sign of a zero, which the exact sums ignore.
func TestPackingChangesNoResult(t *testing.T) {
	t.Parallel()
	encoder, decoder := NewTransformerEncoder(12, 3), NewTransformerDecoder(12, 3)
	encoder.Dropout, encoder.Activation, encoder.Name = 0.3, "gelu", "encoded"
	decoder.Dropout, decoder.Rotary, decoder.NormalizeFirst, decoder.Normalization, decoder.NumKeyValueHeads = 0.2, 100, true, "rms_normalization", 1
	cross := NewMultiHeadAttention(2, 4)
	cross.Inputs, cross.Dropout, cross.Rotary = "tokens, encoded", 0.1, 50
	lstm, gru := NewLSTM(7), NewGRU(7)
	lstm.ReturnSequences, lstm.Dropout, gru.RecurrentDropout = true, 0.2, 0.2
	mean := &GlobalAveragePooling1D{}
	crop := func(lo, hi int) LayerSpec { return &Cropping1D{Cropping: Border{lo, words - hi}} }
	for name, c := range map[string]struct {
		layers []LayerSpec
		packs  bool
	}{
		"mean":            {[]LayerSpec{NewDropout(0.4), NewDense(5, "softmax"), NewRescaling(2), mean}, true},
		"encoder":         {[]LayerSpec{NewPositionEmbedding(words + 3), encoder, mean}, true},
		"decoder":         {[]LayerSpec{&SinePositionEncoding{MaxWavelength: 100}, decoder, mean}, true},
		"composed":        {[]LayerSpec{normalizedAttention(), mean}, true},
		"delta net":       {append(deltaNet(0, 1, 4, 2, 3, 3), mean), true},
		"cross-attention": {[]LayerSpec{encoder, cross, mean}, true},
		"first token":     {[]LayerSpec{encoder, crop(0, 1), NewFlatten()}, true},
		"middle tokens":   {[]LayerSpec{NewBidirectional(lstm), crop(9, 12), NewFlatten()}, true},
		"recurrent":       {[]LayerSpec{NewBidirectional(lstm), NewLayerNormalization(), gru}, true},
		"spatial dropout": {[]LayerSpec{&SpatialDropout1D{Rate: 0.4}, gru}, true},
		"product":         {[]LayerSpec{encoder, &Multiply{Place{Inputs: "tokens, encoded"}}, mean}, true},
		"maximum":         {[]LayerSpec{encoder, &Maximum{Place{Inputs: "tokens, encoded"}}, mean}, true},
		"flatten":         {[]LayerSpec{encoder, NewFlatten()}, false},
		"global maximum":  {[]LayerSpec{lstm, &GlobalMaxPooling1D{}}, false},
		"convolution":     {[]LayerSpec{NewConv1D(4, 3, "relu"), mean}, false},
		"one reads all":   {[]LayerSpec{NewConcat([]LayerSpec{mean}, []LayerSpec{&GlobalMaxPooling1D{}})}, false},
	} {
		spec := maskedSpec(c.layers...)
		if name == "convolution" { // later versions sum its gradient in another order than version 3
			spec.Numerics = numerics.ChainedConvolution.Last()
		}
		packed := mustBuild(t, spec, []int{words}, Target{Len: 2})
		spec.Numerics = numerics.V3
		padded := mustBuild(t, spec, []int{words}, Target{Len: 2})
		params, b := someFloats(7, packed.NumParams()), paddedBatch(11)
		kernel.Scale(params, params, 0.3)
		if !slices.Equal(trained(packed, params, b), trained(padded, params, b)) {
			t.Errorf("%s: outputs or gradients differ from those with padding", name)
		}
		w, all := packed.NewPredictionWorkspace(b.N), padded.NewPredictionWorkspace(b.N)
		b.Y = nil
		if !sameBits(w.Forward(params, b, Key{}, false), all.Forward(params, b, Key{}, false)) {
			t.Errorf("%s: inference differs from that with padding", name)
		}
		if rows := w.masks[0].start[b.N]; rows < b.N*words != c.packs || packed.SkipsPadding() != c.packs || all.masks[0].start[b.N] != b.N*words {
			t.Errorf("%s: %d of %d rows are stored", name, rows, b.N*words)
		}
	}
}

func TestOnlyTheRowsFromTheFirstTokenToTheLastAreStored(t *testing.T) {
	t.Parallel()
	w := mustBuild(t, maskedSpec(&GlobalAveragePooling1D{}), []int{8}, Target{Len: 2}).NewWorkspace(4)
	w.masks[0].set([]float32{
		0, 0, 0, 0, 0, 7, 7, 7,
		0, 0, 0, 0, 0, 0, 0, 0,
		7, 7, 0, 7, 7, 0, 0, 0,
		7, 7, 7, 7, 7, 7, 7, 7,
	}, 0, w.prefixes)
	if m := w.masks[0]; !slices.Equal(m.first, []int{4, 0, 0, 0}) || !slices.Equal(m.start, []int{0, 4, 5, 10, 18}) {
		t.Errorf("first timesteps %v, rows %v", m.first, m.start)
	}
}

func TestASparseGradientHasTheRowsOfTheDenseOne(t *testing.T) {
	t.Parallel()
	m := mustBuild(t, maskedSpec(&GlobalAveragePooling1D{}), []int{4}, Target{Len: 2})
	params, b := someFloats(7, m.NumParams()), &Batch{N: 2, X: []float32{9, 3, 9, 0, 49, 0, 0, 0}, Y: someFloats(1, 4), IDs: []uint64{1, 2}}
	want := trained(m, params, b)[4:]
	w, grads := m.NewWorkspace(2), slices.Repeat([]float32{5}, m.NumParams())
	var used []int
	w.Sparse = func(_ Tensor, rows []int) { used = rows }
	w.Forward(params, b, Key{3, 4}, true)
	w.Backward(params, grads, nil)
	if !slices.Equal(used, []int{3, 9, 49}) {
		t.Fatalf("rows %v", used)
	}
	for r := range 50 {
		if got := row(grads, r, 18); slices.Contains(used, r) != slices.Equal(got, row(want, r, 18)) {
			t.Errorf("row %d is %v", r, got)
		}
	}
}

func TestCausalAttentionRejectsMoreQueriesThanKeys(t *testing.T) {
	t.Parallel()
	a := NewMultiHeadAttention(1, 2)
	a.Inputs, a.UseCausalMask = "tokens, few", true
	spec := maskedSpec(&Cropping1D{Cropping: Border{0, 3}, Place: Place{Name: "few"}}, a, NewFlatten())
	if _, err := Build(spec, []int{12}, Target{Len: 2}); err == nil || !strings.Contains(err.Error(), "got 12 queries and 9 keys") {
		t.Errorf("got %v", err)
	}
}
