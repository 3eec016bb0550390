package nn

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// largeNormalizations returns the gradient of a model whose normalizations have large samples, and how many of them
// sum each sample by itself. The first stands alone, and its input has a large mean that differs between the samples.
func largeNormalizations(t *testing.T, version, samples int, team kernel.Team) (grads []float32, bySample int) {
	t.Helper()
	layers := append([]LayerSpec{NewBatchNormalization(), NewMaxPooling2D(Pair{2, 2})}, convolutions()...)
	m := mustBuild(t, Spec{Loss: sparseCE, Layers: layers, Numerics: version}, []int{96, 96, 3}, Target{Len: 1})
	for _, s := range m.stages {
		for _, p := range s.chain.plans {
			if norm, ok := p.(batchNorm); ok && norm.bySample {
				bySample++
			}
		}
	}
	params, grads := someFloats(1, m.NumParams()), make([]float32, m.NumParams())
	kernel.Scale(params, params, 0.05) // so that the softmax does not saturate
	b := &Batch{N: samples, X: someFloats(2, samples*m.InputLen())}
	b.Y, b.IDs = make([]float32, samples), make([]uint64, samples)
	for i := range b.X {
		b.X[i] += float32(1000 + i/m.InputLen())
	}
	w := m.NewWorkspace(samples)
	w.ShareWith(team)
	for range 2 { // the second pass must not see the sums of the first
		w.Forward(params, b, Key{}, true)
		w.Backward(params, grads, nil)
	}
	return grads, bySample
}

func TestTheSumsOfSamplesAgreeWithOneChain(t *testing.T) {
	t.Parallel()
	want, chained := largeNormalizations(t, 13, 3, nil)
	got, bySample := largeNormalizations(t, 14, 3, nil)
	if chained != 0 || bySample != 8 {
		t.Fatalf("%d normalizations sum by sample in numerics 13, and %d in 14; want 0 and 8", chained, bySample)
	}
	for i, v := range want {
		if !(math.Abs(float64(got[i]-v)) <= 1e-7+1e-4*math.Abs(float64(v))) {
			t.Fatalf("element %d of the gradient is %g, want %g", i, got[i], v)
		}
	}
}

func TestThreadsChangeNoBitOfTheSumsOfSamples(t *testing.T) {
	t.Parallel()
	want, _ := largeNormalizations(t, 14, 4, nil)
	for _, threads := range []int{2, 5} {
		if got, _ := largeNormalizations(t, 14, 4, make(backwardTeam, threads)); !sameBits(got, want) {
			t.Errorf("%d threads change the bits", threads)
		}
	}
}
