package task

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
)

func TestBalancedClassesHaveTheWeightsOfScikitLearn(t *testing.T) {
	for _, c := range []struct {
		classes []float32
		want    []float64 // compute_class_weight("balanced", ...)
	}{
		{[]float32{0, 1, 1, 1, 2, 2}, []float64{2, 2. / 3, 1}},
		{[]float32{0, 1, 1, 1, 0, 1}, []float64{1.5, 0.75, 0}}, // no sample of the last class
	} {
		data, err := dataset.NewMemory(dataset.Info{Name: "letters", Input: []int{1}, Target: 1, Classes: 3}, nil, make([]float32, len(c.classes)), c.classes)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := balancedWeights(data); err != nil || !slices.Equal(got, c.want) {
			t.Errorf("classes %v: weights %v, %v; want %v", c.classes, got, err, c.want)
		}
	}
}
