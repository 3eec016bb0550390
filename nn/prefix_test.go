package nn

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

const letters, promptedSteps = 26, 80

// spelledBatch returns a sample for each text. A letter is a token, which has a label if it is a capital. A space is padding.
func spelledBatch(texts ...string) *Batch {
	b := unevenBatch(letters, promptedSteps, make([]int, len(texts))...)
	for i, text := range texts {
		for t, c := range strings.ToLower(text) {
			if c != ' ' {
				b.X[i*promptedSteps+t] = float32(c - 'a')
			}
			if c != rune(text[t]) {
				b.Y[i*promptedSteps+t] = float32((i + t) % letters)
			}
		}
	}
	return b
}

// branchingBatch returns samples of which each continues a random part of an earlier one.
func branchingBatch(seed uint64, n int) *Batch {
	const alphabet = "abababababababababababababC "
	r, texts := rand.New(rand.NewPCG(seed, 0)), []string{strings.Repeat("prompt", 9) + "X"}
	for len(texts) < n {
		text := strings.ToLower(texts[r.IntN(len(texts))])
		text = text[:r.IntN(len(text))]
		for range r.IntN(promptedSteps - len(text)) {
			text += string(alphabet[r.IntN(len(alphabet))])
		}
		texts = append(texts, text+"Z")
	}
	return spelledBatch(texts...)
}

func promptedModel(t *testing.T, spec Spec) *Model {
	spec.Loss, spec.Padded = sparseCE, true
	return mustBuild(t, spec, []int{promptedSteps}, Target{Len: promptedSteps, Classes: letters, Sequence: true})
}

// languageLayers returns a language model with some layers in the middle.
func languageLayers(layers ...LayerSpec) []LayerSpec {
	return slices.Concat([]LayerSpec{NewEmbedding(letters, 8)}, layers, []LayerSpec{NewDense(letters, "softmax")})
}

// slidingAttention is not fused, and its values are shorter than its keys.
func slidingAttention(window int) *Block {
	var e expansion
	e.add("query", NewProjection(4, 4), wholeSample)
	e.add("turned", &RotaryEmbedding{MaxWavelength: 100})
	e.add("key", NewProjection(2, 4), wholeSample)
	e.add("value", NewProjection(2, 3), wholeSample)
	e.add("attention", &DotProductAttention{UseCausalMask: true, Window: window}, "turned", "key", "value")
	e.add("output", NewProjection(8))
	return NewBlock(e...)
}

func lossGradient(w *Workspace, params []float32, b *Batch) []float32 {
	grads := make([]float32, len(params))
	w.Forward(params, b, Key{}, true)
	w.Backward(params, grads, nil)
	return grads
}

// relativeDistance returns |got - want| / |want|.
func relativeDistance(got, want []float32) float64 {
	var distance, norm float64
	for i, x := range want {
		distance, norm = math.Hypot(distance, float64(got[i]-x)), math.Hypot(norm, float64(x))
	}
	return distance / norm
}

func TestSharedPrefixesKeepTheLossesAndTheGradient(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spec      Spec
		tolerance float64
	}{
		"fused":        {Spec{Layers: llamaLike(letters, 16, 24, 4, 2, 2, 0)}, 1e-5},
		"int8":         {Spec{Layers: llamaLike(letters, 64, 64, 2, 1, 2, 0), Lora: &Lora{Rank: 2}, Precision: Int8}, 0.03},
		"positions":    {Spec{Layers: languageLayers(NewPositionEmbedding(promptedSteps), NewTransformerDecoder(8, 2))}, 1e-5},
		"window":       {Spec{Layers: languageLayers(slidingAttention(7), slidingAttention(21))}, 1e-5},
		"only queries": {Spec{Layers: languageLayers(slidingAttention(0)), Lora: &Lora{Rank: 2, Layers: []string{"query"}}}, 1e-5},
	} {
		const n = 7
		m, unshared := promptedModel(t, c.spec), promptedModel(t, c.spec)
		unshared.sharesPrefixes = false
		c.spec.Numerics = 5
		if promptedModel(t, c.spec).SharesPrefixes() {
			t.Errorf("%s: numerics 5 shares prefixes", name)
		}
		shared, tight, plain := m.NewLossWorkspace(n), m.NewLimitedWorkspace(n, 1, 0), unshared.NewLossWorkspace(n)
		params := someFloats(7, m.NumParams())
		kernel.Scale(params, params, 0.5)
		for seed := range uint64(4) {
			b := branchingBatch(seed, n-int(seed%2))
			got, want := lossGradient(shared, params, b), lossGradient(plain, params, b)
			if d := relativeDistance(got, want); !(d < c.tolerance) || !sameBits64(shared.Losses(), plain.Losses()) {
				t.Errorf("%s, seed %d: the gradient differs by %g; losses %v, want %v", name, seed, d, shared.Losses(), plain.Losses())
			}
			if !sameBits(lossGradient(tight, params, b), got) {
				t.Errorf("%s, seed %d: the gradient depends on the memory", name, seed)
			}
			if rows, all := shared.masks[0].start[b.N], plain.masks[0].start[b.N]; rows >= all {
				t.Errorf("%s, seed %d: %d of %d rows are stored", name, seed, rows, all)
			}
		}
	}
}

func TestAPrefixEndsBeforeALabelOrPadding(t *testing.T) {
	t.Parallel()
	m := promptedModel(t, Spec{Layers: languageLayers(NewTransformerDecoder(8, 2))})
	b := spelledBatch("abcdE", "abcfG", "xyZ", "abcfH", "aBcdE", "abc", "", "     aB", "     aB", "xyzaB", "ab cD")
	w, whole, params := m.NewLossWorkspace(b.N), m.NewWorkspace(b.N), someFloats(1, m.NumParams())
	if d := relativeDistance(lossGradient(w, params, b), lossGradient(whole, params, b)); !(d < 1e-5) {
		t.Errorf("the gradient differs by %g", d)
	}
	want := []prefix{{}, {0, 3}, {}, {1, 4}, {0, 1}, {0, 2}, {}, {}, {}, {2, 3}, {0, 1}}
	if !slices.Equal(w.prefixes, want) || m.ComputedTokens(b) != 25 {
		t.Errorf("prefixes %v and %d tokens, want %v and 25", w.prefixes, m.ComputedTokens(b), want)
	}
}

func TestSharingPrefixesDoesNotAllocate(t *testing.T) {
	m, b := promptedModel(t, Spec{Layers: llamaLike(letters, 8, 8, 2, 1, 1, 0)}), spelledBatch("abC", "abD")
	w, params, grads := m.NewLossWorkspace(b.N), someFloats(1, m.NumParams()), make([]float32, m.NumParams())
	allocs := testing.AllocsPerRun(3, func() {
		w.Forward(params, b, Key{}, true)
		w.Backward(params, grads, nil)
	})
	if allocs != 0 {
		t.Errorf("%v allocations, want 0", allocs)
	}
}

func TestOnlyCausalModelsWithoutDropoutSharePrefixes(t *testing.T) {
	t.Parallel()
	lstm := NewLSTM(4)
	lstm.ReturnSequences = true
	spatial := &SpatialDropout1D{Rate: 0.1}
	for _, l := range []LayerSpec{NewTransformerEncoder(8, 2), NewDropout(0.1), spatial, normalizedAttention(), lstm} {
		if promptedModel(t, Spec{Layers: languageLayers(l)}).SharesPrefixes() {
			t.Errorf("a model with %s shares prefixes", l.Kind())
		}
	}
}
