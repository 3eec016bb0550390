package runner

import (
	"image"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

const imagesJob = `
data: {synthetic: {samples: 4}}
model: [flatten, {dropout: {rate: 0.25}}, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy
metrics: [confusion_matrix]
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 4, microbatch: 2}
augment: {horizontal_flip: true}
validation: {split: 0.5}
epochs: 2
`

func TestHyperparametersForTensorBoard(t *testing.T) {
	t.Parallel()
	j, err := job.Parse("job", []byte(imagesJob))
	check(t, err)
	got, err := hyperparameters(j.Canonical())
	check(t, err)
	for name, want := range map[string]any{
		"optimizer": "adam", "optimizer.learning_rate": 0.01, "batch.global": 4.0, "epochs": 2.0,
		"model[1].rate": 0.25, "model[2].units": 2.0, "model[2].activation": "softmax",
	} {
		if !cmp.Equal(got[name], want) {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
	for name, v := range got {
		switch v.(type) {
		case float64, bool, string:
		default:
			t.Errorf("%s is a %T, which TensorBoard does not show", name, v)
		}
	}
}

func TestImagesForTensorBoard(t *testing.T) {
	t.Parallel()
	const side, n = 6, 8
	x, y := make([]float32, n*side*side), make([]float32, n)
	for i := range y {
		y[i] = float32(i % 2)
		x[i*side*side] = 1
	}
	data, err := dataset.NewMemory(dataset.Info{Name: "dots", Input: []int{side, side, 1}, Target: 1, Classes: 2}, nil, x, y)
	check(t, err)
	j, err := job.Parse("job", []byte(imagesJob))
	check(t, err)
	task, err := train.NewTask(j, data, nil)
	check(t, err)
	var tags []string
	sizes := map[string]image.Point{}
	if _, err := train.FitStates(t.Context(), task, 1, func(e train.EpochState) {
		all, err := epochImages(e)
		if err != nil {
			t.Error(err)
		}
		for _, p := range all {
			tags = append(tags, p.Tag)
			sizes[p.Tag] = p.Image.Bounds().Size()
		}
	}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"samples/augmented", "confusion_matrix", "confusion_matrix"}, tags); diff != "" {
		t.Error(diff)
	}
	const gap, cell = 2, 10*side + 2
	if want := image.Pt(chart.GridColumns*cell+gap, sheetSamples*cell+gap); sizes["samples/augmented"] != want {
		t.Errorf("the sheet has size %v, want %v", sizes["samples/augmented"], want)
	}
}
