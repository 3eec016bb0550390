package nn

import (
	"slices"
	"testing"
)

func TestEqualMaximaShareTheGradientOnlyWithABackendOfKeras(t *testing.T) {
	// The kernel is the first row of the identity, so the second feature has no effect on the maximum, and its gradient
	// shows which of the timesteps 0 and 2 have got that of the maximum.
	x := []float32{3, 4, 1, 100, 3, 8}
	for backend, want := range map[string][]float32{"": {18, 24, 6}, "jax": {18, 36, 6}, "tensorflow": {18, 36, 6}} {
		layers := []LayerSpec{NewDense(1, "linear"), &GlobalMaxPooling1D{}}
		spec := Spec{Layers: layers, Loss: meanSquared, Keras: true, KerasBackend: backend}
		m := mustBuild(t, spec, []int{3, 2}, Target{Len: 1})
		params, got := []float32{1, 0, 0}, make([]float32, 3)
		w := m.NewWorkspace(1)
		w.Forward(params, &Batch{N: 1, X: x, Y: []float32{0}}, Key{}, false)
		w.Backward(params, got, nil)
		if !slices.Equal(got, want) {
			t.Errorf("backend %q: got the gradient %v, want %v", backend, got, want)
		}
	}
}

func TestASharedMaximumWithoutTiesHasTheGradientOfTheFirst(t *testing.T) {
	gradient := func(backend string) []float32 {
		inPlace := NewActivation("tanh") // it would overwrite the maxima if it could
		layers := []LayerSpec{NewDense(19, "linear"), &GlobalMaxPooling1D{}, inPlace, NewDense(1, "linear")}
		spec := Spec{Layers: layers, Loss: meanSquared, Keras: true, KerasBackend: backend}
		m := mustBuild(t, spec, []int{7, 2}, Target{Len: 1})
		params, grads := make([]float32, m.NumParams()), make([]float32, m.NumParams())
		m.Init(1, params)
		w := m.NewWorkspace(3)
		w.Forward(params, &Batch{N: 3, X: someFloats(2, 3*m.InputLen()), Y: []float32{1, 2, 3}}, Key{}, false)
		w.Backward(params, grads, nil)
		return grads
	}
	if got, want := gradient("jax"), gradient(""); !slices.Equal(got, want) {
		t.Errorf("got the gradient %v, want %v", got, want)
	}
}
