package nn

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/pages"
)

// languagePass returns the losses and the gradient of a batch of uneven texts. hold converts the values of each held tensor.
func languagePass(t *testing.T, spec Spec, train bool, hold func(x []float32) HeldValues) (losses []float64, grads []float32) {
	return languagePassIn(t, spec, train, hold, func(m *Model) *Workspace { return m.NewLossWorkspace(2) })
}

func languagePassIn(t *testing.T, spec Spec, train bool, hold func([]float32) HeldValues, workspace func(*Model) *Workspace) (losses []float64, grads []float32) {
	const vocabulary, steps = 70, 60
	spec.Layers, spec.Loss, spec.Padded = llamaLike(vocabulary, 64, 96, 2, 1, 2, 0), sparseCE, true
	m := mustBuild(t, spec, []int{steps}, Target{Len: steps, Classes: vocabulary, Sequence: true})
	for i, x := range m.HeldTensors() {
		values := make([]float32, x.Len)
		truncated(shrunk(someFloats(uint64(i), x.Len), len(x.Shape))).Copy(values, 0)
		m.Hold(i, hold(values))
	}
	params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
	for i, x := range m.Tensors() {
		copy(x.of(params), shrunk(someFloats(uint64(100+i), x.Len), len(x.Shape)))
	}
	w := workspace(m)
	w.Forward(params, unevenBatch(vocabulary, steps, 50, 31), Key{}, train)
	if train {
		w.Backward(params, grads, nil)
	}
	return slices.Clone(w.Losses()), grads
}

// shrunk makes the values of a matrix small.
func shrunk(x []float32, axes int) []float32 {
	for i := 0; i < len(x) && axes > 1; i++ {
		x[i] /= 8
	}
	return x
}

func inFloat32(x []float32) HeldValues { return HeldValues{Float32: x} }

func TestHolding16BitWeightsChangesNoBit(t *testing.T) {
	for _, precision := range []string{"", Int8} {
		spec := Spec{Lora: &Lora{Rank: 2, Layers: []string{"*"}, TrainableTokenIndices: []int{3}}, HoldFrozen: true, Precision: precision}
		wantLosses, want := languagePass(t, spec, true, inFloat32)
		if losses, got := languagePass(t, spec, true, truncated); !slices.Equal(losses, wantLosses) || !sameBits(got, want) {
			t.Errorf("precision %q: the losses are %v, want %v, or the gradients differ", precision, losses, wantLosses)
		}
	}
}

// The digest is the same with each instruction set, with any share of the weights quantized in advance, and with recomputation.
func TestInt8LanguageModelHasTheRecordedGradient(t *testing.T) {
	checkInt8Gradient(t, 5, "63c765f79a3214db")
	checkInt8Gradient(t, 6, "72f4d880e0c1fa19")
}

func checkInt8Gradient(t *testing.T, version int, want string) {
	t.Helper()
	spec := Spec{Numerics: version, Lora: &Lora{Rank: 2, Layers: []string{"*"}}, HoldFrozen: true, Precision: Int8}
	for _, c := range []struct{ halves, workspace int }{{0, math.MaxInt}, {1, 0}, {2, math.MaxInt}} {
		_, grads := languagePassIn(t, spec, true, truncated, func(m *Model) *Workspace {
			w := m.NewLimitedWorkspace(2, math.MaxInt, c.workspace)
			w.Quantized = m.Quantize(m.QuantizedBytes() * c.halves / 2)
			if got, all := len(w.Quantized), 2*len(m.quantizable); (got > 0) != (c.halves > 0) || (got == all) != (c.halves == 2) {
				t.Errorf("%+v: %d of %d factors are quantized", c, got, all)
			}
			return w
		})
		if got := fmt.Sprintf("%.8x", sha256.Sum256(pages.BytesOf(grads))); got != want {
			t.Errorf("%+v: the digest is %s, want %s", c, got, want)
		}
	}
}

func TestInt8IsCloseToFloat32AndOnlyUsedInTraining(t *testing.T) {
	for _, lora := range []*Lora{nil, {Rank: 2}} {
		exact, quantized := Spec{Lora: lora, HoldFrozen: true}, Spec{Lora: lora, HoldFrozen: true, Precision: Int8}
		wantLosses, want := languagePass(t, exact, true, inFloat32)
		losses, got := languagePass(t, quantized, true, inFloat32)
		var difference, size float64
		for i := range got {
			difference, size = math.Hypot(difference, float64(got[i]-want[i])), math.Hypot(size, float64(want[i]))
		}
		if off := math.Abs(losses[0]/wantLosses[0] - 1); off == 0 || !(off < 0.01) || !(difference < 0.1*size) {
			t.Errorf("adapters %v: the loss differs by %.2g, and the gradient by %.2g", lora, off, difference/size)
		}
		if losses, _ = languagePass(t, quantized, false, inFloat32); !slices.Equal(losses, wantLosses) {
			t.Errorf("adapters %v: the validation losses are %v, want %v", lora, losses, wantLosses)
		}
	}
}
