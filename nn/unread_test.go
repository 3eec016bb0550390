package nn

import (
	"math"
	"slices"
	"testing"
)

func TestSkippingUnreadRowsChangesNoBit(t *testing.T) {
	t.Parallel()
	labeledPadding := spelledBatch("abcd efG", "abC")
	labeledPadding.Y[4] = 1
	for name, spec := range map[string]Spec{
		"adapters":     {Layers: llamaLike(letters, 64, 64, 4, 2, 2, 0), Lora: &Lora{Rank: 2, Layers: []string{"*"}}, Precision: Int8},
		"int8 kernels": {Layers: llamaLike(letters, 64, 64, 2, 1, 1, 0), Precision: Int8},
		"window":       {Layers: languageLayers(slidingAttention(7), slidingAttention(21))},
		"only values":  {Layers: languageLayers(slidingAttention(0)), Lora: &Lora{Rank: 2, Layers: []string{"value"}}},
	} {
		m, whole := promptedModel(t, spec), promptedModel(t, spec)
		whole.rowReaders = math.MaxInt
		w, plain, params := m.NewLossWorkspace(3), whole.NewLossWorkspace(3), someFloats(3, m.NumParams())
		for i, b := range []*Batch{branchingBatch(1, 3), labeledPadding, spelledBatch("     abC"), spelledBatch("abcd", "abcdE")} {
			if !sameBits(lossGradient(w, params, b), lossGradient(plain, params, b)) || !sameBits64(w.Losses(), plain.Losses()) {
				t.Errorf("%s, batch %d: the results differ", name, i)
			}
			if slices.Equal(w.out, plain.out) {
				t.Errorf("%s, batch %d: no row was skipped", name, i)
			}
		}
	}
}
