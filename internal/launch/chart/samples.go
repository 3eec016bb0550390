package chart

import (
	"fmt"
	"image"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// ContactSheet returns a contact sheet of the first n images of a dataset, augmented as the job j specifies. j may be
// nil.
func ContactSheet(d dataset.Dataset, j *job.Job, n int) (image.Image, error) {
	images, err := firstImages(d, n)
	if err == nil && j != nil && j.Augment != nil {
		images, err = augmentedImages(d, j, images)
	}
	if err != nil {
		return nil, err
	}
	shape, _ := d.Info().Images()
	return Grid(shape, images)
}

// firstImages returns the first n samples of d, or the image input of each.
func firstImages(d dataset.Dataset, n int) (all [][]float32, err error) {
	y := make([]float32, d.Info().Target)
	shape, _ := d.Info().Images()
	size := dataset.Info{Input: shape}.InputLen()
	for i := range min(n, d.Len()) {
		x := make([]float32, d.Info().InputLen())
		if _, err := d.Read(i, x, y); err != nil {
			return nil, fmt.Errorf("sample %d: %w", i, err)
		}
		all = append(all, x[:size])
	}
	return all, nil
}

// augmentedImages returns a row of eight images for each of the first samples of d: the original,
// then the sample as the model sees it in the first seven epochs of a job.
func augmentedImages(d dataset.Dataset, j *job.Job, originals [][]float32) (all [][]float32, err error) {
	spec, _ := task.Augmentation(j, d.Info())
	shape, _ := d.Info().Images()
	a, err := augment.New(spec, shape)
	if err != nil {
		return nil, j.Blame("augment", err)
	}
	for i, x := range originals {
		all = append(all, x)
		for epoch := range uint64(GridColumns - 1) {
			augmented := make([]float32, len(x))
			a.Image(augmented, x, augment.Key{Seed: j.Seed, Epoch: epoch, ID: d.ID(i)})
			all = append(all, augmented)
		}
	}
	return all, nil
}
