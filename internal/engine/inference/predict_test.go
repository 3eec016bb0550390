package inference

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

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
	if steps, classes := p.Steps(out), p.Choices(out, 1); !slices.Equal(steps, []recipe.Choice{{Class: 1, Probability: 0.75}, {Class: 0, Probability: 1}}) || classes != nil {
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
