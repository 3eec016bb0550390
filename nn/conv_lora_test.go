package nn

import (
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// With W' = W + s·A·B, the outputs are those of W', and the chain rule gives dA = s·dW'·Bᵀ and dB = s·Aᵀ·dW'.
func TestAnAdaptedConvolutionIsOneWithTheMergedKernel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const rank, filters, scale = 2, 3, 1.5
		size := rapid.SampledFrom([]Pair{{1, 1}, {3, 3}, {2, 3}})
		c := NewConv2D(filters, size.Draw(t, "kernel"), "tanh")
		c.Name, c.Strides, c.Padding = "c", size.Draw(t, "strides"), rapid.SampledFrom(paddings).Draw(t, "padding")
		first := NewConv2D(2, Pair{1, 1}, "tanh")
		spec := Spec{Layers: []LayerSpec{first, &ZeroPadding2D{Padding: Borders{{1, 0}, {1, 1}}}, c, NewFlatten(), NewDense(1, "linear")}, Loss: meanSquared}
		build := func() *Model {
			m, err := Build(spec, []int{4, 3, 2}, Target{Len: 1})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		plain := build()
		spec.Lora = &Lora{Rank: rank, Alpha: scale * rank, Layers: []string{"c"}, Trainable: []string{"conv2d"}}
		adapted := build()

		params := drawFloats(t, "params", adapted.NumParams())
		merged := slices.Clone(params)
		adapted.MergeAdapters(merged)
		batch := &Batch{N: 2, X: drawFloats(t, "x", 2*plain.InputLen()), Y: drawFloats(t, "y", 2), IDs: []uint64{0, 1}}
		run := func(m *Model, params []float32) (out, grads []float32) {
			w, grads := m.NewWorkspace(2), make([]float32, len(params))
			out = w.Forward(params, batch, Key{}, true)
			w.Backward(params, grads, nil)
			return out, grads
		}
		out, grads := run(adapted, params)
		wantOut, plainGrads := run(plain, split(adapted, plain, merged))

		ta, tb := find(adapted, "c/"+loraA), find(adapted, "c/"+loraB)
		da, db := make([]float32, ta.Len), make([]float32, tb.Len)
		for at, dw := range find(plain, "c/kernel").of(plainGrads) {
			for i, j, k := at/filters, at%filters, 0; k < rank; k++ {
				da[i*rank+k] += scale * dw * tb.of(params)[k*filters+j]
				db[k*filters+j] += scale * dw * ta.of(params)[i*rank+k]
			}
		}
		got := slices.Concat(out, ta.of(grads), tb.of(grads), find(adapted, "conv2d/kernel").of(grads))
		for i, want := range slices.Concat(wantOut, da, db, find(plain, "conv2d/kernel").of(plainGrads)) {
			if d := got[i] - want; !(max(d, -d) <= 1e-3*max(1, want, -want)) {
				t.Fatalf("value %d is %v, want %v", i, got[i], want)
			}
		}
	})
}

func TestAWildcardAdaptsNoConvolutionInOlderRuns(t *testing.T) {
	spec := Spec{
		Layers: []LayerSpec{NewConv2D(2, Pair{1, 1}, "relu"), NewFlatten(), NewDense(1, "linear")},
		Loss:   meanSquared, Lora: &Lora{Rank: 1, Layers: []string{"*"}},
	}
	for version, want := range map[int]int{numerics.V3: 1, numerics.Newest: 2} {
		spec.Numerics = version
		if got := len(mustBuild(t, spec, []int{2, 2, 1}, Target{Len: 1}).adapted); got != want {
			t.Errorf("numerics %d: %d adapters, want %d", version, got, want)
		}
	}
}

// PEFT calls kaiming_uniform_ with a = √5, which draws from ±1/√fan_in.
func TestAdaptersStartAsInPEFT(t *testing.T) {
	spec := Spec{
		Layers: []LayerSpec{NewConv2D(64, Pair{3, 3}, "relu"), NewFlatten(), NewDense(1, "linear")},
		Loss:   meanSquared, Lora: &Lora{Rank: 8, Layers: []string{"*"}},
	}
	for version, gain := range map[int]float64{5: math.Sqrt(6), numerics.Newest: 1} {
		spec.Numerics = version
		m := mustBuild(t, spec, []int{3, 3, 4}, Target{Len: 1})
		params := make([]float32, m.NumParams())
		m.Init(1, params)
		for layer, fanIn := range map[string]float64{"conv2d": 36, "dense": 64} {
			a := find(m, layer+"/"+loraA).of(params)
			got, limit := float64(max(slices.Max(a), -slices.Min(a))), gain/math.Sqrt(fanIn)
			if got > limit || got < 0.95*limit {
				t.Errorf("numerics %d: A of %s reaches %v, want almost %v", version, layer, got, limit)
			}
		}
	}
}
