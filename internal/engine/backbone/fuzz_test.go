package backbone

import (
	"errors"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/nn"
)

// FuzzImport takes any bytes for the features that a peer sends. A message that is rejected caches nothing.
func FuzzImport(f *testing.F) {
	all := []int{0, 1, 2}
	data, err := dataset.FromSlices([][]float32{{0, 1}, {1, 0}, {1, 1}}, []int{0, 1, 0}, 2)
	if err != nil {
		f.Fatal(err)
	}
	spec := nn.Spec{Layers: []nn.LayerSpec{nn.NewDense(1, "sigmoid")}, Loss: "binary_crossentropy"}
	model, err := nn.Build(spec, []int{2}, nn.Target{Len: 1, Classes: 2})
	if err != nil {
		f.Fatal(err)
	}
	frozen := New(model, data, nil, func(_, _ []float32) error { return nil })
	model.Init(1, frozen.Params)
	reader := frozen.NewReader(1)
	for _, i := range all {
		if _, err := reader.Read(f.Context(), Training, data, i, make([]float32, 1), make([]float32, 1)); err != nil {
			f.Fatal(err)
		}
	}
	message := frozen.Export(0, 1<<10)
	if n, err := frozen.Import(f.Context(), message); n != len(all) {
		f.Fatalf("%d samples of the seed are imported (%v)", n, err)
	}
	f.Add(message)

	fuzz.Run(f, func(t *testing.T, message []byte) {
		frozen.Forget()
		n, err := frozen.Import(t.Context(), message)
		if err != nil && !errors.Is(err, ErrWrongFeatures) {
			t.Errorf("the error does not blame the peer: %v", err)
		}
		if cached := len(all) - len(frozen.Missing(Training, all)); cached > n || cached == 0 && n > 0 {
			t.Errorf("%d samples are cached, of %d imported ones (%v)", cached, n, err)
		}
	})
}
