package recipe

import (
	"context"
	"math"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
)

// trainedOn is a model of which only the training labels are known.
type trainedOn struct {
	Model
	labels [][]float32
}

func (trainedOn) TrainingWeights(context.Context) (confidence.Weights, error) { return nil, nil }

func (m trainedOn) Training(_ context.Context, visit func(x, label []float32)) error {
	for _, label := range m.labels {
		visit(nil, label)
	}
	return nil
}

func TestTheBaselineOfACorpusIsItsUnigramModel(t *testing.T) {
	o := Output{Units: 3 * 5, Label: dataset.Label{Len: 5}}
	_, loss, err := tokenFrequencies(t.Context(), o, trainedOn{labels: [][]float32{{0, 0, 0, 0, 1}}})
	if got, want := loss([]float32{0, 2, dataset.Padding}), -(math.Log(5.0/8)+math.Log(1.0/8))/2; err != nil || math.Abs(got-want) > 1e-12 {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}
}

func TestTheBestConstantFollowsTheLoss(t *testing.T) {
	labels := trainedOn{labels: [][]float32{{-1000}, {-2000}, {-9000}}}
	for name, want := range map[string]float64{"mean_absolute_error": 2000, "mean_squared_error": 4000 * 4000} { // the median and the mean
		_, loss, err := bestConstant(t.Context(), Output{Units: 1, Label: dataset.Label{Len: 1}, lossName: name}, labels)
		if err != nil {
			t.Fatal(err)
		}
		if got := loss([]float32{0}); math.Abs(got/want-1) > 1e-4 {
			t.Errorf("%s: the label 0 has the loss %v, want %v", name, got, want)
		}
	}
}
