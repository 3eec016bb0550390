package task

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/job"
)

func TestCvalStaysInTheRangeOfPixels(t *testing.T) {
	pixels := dataset.Info{Preprocess: &dataset.Preprocess{Image: &picture.Steps{}}}
	for _, c := range []struct {
		name     string
		cval     float64
		mode     string
		cutout   int
		info     dataset.Info
		numerics int
		want     float64
		warning  string
	}{
		{"for bytes", 128, "constant", 0, pixels, numerics.Newest, 1, "for 128 on a scale of 0 to 255, write 0.502"},
		{"a hole", -1, "nearest", 4, pixels, numerics.Newest, 0, "-1 is outside"},
		{"inside", 0.5, "constant", 0, pixels, numerics.Newest, 0.5, ""},
		{"not used", 128, "nearest", 0, pixels, numerics.Newest, 128, ""},
		{"no pixels", 128, "constant", 0, dataset.Info{}, numerics.Newest, 128, ""},
		{"released", 128, "constant", 0, pixels, numerics.V2, 128, ""},
	} {
		spec := augment.Default()
		spec.Cval, spec.FillMode, spec.Cutout = c.cval, c.mode, c.cutout
		j := &job.Job{Maths: job.Maths{Augment: &spec, Numerics: c.numerics}}
		got, warning := Augmentation(j, c.info)
		if got.Cval != c.want || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") || spec.Cval != c.cval {
			t.Errorf("%s: %v, %q; want %v, %q", c.name, got.Cval, warning, c.want, c.warning)
		}
	}
}

func TestOnlyTheImagesOfARowAreAugmented(t *testing.T) {
	spec := augment.Default()
	spec.HorizontalFlip, spec.BrightnessRange = true, augment.Range{0.5, 0.5}
	images := []tabular.PictureColumn{{Name: "front"}, {Name: "back"}}
	info := dataset.Info{Input: []int{5}, Inputs: []dataset.Part{{Name: "front", Shape: []int{1, 2, 1}}, {Name: "back", Shape: []int{1, 2, 1}}, {Name: "table", Shape: []int{1}}}, Preprocess: &dataset.Preprocess{Table: &dataset.Columns{Pictures: images}}}
	a, err := newAugmenter(&job.Job{Maths: job.Maths{Augment: &spec}}, info)
	if err != nil {
		t.Fatal(err)
	}
	flips := map[bool]int{}
	for id := range uint64(20) {
		x := make([]float32, 5)
		a.Sample(x, []float32{0.2, 0.8, 0.2, 0.8, 7}, augment.Key{ID: id})
		flipped := x[0] > x[1]
		flips[flipped]++
		if x[0]+x[1] != 0.5 || x[0] != x[2] || x[1] != x[3] || x[4] != 7 {
			t.Errorf("a row became %v, want both images half as bright and 7", x)
		}
	}
	if flips[true] == 0 || flips[false] == 0 {
		t.Errorf("flipped or not: %v", flips)
	}
}
