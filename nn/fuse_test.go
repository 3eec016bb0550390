package nn

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// samplesOf returns samples lo to hi of a batch.
func samplesOf(b *Batch, lo, hi int) *Batch {
	nx, ny := len(b.X)/b.N, len(b.Y)/b.N
	return &Batch{N: hi - lo, X: b.X[lo*nx : hi*nx], Y: b.Y[lo*ny : hi*ny], IDs: b.IDs[lo:hi]}
}

// checkFused compares each microbatch of a fused pass with a pass of its own.
func checkFused(t *testing.T, m *Model, fused *Workspace, b *Batch, micro int) {
	t.Helper()
	params, key := someFloats(5, m.NumParams()), Key{Seed: 1, Step: 2}
	kernel.Scale(params, params, 0.5)
	grads := make([][]float32, (b.N+micro-1)/micro)
	for k := range grads {
		grads[k] = someFloats(9, len(params))
	}
	together, final := *b, make([][]float32, len(grads))
	together.Microbatch = micro
	fused.Forward(params, &together, key, true)
	fused.BackwardFused(params, grads, func(lo, hi int) {
		for k, g := range grads {
			final[k] = slices.Concat(g[lo:hi], final[k])
		}
	})
	alone, want := m.NewLossWorkspace(micro), make([]float32, len(params))
	for k := range grads {
		lo, hi := k*micro, min((k+1)*micro, b.N)
		alone.Forward(params, samplesOf(b, lo, hi), key, true)
		alone.Backward(params, want, nil)
		fused.Select(lo, hi)
		if !sameBits(final[k], want) || !sameBits64(fused.Losses(), alone.Losses()) {
			t.Errorf("microbatch %d of %d samples: the gradient differs by %g; losses %v, want %v", k, micro, relativeDistance(final[k], want), fused.Losses(), alone.Losses())
		}
		for i, metric := range m.Metrics() {
			if !sameBits64(fused.MetricValues(i), alone.MetricValues(i)) || !slices.Equal(fused.Marks(i), alone.Marks(i)) {
				t.Errorf("microbatch %d of %d samples: %s differs", k, micro, metric.Name)
			}
		}
	}
}

func TestFusedMicrobatchesKeepTheirBits(t *testing.T) {
	t.Parallel()
	all, tokens := []string{"*"}, []int{0, 1, 25}
	head := NewDense(letters, "softmax")
	head.Name = "head"
	untied := []LayerSpec{NewEmbedding(letters, 64), NewTransformerDecoder(64, 2), head}
	for name, spec := range map[string]Spec{
		"int8":           {Layers: llamaLike(letters, 64, 64, 4, 2, 2, 0), Lora: &Lora{Rank: 2, Layers: all}, Precision: Int8, PoolSteps: true},
		"dropout":        {Layers: llamaLike(letters, 16, 24, 4, 2, 2, 0.2), Lora: &Lora{Rank: 2, Layers: all}},
		"lora dropout":   {Layers: llamaLike(letters, 16, 24, 4, 2, 2, 0), Lora: &Lora{Rank: 2, Layers: all, Dropout: 0.3}},
		"tied tokens":    {Layers: llamaLike(letters, 16, 24, 4, 2, 1, 0), Lora: &Lora{Rank: 2, TrainableTokenIndices: tokens}},
		"untied tokens":  {Layers: untied, Lora: &Lora{Rank: 2, TrainableTokenIndices: tokens}},
		"trained head":   {Layers: untied, Lora: &Lora{Rank: 2, Trainable: []string{"head"}}, Precision: Int8},
		"delta net":      {Layers: slices.Concat(untied[:2], deltaNet(0, 1, 4, 2, 3, 3), untied[2:]), Lora: &Lora{Rank: 2, Layers: []string{"query", "dense", "beta0"}}},
		"sliding window": {Layers: languageLayers(slidingAttention(7)), Lora: &Lora{Rank: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const n = 7
			spec.Metrics = []string{"accuracy"}
			m := promptedModel(t, spec)
			ample, tight := m.NewLossWorkspace(n), m.NewLimitedWorkspace(n, 1, 0)
			for micro := 1; micro <= 3; micro++ {
				checkFused(t, m, ample, branchingBatch(uint64(micro), n), micro)
				checkFused(t, m, tight, branchingBatch(uint64(micro), n), micro)
			}
			checkFused(t, m, ample, spelledBatch("abcd", "abcd", "abC", "abD", "xY", "yZ", "abc"), 2) // some have no label
			checkFused(t, m, m.NewWorkspace(n), branchingBatch(4, n), 1)
		})
	}
}

func TestFusedMicrobatchesOfAClassifierKeepTheirBits(t *testing.T) {
	t.Parallel()
	head := NewDense(3, "softmax")
	head.Name = "head"
	m := mustBuild(t, Spec{
		Layers: []LayerSpec{NewEmbedding(letters, 8), NewTransformerEncoder(8, 2), &GlobalAveragePooling1D{}, NewDropout(0.3), head},
		Lora:   &Lora{Rank: 2, Trainable: []string{"head"}}, Loss: sparseCE, Metrics: []string{"accuracy", "confusion_matrix"}, Padded: true,
	}, []int{promptedSteps}, Target{Len: 1, Classes: 3})
	b := branchingBatch(1, 5)
	b.Y = []float32{0, 2, 1, 1, 0}
	checkFused(t, m, m.NewLossWorkspace(b.N), b, 1)
	checkFused(t, m, m.NewLossWorkspace(b.N), b, 2)
}

func TestOnlyAdaptersAndDenseLayersFuse(t *testing.T) {
	t.Parallel()
	for _, lora := range []*Lora{nil, {Rank: 2, Trainable: []string{"embedding"}}, {Rank: 2, Trainable: []string{"rms_normalization"}}} {
		if promptedModel(t, Spec{Layers: llamaLike(letters, 8, 8, 2, 1, 1, 0), Lora: lora}).Fuses() {
			t.Errorf("the model with %+v fuses", lora)
		}
	}
}

func TestFusingDoesNotAllocate(t *testing.T) {
	m, b := promptedModel(t, Spec{Layers: llamaLike(letters, 8, 8, 2, 1, 1, 0), Lora: &Lora{Rank: 2}}), spelledBatch("abC", "abD")
	b.Microbatch = 1
	w, params := m.NewLossWorkspace(b.N), someFloats(1, m.NumParams())
	grads := [][]float32{make([]float32, len(params)), make([]float32, len(params))}
	allocs := testing.AllocsPerRun(3, func() {
		w.Forward(params, b, Key{}, true)
		w.BackwardFused(params, grads, nil)
	})
	if allocs != 0 {
		t.Errorf("%v allocations, want 0", allocs)
	}
}
