package testjobs

import (
	"math/rand/v2"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
)

const spikedJob = `name: spiked
data: {synthetic: {samples: 1, test_samples: 1, features: 1, classes: 2}}
model: [{dense: {units: 4, activation: tanh}}, {dense: 1}]
loss: mean_squared_error
optimizer: {sgd: 0.1}
clip_norm: 1
shuffle: none
epochs: 4
checkpoint: {every_steps: 5}
`

// Spiked returns a regression with clipped gradients, in which one sample of the third batch of 8 has a given target.
// The others have targets near 1. fields must include batch.
func Spiked(target float32, fields string) (*job.Job, dataset.Dataset, error) {
	const samples, features = 96, 3
	r := rand.New(rand.NewPCG(1, 1))
	x, y := make([]float32, samples*features), make([]float32, samples)
	for i := range x {
		x[i] = float32(r.IntN(64)-32) / 16
	}
	for i := range y {
		y[i] = x[i*features] - x[i*features+1]
	}
	y[20] = target
	j, err := job.Parse("spiked", []byte(spikedJob+fields))
	if err != nil {
		return nil, nil, err
	}
	data, err := dataset.NewMemory(dataset.Info{Name: "spiked", Input: []int{features}, Target: 1}, nil, x, y)
	return j, data, err
}
