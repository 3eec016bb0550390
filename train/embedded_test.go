package train_test

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// twice has each sample of a Memory two times.
type twice struct{ *dataset.Memory }

func (d twice) Len() int        { return 2 * d.Memory.Len() }
func (d twice) ID(i int) uint64 { return uint64(i) }
func (d twice) Read(i int, x, y []float32) (uint64, error) {
	_, err := d.Memory.Read(i%d.Memory.Len(), x, y)
	return uint64(i), err
}

// A type that embeds a Memory may have other samples than the Memory.
func TestADataSetThatEmbedsAMemoryTrains(t *testing.T) {
	m, err := dataset.NewMemory(dataset.Info{Name: "m", Input: []int{2}, Target: 1}, nil, make([]float32, 16), make([]float32, 8))
	if err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse("twice.yaml", []byte(`data: {synthetic: {samples: 16, test_samples: 4, features: 2}}
model: [dense: {units: 1}]
loss: mean_squared_error
batch: {global: 4, microbatch: 4}
epochs: 1
`))
	if err != nil {
		t.Fatal(err)
	}
	task, err := train.NewTask(j, twice{m}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := train.Fit(t.Context(), task, 1, nil); err != nil {
		t.Fatal(err)
	}
}
