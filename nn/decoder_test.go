package nn

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/kvcache"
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
		recurrent := yes.Draw(t, "recurrent")
		if recurrent {
			layers = append(layers, drawnDeltaNet(t, 0)...)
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
		if recurrent {
			again = 0
		}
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
		checkUneven(t, d, params, x, want, n)
	})
}

// checkUneven extends each of the n sequences in x at its own pace, and compares some of the outputs with want.
func checkUneven(t *rapid.T, d *Decoder, params, x, want []float32, n int) {
	steps, width := len(x)/n, len(want)/len(x)
	pool, all := d.NewCache(), make([]kvcache.Extension, n)
	for left := len(x); left > 0; {
		var pass []kvcache.Extension
		var next, wanted []float32
		for i := range all {
			e := &all[i]
			if e.Past == steps {
				continue
			}
			e.Steps = rapid.IntRange(1, min(DecoderSteps, steps-e.Past)).Draw(t, "at once")
			e.Outputs = rapid.IntRange(0, e.Steps).Draw(t, "outputs")
			pool.Reserve(&e.Sequence, e.Past, e.Past+e.Steps)
			pass = append(pass, *e)
			e.Past += e.Steps
			end := i*steps + e.Past
			next = append(next, x[end-e.Steps:end]...)
			wanted = append(wanted, rows(want, end-e.Outputs, end, width)...)
		}
		got := d.Extend(params, next, pass, nil)
		d.Softmax(got)
		if !slices.Equal(got, wanted) {
			t.Fatalf("with %d steps left: %v, want %v", left, got, wanted)
		}
		left -= len(next)
	}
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
