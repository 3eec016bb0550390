package nn

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestStepByStepASequenceHasTheBitsOfTheWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		steps, n, vocabulary := rapid.IntRange(1, 80).Draw(t, "steps"), rapid.IntRange(1, 3).Draw(t, "samples"), 5
		few, yes := rapid.IntRange(1, 3), rapid.Bool()
		e := NewEmbedding(vocabulary, 2*few.Draw(t, "width"))
		e.MaskZero = yes.Draw(t, "mask")
		layers := []LayerSpec{e}
		if yes.Draw(t, "positions") {
			layers = append(layers, NewPositionEmbedding(83))
		}
		for range few.Draw(t, "blocks") {
			a := NewMultiHeadAttention(2, 2*few.Draw(t, "key_dim"))
			a.UseCausalMask, a.NumKeyValueHeads, a.UseBias, a.Dropout = true, rapid.IntRange(0, 2).Draw(t, "groups"), yes.Draw(t, "bias"), 0.5
			a.Rotary = rapid.SampledFrom([]float64{0, 100}).Draw(t, "rotary")
			layers = append(layers, NewResidual(NewLayerNormalization(), a), NewResidual(NewDense(8, "gelu"), NewDense(e.OutputDim, "linear")))
		}
		if yes.Draw(t, "composed") {
			layers = append(layers, NewDense(4, "tanh"), drawnComposedBlock(t, true))
		}
		layers = append(layers, NewDense(vocabulary, "softmax"))
		whole := append(slices.Clone(layers), NewFlatten()) // as the loss wants it
		m, err := Build(Spec{Layers: whole, Loss: meanSquared}, []int{steps}, Target{Len: steps * vocabulary})
		if err != nil {
			t.Fatal(err)
		}
		params, x := drawFloats(t, "params", m.NumParams()), make([]float32, n*steps)
		for i := range x {
			x[i] = float32(rapid.IntRange(0, vocabulary-1).Draw(t, "token"))
		}
		want := m.NewWorkspace(n).Forward(params, &Batch{N: n, X: x}, Key{}, false)
		d, err := NewDecoder(Spec{Layers: layers}, []int{steps + 3}, n)
		if err != nil {
			t.Fatal(err)
		}
		again := rapid.IntRange(0, steps-1).Draw(t, "again from")
		for d.Len() < steps {
			begin := d.Len()
			some := rapid.IntRange(1, min(DecoderSteps, steps-begin)).Draw(t, "at once")
			var next, wanted []float32
			for i := range n {
				next = append(next, row(x, i, steps)[begin:][:some]...)
				wanted = append(wanted, row(want, i, steps*vocabulary)[begin*vocabulary:][:some*vocabulary]...)
			}
			if got := d.Read(params, next, some); !slices.Equal(got, wanted) {
				t.Fatalf("%d steps from %d on: %v, want %v", some, begin, got, wanted)
			}
			if d.Len() != begin+some {
				t.Fatalf("it has %d steps, want %d", d.Len(), begin+some)
			}
			if d.Len() == steps && again >= 0 {
				d.Truncate(again)
				again = -1
			}
		}
	})
}

func TestADecoderRejectsLayersThatLookAhead(t *testing.T) {
	causal := NewMultiHeadAttention(1, 2)
	causal.UseCausalMask = true
	for _, c := range []struct {
		layer LayerSpec
		want  string
	}{
		{NewMultiHeadAttention(1, 2), "set use_causal_mask: true"},
		{&GlobalAveragePooling1D{}, "global_average_pooling1d does not support incremental decoding"},
		{NewResidual(NewConv1D(4, 3, "linear")), "conv1d does not support incremental decoding"},
		{causal, ""},
	} {
		_, err := NewDecoder(Spec{Layers: []LayerSpec{NewEmbedding(3, 4), c.layer}}, []int{9}, 1)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", c.layer.Kind(), err, c.want)
		}
	}
}
