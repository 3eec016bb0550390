package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// The drawn models are shorter than a chunk.
func TestTheDeltaRuleMatchesItsRecurrenceOverSeveralChunks(t *testing.T) {
	t.Parallel()
	const steps = 90
	for _, logRate := range []float32{-4, 0, 3} { // from a state that outlasts a chunk to a state that underflows
		spec := maskedSpec(append(deltaNet(0, 1, 4, 2, 3, 2), &GlobalAveragePooling1D{})...)
		m := mustBuild(t, spec, []int{steps}, Target{Len: 2})
		params, grads := someFloats(3, m.NumParams()), make([]float32, m.NumParams())
		for _, w := range m.Tensors() {
			if w.Name == "decay0/gamma" {
				fill(w.of(params), logRate)
			}
		}
		b := &Batch{N: 1, X: make([]float32, steps), Y: []float32{1, -1}}
		for i := range b.X {
			b.X[i] = float32(i * i % 11) // 0 is masked
		}
		w := m.NewWorkspace(1)
		w.Forward(params, b, Key{}, false)
		w.Backward(params, grads, nil)
		loss := func(p []float64) float64 {
			y, _ := (&batchTwin{params: p}).run(spec.Layers, [][]float64{widen(b.X)}, []int{steps})
			return loss64(meanSquared, y[0], widen(b.Y))
		}
		for _, tensor := range m.Tensors() {
			const h = 1e-6
			up, down, slope, size := widen(params), widen(params), 0.0, 0.0
			for i, d := range someFloats(4, tensor.Len) {
				up[tensor.Off+i] += h * float64(d)
				down[tensor.Off+i] -= h * float64(d)
				term := float64(d * grads[tensor.Off+i])
				slope, size = slope+term, size+math.Abs(term)
			}
			if want := (loss(up) - loss(down)) / (2 * h); !(math.Abs(slope-want) <= 1e-4*size+1e-9) {
				t.Errorf("rate e^%v: the slope along %s is %v, want %v", logRate, tensor.Name, slope, want)
			}
		}
	}
}

func TestADecoderKeepsARecurrentState(t *testing.T) {
	t.Parallel()
	layers := append([]LayerSpec{NewEmbedding(5, 4)}, deltaNet(0, 1, 2, 1, 2, 3)...)
	d, err := NewDecoder(Spec{Layers: layers}, []int{8}, 1)
	if err != nil {
		t.Fatal(err)
	}
	params, x := someFloats(1, d.w.m.params), []float32{1, 2, 3}
	first := slices.Clone(d.Read(params, x, 3))
	if second := d.Read(params, x, 3); slices.Equal(first, second) {
		t.Error("earlier timesteps have no effect")
	}
	d.Truncate(0)
	if again := d.Read(params, x, 3); !slices.Equal(first, again) {
		t.Errorf("after Truncate(0): got %v, want %v", again, first)
	}
	defer func() {
		if recover() == nil {
			t.Error("a state was truncated to an earlier timestep")
		}
	}()
	d.Truncate(1)
}

func TestTheDeltaRuleRejectsInputsThatDoNotFit(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(l []LayerSpec){
		"a divisor of the 2 heads":  func(l []LayerSpec) { l[6].(*GatedDeltaRule).NumKeyHeads = 3 },
		"a positive multiple of 2":  func(l []LayerSpec) { l[1].(*Dense).Units++ },
		"twice timesteps x heads":   func(l []LayerSpec) { l[5].(*Dense).Units++ },
		"has only 3 features":       func(l []LayerSpec) { l[7].(*Slice).Start++ },
		"three names: the queries,": func(l []LayerSpec) { l[6].(*GatedDeltaRule).Inputs = "qkv0" },
	} {
		layers := deltaNet(0, 1, 4, 2, 3, 2)
		change(layers)
		if _, err := Build(Spec{Layers: append(layers, NewFlatten()), Loss: meanSquared}, []int{5, 2}, Target{Len: 10}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

// BenchmarkDeltaNet times the layers of Qwen3.5-0.8B between its projections, for one chat.
func BenchmarkDeltaNet(b *testing.B) {
	const steps = 256
	m, err := Build(Spec{Layers: append(deltaNet(0, 16, 128, 16, 128, 4), NewFlatten()), Loss: meanSquared}, []int{steps, 2}, Target{Len: 2 * steps})
	if err != nil {
		b.Fatal(err)
	}
	params, grads, w := someFloats(1, m.NumParams()), make([]float32, m.NumParams()), m.NewWorkspace(1)
	kernel.Scale(params, params, 0.3)
	batch := &Batch{N: 1, X: someFloats(2, 2*steps), Y: someFloats(3, 2*steps)}
	for b.Loop() {
		w.Forward(params, batch, Key{}, false)
		w.Backward(params, grads, nil)
	}
}
