package dataset

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/format/field"
)

// WithImageSteps returns a copy of a spec that resizes images as a pretrained model expects. It fails if the spec reads no image files,
// or if one of its fields has neither its default value nor the model's. Packed data is returned as it is, since it is already resized.
func WithImageSteps(spec Spec, model picture.Steps) (Spec, error) {
	unset, _ := NewSpec(spec.Kind())
	switch s := spec.(type) {
	case *ImageFolder:
		c := *s
		return &c, c.imageFields().adopt(model, unset.(*ImageFolder).imageFields())
	case *CatsVsDogs:
		c := *s
		return &c, c.imageFields().adopt(model, unset.(*CatsVsDogs).imageFields())
	case *CSV:
		c := *s
		return &c, errors.Join(c.imageFields().adopt(model, unset.(*CSV).imageFields()),
			field.Check(len(c.Pictures) == 1, "pictures", c.Pictures, "one column with the paths of the images for the pretrained model"))
	case *Packed:
		return s, nil
	}
	return nil, fmt.Errorf("the pretrained model takes image files, which %s does not read (use image_folder, or csv with pictures)", spec.Kind())
}

// imageFields points to the fields of a spec that describe how its images are resized.
type imageFields struct {
	size          *[]int
	filter, color *string
	*Resizing
}

func (f *ImageFolder) imageFields() imageFields {
	return imageFields{&f.Size, &f.Filter, &f.Color, &f.Resizing}
}

func (c *CSV) imageFields() imageFields {
	return imageFields{&c.Size, &c.Filter, &c.Color, &c.Resizing}
}

// adopt sets the fields to the steps of a model. It returns an error for each field that was set to something else.
func (f imageFields) adopt(model picture.Steps, unset imageFields) error {
	const want = "%v, as the pretrained model expects; remove the field"
	size := []int{model.Height, model.Width}
	err := errors.Join(
		field.Check(slices.Equal(*f.size, size) || slices.Equal(*f.size, *unset.size), "size", *f.size, want, fmt.Sprintf("[%d, %d]", size[0], size[1])),
		field.Check(*f.filter == model.Filter || *f.filter == *unset.filter, "filter", *f.filter, want, model.Filter),
		field.Check(*f.color == model.Color || *f.color == *unset.color, "color", *f.color, want, model.Color),
		field.Check(f.CropPct == model.CropPct || f.CropPct == 0, "crop_pct", f.CropPct, want, model.CropPct),
		field.Check(f.Rounding == model.Rounding || f.Rounding == "", "rounding", f.Rounding, want, "that of Pillow"),
	)
	*f.size, *f.filter, *f.color, *f.Resizing = size, model.Filter, model.Color, Resizing{model.CropPct, model.Rounding}
	return err
}
