package nn

import (
	"math"
	"testing"
)

// samePredictions compares the output in an inference workspace with that in a training one. What is left in the buffers must not
// matter.
func samePredictions(t interface{ Fatalf(string, ...any) }, m *Model, params []float32, b *Batch) {
	plain := &Batch{N: b.N, X: b.X}
	want := m.NewWorkspace(b.N).Forward(params, plain, Key{}, false)
	w := m.NewPredictionWorkspace(b.N)
	for range 2 {
		if got := w.Forward(params, plain, Key{}, false); !sameBits(got, want) {
			t.Fatalf("a workspace for predictions gives %v, want %v", got, want)
		}
		for _, buf := range w.pool.all {
			fill(buf, float32(math.NaN()))
		}
	}
}

func TestInferenceReusesFewBuffers(t *testing.T) {
	layers := []LayerSpec{NewConv2D(8, Pair{3, 3}, "linear")}
	for range 6 {
		c := NewConv2D(8, Pair{3, 3}, "gelu")
		c.Padding = "same"
		layers = append(layers, c, NewBatchNormalization())
	}
	layers = append(layers, NewFlatten(), NewDense(2, "linear"))
	m, err := Build(Spec{Layers: layers, Loss: meanSquared}, []int{16, 16, 3}, Target{Len: 2})
	if err != nil {
		t.Fatal(err)
	}
	w, params := m.NewPredictionWorkspace(4), make([]float32, m.NumParams())
	w.Forward(params, &Batch{N: 4, X: make([]float32, 4*m.InputLen())}, Key{}, false)
	if n := len(w.pool.all); n != 2 {
		t.Errorf("a chain has %d rooms, want 2", n)
	}
	if few, all := w.Bytes(), m.NewWorkspace(4).Bytes(); 10*few > all {
		t.Errorf("its workspace has %d bytes besides, want less than a tenth of the %d for training", few, all)
	}
}
