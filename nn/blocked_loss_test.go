package nn

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

func TestALossWorkspaceChangesNoBit(t *testing.T) {
	t.Parallel()
	tied, softmax := &Shared{Layer: "tokens", Reverse: true}, NewActivation("softmax")
	frozen := NewDense(50, "softmax")
	frozen.Trainable = false
	for name, c := range map[string]struct {
		masks, trains bool // of the embedding
		classes       int
		end           []LayerSpec
	}{
		"tags":            {true, true, 50, []LayerSpec{NewTransformerDecoder(8, 2), NewDense(50, "softmax")}},
		"tied":            {true, true, 50, []LayerSpec{NewTransformerDecoder(8, 2), tied, softmax}},
		"frozen end":      {true, true, 50, []LayerSpec{frozen}},
		"frozen start":    {true, false, 50, []LayerSpec{NewDense(50, "softmax")}},
		"many, no mask":   {false, true, 1100, []LayerSpec{NewDense(1100, "softmax")}},
		"many tied, none": {false, true, 1100, []LayerSpec{tied, softmax}},
	} {
		e := NewEmbedding(c.classes, 6)
		e.Name, e.MaskZero, e.Trainable = "tokens", c.masks, c.trains
		spec := Spec{Layers: append([]LayerSpec{e}, c.end...), Loss: sparseCE, Metrics: []string{"accuracy", "perplexity"}}
		if c.masks {
			spec.LabelSmoothing = 0.1
		}
		m := mustBuild(t, spec, []int{words}, Target{Len: words, Classes: c.classes, Sequence: true})
		params, b := someFloats(7, m.NumParams()), paddedBatch(11)
		kernel.Scale(params, params, 0.3)
		b.Y, b.W = slices.Clone(b.X), someFloats(3, b.N)
		slices.Reverse(b.Y)
		empty := &Batch{N: 1, X: row(b.X, 4, words), Y: row(b.Y, 4, words), IDs: b.IDs[:1]}
		blocked, whole := m.NewLossWorkspace(b.N), m.NewWorkspace(b.N)
		for i, b := range []*Batch{b, empty, b} {
			train := i < 2
			got, want := slices.Repeat([]float32{5}, m.NumParams()), slices.Repeat([]float32{5}, m.NumParams())
			for w, grads := range map[*Workspace][]float32{blocked: got, whole: want} {
				w.Forward(params, b, Key{1, 2}, train)
				if train {
					w.Backward(params, grads, nil)
				}
			}
			if !slices.Equal(got, want) || !sameBits64(blocked.Losses(), whole.Losses()) {
				t.Errorf("%s, batch %d: losses %v, want %v, or another gradient", name, i, blocked.Losses(), whole.Losses())
			}
			for j, metric := range m.Metrics() {
				if !sameBits64(blocked.MetricValues(j), whole.MetricValues(j)) || !slices.Equal(blocked.Marks(j), whole.Marks(j)) {
					t.Errorf("%s, batch %d: %s differs", name, i, metric.Name)
				}
			}
		}
		if rows := b.N * words; c.masks && blocked.masks[0].start[b.N] == rows {
			t.Errorf("%s: all %d timesteps are computed", name, rows)
		}
		if saved := whole.Bytes() - blocked.Bytes(); saved < 7*(b.N*words-lossRows)*c.classes-8*lossRows*(1+len(m.Metrics())) { // a block keeps its scores
			t.Errorf("%s: %d bytes saved, want the logits and probabilities of all but one block", name, saved)
		}
	}
}
