package nn

import (
	"slices"
	"testing"
)

// sameWithRecomputation compares the outputs and gradients of a model with those that it has with Spec.Recompute.
func sameWithRecomputation(t interface{ Fatalf(string, ...any) }, m *Model, params []float32, b *Batch, key Key, train bool) {
	run := func(w *Workspace) []float32 {
		grads := make([]float32, m.NumParams())
		out := w.Forward(params, b, key, train)
		w.Backward(params, grads, nil)
		return append(grads, out...)
	}
	recomputing := *m
	recomputing.recompute = true
	want, w := run(m.NewWorkspace(b.N)), recomputing.NewWorkspace(b.N)
	for range 2 {
		if got := run(w); !sameBits(got, want) {
			t.Fatalf("recomputation gives %v, want %v", got, want)
		}
	}
}

// llamaLike returns the layers of a language model with the architecture of Llama.
func llamaLike(vocabulary, width, intermediate, heads, groups, blocks int, dropout float64) []LayerSpec {
	layers := []LayerSpec{NewEmbedding(vocabulary, width)}
	for range blocks {
		d := NewTransformerDecoder(intermediate, heads)
		d.Activation, d.Gated, d.NormalizeFirst, d.Normalization, d.UseBias = "swish", true, true, "rms_normalization", false
		d.NumKeyValueHeads, d.Rotary, d.Dropout = groups, 1e5, dropout
		layers = append(layers, d)
	}
	return append(layers, NewRMSNormalization(), &Shared{Layer: "embedding", Reverse: true}, NewActivation("softmax"))
}

// unevenBatch returns sequences of the given lengths, padded with -1. The second half of each has labels.
func unevenBatch(vocabulary, steps int, lengths ...int) *Batch {
	n := len(lengths)
	b := &Batch{N: n, X: slices.Repeat([]float32{-1}, n*steps), Y: slices.Repeat([]float32{-1}, n*steps), IDs: make([]uint64, n)}
	for i, length := range lengths {
		b.IDs[i] = uint64(i)
		for t := range length {
			if b.X[i*steps+t] = float32((i + t*t) % vocabulary); 2*t >= length {
				b.Y[i*steps+t] = float32((i + t*t*t) % vocabulary)
			}
		}
	}
	return b
}

// used returns the floats of the outputs that a workspace holds.
func used(w *Workspace) (n int) {
	for _, c := range slices.Concat(w.kept.chunks, w.transient.chunks) {
		n += len(c)
	}
	return n
}

func TestRecomputationSavesMemoryAndChangesNoBit(t *testing.T) {
	const vocabulary, steps = 30, 20
	for _, lora := range []*Lora{nil, {Rank: 2}} {
		var results [2][]float32
		var floats, bytes [2]int
		for i, recompute := range []bool{false, true} {
			spec := Spec{Layers: llamaLike(vocabulary, 16, 48, 4, 2, 12, 0.2), Loss: sparseCE, Padded: true, Lora: lora, Recompute: recompute}
			m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
			w, params, grads := m.NewLossWorkspace(3), someFloats(1, m.NumParams()), make([]float32, m.NumParams())
			for step, lengths := range [][]int{{4, 7}, {20, 3, 11}} {
				w.Forward(params, unevenBatch(vocabulary, steps, lengths...), Key{1, uint64(step)}, true)
				w.Backward(params, grads, nil)
				results[i] = append(append(results[i], grads...), float32(w.Losses()[1]))
			}
			floats[i], bytes[i] = used(w), w.Bytes()
		}
		if !sameBits(results[0], results[1]) || !slices.ContainsFunc(results[0][:100], func(g float32) bool { return g != 0 }) && lora == nil {
			t.Errorf("adapters %v: recomputation changes the gradients, or they are zero", lora)
		}
		if 5*floats[1] > floats[0] || 3*bytes[1] > bytes[0] {
			t.Errorf("adapters %v: recomputation stores %d of %d activations, in %d of %d bytes", lora, floats[1], floats[0], bytes[1], bytes[0])
		}
	}
}

func TestActivationMemoryFollowsTheTokensOfABatch(t *testing.T) {
	const vocabulary = 30
	var floats []int
	for _, steps := range []int{16, 4096} {
		spec := Spec{Layers: llamaLike(vocabulary, 16, 48, 4, 2, 12, 0), Loss: sparseCE, Padded: true}
		m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
		w := m.NewLossWorkspace(2)
		w.Forward(someFloats(1, m.NumParams()), unevenBatch(vocabulary, steps, 9, 16), Key{}, true)
		if floats = append(floats, used(w)); len(w.kept.chunks) != 1 || cap(w.kept.chunks[0]) > 8<<20 {
			t.Errorf("%d timesteps: %d chunks, the first of %d floats", steps, len(w.kept.chunks), cap(w.kept.chunks[0]))
		}
	}
	if floats[0] != floats[1] {
		t.Errorf("the activations of 25 tokens take %d floats if padded to 16, and %d if padded to 4096", floats[0], floats[1])
	}
}
