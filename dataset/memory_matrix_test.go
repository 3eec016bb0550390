package dataset_test

import (
	"errors"
	"math"
	"strings"
	"testing"

	"gonum.org/v1/gonum/mat"

	"github.com/dlnode/dlnode/dataset"
)

func TestSlicesAndMatricesGiveTheSameSamples(t *testing.T) {
	info := dataset.Info{Input: []int{3}, Target: 1, Classes: 2}
	want, errFlat := dataset.NewMemory(info, nil, []float32{1, 2, 3, 4, 5, 6}, []float32{1, 0})
	rows, errRows := dataset.FromSlices([][]float64{{1, 2, 3}, {4, 5, 6}}, []int{1, 0}, 2)
	transposed := mat.NewDense(3, 2, []float64{1, 4, 2, 5, 3, 6}).T()
	matrix, errMatrix := dataset.FromMatrix(transposed, mat.NewVecDense(2, []float64{1, 0}), 2)
	if err := errors.Join(errFlat, errRows, errMatrix); err != nil {
		t.Fatal(err)
	}
	if rows.Fingerprint() != want.Fingerprint() || matrix.Fingerprint() != want.Fingerprint() {
		t.Error("the fingerprints differ")
	}
}

func TestInvalidSlicesAreRejected(t *testing.T) {
	for want, x := range map[string][][]float64{
		"x has 0 rows": nil,
		"row 1 of x":   {{1, 2}, {3}},
		"input shape":  {{}, {}},
		"record 1":     {{1}, {math.NaN()}},
	} {
		if _, err := dataset.FromSlices(x, []int{0, 1}, 2); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
