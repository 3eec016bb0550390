package nn

import (
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// numericEmbedding returns the shape of the output for an input of some width, and the function of its elements.
func (tw *batchTwin) numericEmbedding(l *NumericEmbedding, width int) ([]int, func(x []float64, i int) float64) {
	features := l.Features
	for i := 0; l.Features == nil && i < width; i++ {
		features = append(features, i)
	}
	waves := len(features) * l.Frequencies
	frequency, phase, weights := tw.cut(waves), tw.cut(waves), tw.cut(waves*l.OutputDim)
	return []int{width + len(features)*l.OutputDim}, func(x []float64, i int) (sum float64) {
		if i < width {
			return x[i]
		}
		k, element := (i-width)/l.OutputDim, (i-width)%l.OutputDim
		for w := k * l.Frequencies; w < (k+1)*l.Frequencies; w++ {
			sum += math.Sin(2*math.Pi*(x[features[k]]*frequency[w]+phase[w])) * weights[w*l.OutputDim+element]
		}
		return sum
	}
}

// drawnTable draws a numeric embedding of three features, possibly after a layer that needs its gradient.
func drawnTable(t *rapid.T) (layers []LayerSpec, input []int) {
	small := rapid.IntRange(1, 3)
	e := NewNumericEmbedding()
	e.OutputDim, e.Frequencies = small.Draw(t, "output_dim"), small.Draw(t, "frequencies")
	e.Features = rapid.SampledFrom([][]int{nil, {1}, {0, 2}}).Draw(t, "features")
	if rapid.Bool().Draw(t, "inner") {
		layers = append(layers, NewDense(3, "soft_clip"))
		e.Trainable = rapid.Bool().Draw(t, "trainable")
	}
	return append(layers, e), []int{3}
}

func TestNumericEmbeddingRejectsWhatItCannotEmbed(t *testing.T) {
	for _, c := range []struct {
		features, input []int
		want            string
	}{
		{nil, []int{2, 3}, "the input must be a vector of features, but has the shape 2x3"},
		{[]int{0, 3}, []int{3}, "features has the index 3, but the input has only 3 features"},
		{[]int{1, 1}, []int{3}, "features: [1, 1] is not allowed"},
		{[]int{-1}, []int{3}, "features: [-1] is not allowed"},
	} {
		e := NewNumericEmbedding()
		e.Features = c.features
		_, err := Build(Spec{Layers: []LayerSpec{e, NewDense(1, "linear")}, Loss: meanSquared}, c.input, Target{Len: 1})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("features %v of %v: got the error %v, want %q", c.features, c.input, err, c.want)
		}
	}
}

func TestFloorsApplyOnlyOutsideTraining(t *testing.T) {
	spec := Spec{Layers: []LayerSpec{NewDense(2, "linear")}, Loss: meanSquared}
	spec.Floors = []float32{-1, float32(math.Inf(-1))}
	m, err := Build(spec, []int{1}, Target{Len: 2})
	if err != nil {
		t.Fatal(err)
	}
	identity := []float32{1, 1, 0, 0}
	batch := &Batch{N: 2, X: []float32{-5, 2}, Y: make([]float32, 4), IDs: []uint64{0, 1}}
	for train, want := range map[bool][]float32{true: {-5, -5, 2, 2}, false: {-1, -5, 2, 2}} {
		if got := m.NewWorkspace(2).Forward(identity, batch, Key{}, train); !slices.Equal(got, want) {
			t.Errorf("in training: %v: got %v, want %v", train, got, want)
		}
	}
}
