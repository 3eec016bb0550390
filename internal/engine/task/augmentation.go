package task

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/job"
)

// Augmentation returns the job's image augmentation for a dataset. It clamps cval to the pixel range [0, 1], because a value meant for
// [0, 255] would fill with hundreds of times the brightness of white. warning is not empty if cval was clamped.
func Augmentation(j *job.Job, info dataset.Info) (spec augment.Spec, warning string) {
	spec = *j.Augment
	used := spec.FillMode == "constant" || spec.Cutout > 0
	pixels := info.Preprocess != nil && (info.Preprocess.Image != nil || info.Preprocess.Table != nil)
	limited := min(1, max(0, spec.Cval))
	if !used || !pixels || limited == spec.Cval || !clampsCval(j) {
		return spec, ""
	}
	warning = fmt.Sprintf("augment.cval: %v is outside the pixel range [0, 1]; using %v", spec.Cval, limited)
	if spec.Cval > 1 && spec.Cval <= 255 {
		warning += fmt.Sprintf(" (for %v on a scale of 0 to 255, write %.3g)", spec.Cval, spec.Cval/255)
	}
	spec.Cval = limited
	return spec, warning
}

// Augmenter applies the same random transformation to all images of a sample. They come first; the features after them are unchanged.
type Augmenter struct {
	*augment.Augmenter
	images int
}

// newAugmenter fails if the samples of the dataset contain no image.
func newAugmenter(j *job.Job, info dataset.Info) (*Augmenter, error) {
	spec, _ := Augmentation(j, info) // Describe reports the warning
	shape, n := info.Images()
	a, err := augment.New(spec, shape)
	return &Augmenter{a, n}, err
}

// Sample writes src to dst, augmented as k determines. dst and src must have the same length and must not overlap.
func (a *Augmenter) Sample(dst, src []float32, k augment.Key) {
	n := a.Len()
	for i := range a.images {
		a.Image(dst[i*n:(i+1)*n], src[i*n:(i+1)*n], k)
	}
	copy(dst[a.images*n:], src[a.images*n:])
}
