package inference

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

func TestChoices(t *testing.T) {
	nan := float32(math.NaN())
	for _, c := range []struct {
		loss string
		out  []float32
		k    int
		want []Choice
	}{
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 1, []Choice{{1, 0.5}}},
		{"sparse_categorical_crossentropy", []float32{0.2, 0.5, 0.3}, 2, []Choice{{1, 0.5}, {2, 0.3}}},
		{"sparse_categorical_crossentropy", []float32{nan, 0.5, nan}, 1, []Choice{{1, 0.5}}},
		{"categorical_crossentropy", []float32{0.2, 0.4, 0.4}, 9, []Choice{{1, 0.4}, {2, 0.4}, {0, 0.2}}},
		{"binary_crossentropy", []float32{0.75}, 1, []Choice{{1, 0.75}}},
		{"binary_crossentropy", []float32{0.5}, 1, []Choice{{0, 0.5}}},
		{"binary_crossentropy", []float32{0.25}, 2, []Choice{{0, 0.75}, {1, 0.25}}},
		{"binary_crossentropy", []float32{0.25, 0.75}, 1, nil},
		{"mean_squared_error", []float32{3}, 1, nil},
	} {
		p := &PredictedOutput{loss: c.loss, hi: len(c.out)}
		if got := p.Choices(c.out, c.k); !slices.Equal(got, c.want) {
			t.Errorf("%s, %v: got %v, want %v", c.loss, c.out, got, c.want)
		}
	}
}

func TestTheModelOfATaskLabelsEachTimeStep(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte("data: mnist\nmodel: [dense: {units: 2, activation: softmax}]\nloss: sparse_categorical_crossentropy"))
	if err != nil {
		t.Fatal(err)
	}
	info := dataset.Info{Name: "steps", Input: []int{2, 1}, Target: 2, Classes: 2, Sequence: true}
	data, err := dataset.NewMemory(info, nil, make([]float32, 4), []float32{0, 1, 1, 0})
	if err != nil {
		t.Fatal(err)
	}
	built, err := task.New(j, data, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, out := OfTask(built, nil), []float32{0.25, 0.75, 1, 0}
	if steps, classes := p.Steps(out), p.Choices(out, 1); !slices.Equal(steps, []Choice{{1, 0.75}, {0, 1}}) || classes != nil {
		t.Errorf("got the steps %v and the classes %v, want the steps 1 and 0 and no classes", steps, classes)
	}
}

func TestLargeSamplesReduceTheMicrobatch(t *testing.T) {
	for size, want := range map[int]int{8: 32, 1024: 4, 4000: 1} {
		spec := nn.Spec{Loss: "mean_squared_error", Layers: []nn.LayerSpec{nn.NewConv2D(8, nn.Pair{3, 3}, "linear"), &nn.GlobalAveragePooling2D{}, nn.NewDense(1, "linear")}}
		m, err := nn.Build(spec, []int{size, size, 1}, nn.Target{Len: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := microbatchSize(m, 32); got != want {
			t.Errorf("images of %d pixels a side: %d at a time, want %d", size, got, want)
		}
	}
}
