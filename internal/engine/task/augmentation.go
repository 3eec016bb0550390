package task

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

// Augmentation returns how a job changes the images of a data set. Pixels go from 0 to 1, and so does cval: a greater one, as
// people write it for pixels up to 255, would be a hole hundreds of times as bright as white. warning says what was changed.
func Augmentation(j *job.Job, info dataset.Info) (spec augment.Spec, warning string) {
	spec = *j.Augment
	used := spec.FillMode == "constant" || spec.Cutout > 0
	pixels := info.Preprocess != nil && (info.Preprocess.Image != nil || info.Preprocess.Table != nil)
	limited := min(1, max(0, spec.Cval))
	if !used || !pixels || limited == spec.Cval || numerics.Of(j.Numerics) == numerics.Released {
		return spec, ""
	}
	warning = fmt.Sprintf("augment.cval: %v is outside of the range of the pixels, 0 to 1: %v is used", spec.Cval, limited)
	if spec.Cval > 1 && spec.Cval <= 255 {
		warning += fmt.Sprintf(" (for %v of 255 write %.3g)", spec.Cval, spec.Cval/255)
	}
	spec.Cval = limited
	return spec, warning
}

// Augmenter changes the images with which a sample begins, all in the same way. What follows them stays as it is.
type Augmenter struct {
	*augment.Augmenter
	images int
}

// newAugmenter fails if the samples of a data set are no images and begin with none.
func newAugmenter(j *job.Job, info dataset.Info) (*Augmenter, error) {
	spec, _ := Augmentation(j, info) // Notes has the warning
	shape, n := info.Images()
	a, err := augment.New(spec, shape)
	return &Augmenter{a, n}, err
}

// Sample writes the changed sample of a key to dst. dst and src have the same length and must not overlap.
func (a *Augmenter) Sample(dst, src []float32, k augment.Key) {
	n := a.Len()
	for i := range a.images {
		a.Image(dst[i*n:(i+1)*n], src[i*n:(i+1)*n], k)
	}
	copy(dst[a.images*n:], src[a.images*n:])
}
