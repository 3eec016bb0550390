package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// ImageFolder reads images (JPEG, PNG, WebP, GIF, BMP and TIFF) from a directory tree with one folder per class. Each image is
// oriented according to its EXIF metadata and then resized. A sample has the shape height × width × channels, and its values range
// from 0 to 1.
type ImageFolder struct {
	Folder `yaml:",inline"`
	Size   []int  `yaml:"size" json:"size"`     // height and width to resize the images to, in pixels
	Filter string `yaml:"filter" json:"filter"` // resampling filter, as in Pillow: "nearest", "box", "bilinear" or "bicubic"
	Color  string `yaml:"color" json:"color"`   // color mode: "rgb" or "gray"

	Resizing `yaml:",inline"`
}

// Resizing holds the fields that make images be resized as a pretrained model expects.
type Resizing struct {
	CropPct  float64 `yaml:"crop_pct,later,omitempty" json:"crop_pct,omitempty"` // if set, the aspect ratio is preserved: the shorter side of an image is resized to size/crop_pct, and the center is cropped to size; 1 keeps the whole shorter side
	Rounding string  `yaml:"rounding,later,omitempty" json:"rounding,omitempty"` // "transformers" to resize and crop with the arithmetic of that library; by default the pixels are those of Pillow and timm

	// How transparent images are read. By default they are blended ("blend") onto white, or onto black or gray if their
	// visible pixels are light. "ignore" takes the stored color of each pixel, and is the default for a published model.
	Transparency string `yaml:"transparency,later,omitempty" json:"transparency,omitempty"`
}

// defaultTransparency returns the [picture.Steps.Transparency] of a new model.
func defaultTransparency(version int) string {
	if numerics.IgnoredTransparency.In(version) {
		return ""
	}
	return picture.Blend
}

// resize returns the trait of a spec that has r and the other fields.
func (r *Resizing) resize(size *[]int, filter, color *string) *trait.Resize {
	return &trait.Resize{
		Size: size, Filter: filter, Color: color,
		Rounding: &r.Rounding, CropPct: &r.CropPct, Transparency: &r.Transparency,
	}
}

// Kind returns "image_folder".
func (*ImageFolder) Kind() string { return "image_folder" }

func (f *ImageFolder) descriptor() descriptor {
	d := f.describe(folder.Images)
	d.Set = trait.Set{Samples: trait.Images, Resize: f.resize(&f.Size, &f.Filter, &f.Color), Fields: f.jobFields}
	d.open, d.adopts, d.forPath, d.openFor, d.detect = f.open, f.acceptedPart, f.forPath, f.openFor, detectImageFolder
	return d
}

func detectImageFolder(_ context.Context, p *probe) (*Guess, error) {
	if p.images == nil {
		return nil, nil
	}
	spec := newImageFolder(p.images.Side, p.images.Side)
	spec.Path, spec.Color, spec.TestSplit = p.path, p.images.Color, guessedTestSplit
	spec.Resizing = resizingFor(*p.images)
	return &Guess{Spec: &spec, Photos: p.images.Downscaled}, nil
}

// resizingFor returns the fields of a first job for some images. It makes a published model blend drawings that would
// otherwise be blank.
func resizingFor(images guess.ImageSize) Resizing {
	if images.NeedsBlend {
		return Resizing{Transparency: picture.Blend}
	}
	return Resizing{}
}

func (f *ImageFolder) jobFields(published bool) trait.Fields {
	fields := trait.Path(f.Path)
	f.Resizing.addFields(&fields, f.Size, f.Color, published)
	addSplit(&fields, f.TestSplit, f.OnBroken)
	return fields
}

// addFields appends the fields for images to the data section of a first job. A published model sets the size and the
// color mode itself.
func (r *Resizing) addFields(f *trait.Fields, size []int, color string, published bool) {
	if r.Transparency == picture.Blend {
		f.Add("transparency", r.Transparency, "without a background, the drawings would be blank")
	}
	if !published {
		f.Add("size", size, "images are resized to this height and width")
		f.Add("color", unless(color, "rgb"), "")
	}
}

func newImageFolder(h, w int) ImageFolder {
	return ImageFolder{Folder: folderDefaults(), Size: []int{h, w}, Filter: "bilinear", Color: "rgb"}
}

// Validate implements [Spec].
func (f *ImageFolder) Validate() error {
	return errors.Join(field.Given("path", f.Path, folderPath), f.check())
}

func (f *ImageFolder) check() error {
	if len(f.Size) != 2 {
		return errors.Join(f.Folder.check(), field.Check(false, "size", f.Size, "height and width, such as [150, 150]"))
	}
	return errors.Join(f.Folder.check(), f.steps().Validate())
}

func (f *ImageFolder) steps() picture.Steps {
	return picture.Steps{
		Height: f.Size[0], Width: f.Size[1], Color: f.Color, Filter: f.Filter,
		CropPct: f.CropPct, Rounding: f.Rounding, Transparency: f.Transparency,
	}
}

func (f *ImageFolder) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	return decodeRecords(ctx, env, f, nil, f.fill)
}

// acceptedPart returns the part of m that an image folder adopts: the classes, the pixel levels, and that
// transparency is ignored. The spec sets all other steps.
func (*ImageFolder) acceptedPart(m *Preprocessing) *Preprocessing {
	var kept picture.Steps
	if model := m.steps().Image; model != nil {
		kept.Levels = model.Levels
		if model.Transparency != picture.Blend {
			kept.Transparency = picture.Ignore
		}
	}
	if kept == (picture.Steps{}) && m.ClassNames == nil {
		return nil
	}
	return &Preprocessing{ClassNames: m.ClassNames, Preprocess: &Preprocess{Image: &kept}}
}

func (*ImageFolder) forPath(o *Other, path string, _ Spec) Spec {
	if o.Like.samples() != trait.Images || source.IsTable(path) {
		return nil
	}
	spec := newImageFolder(o.steps().Image.Height, o.steps().Image.Width)
	spec.Path, spec.OnBroken = path, "skip"
	return &spec
}

func (*ImageFolder) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if o.steps().Image == nil {
		return nil, nil, o.wrongKind(folder.Images.Noun)
	}
	return o.openFiles(ctx, env)
}

// fill decodes all images.
func (f *ImageFolder) fill(ctx context.Context, w *setWriter, r *source.Records) (err error) {
	if err := arrangeFiles(ctx, r, nil); err != nil {
		return err
	}
	if err := w.fitted.adoptClasses(r); err != nil {
		return err
	}
	s := f.steps()
	if !numerics.PlainImages.In(w.numerics) {
		s.Numerics = numerics.Reading(w.numerics)
		s.Levels, err = w.budget.Levels(ctx, w.Log, len(r.Deep), func(i int) ([]byte, error) {
			fields, _ := r.Fields(r.Deep[i], nil) // an error recurs when the sample is decoded
			return fields[source.ContentField], nil
		})
		if err != nil {
			return err
		}
	}
	transparency := defaultTransparency(w.numerics)
	if w.fitted != nil {
		kept := w.fitted.Preprocess.Image
		s.Levels = cmp.Or(kept.Levels, s.Levels)
		if transparency != "" {
			transparency = cmp.Or(kept.Transparency, transparency)
		}
	}
	s.Transparency = cmp.Or(s.Transparency, transparency)
	return w.writeFiles(ctx, r, Info{
		Name: "image_folder", Input: []int{s.Height, s.Width, s.Channels()}, Target: 1,
		Classes: len(r.Classes), ClassNames: r.Classes, Preprocess: &Preprocess{Image: &s},
	})
}

// PredictionFile classifies a file in a directory of inputs for an image model. image reports whether it is an image to run
// inference on. For an image in an unsupported format, what describes the problem; for any other file it is empty. head holds the
// first picture.HeadBytes bytes of the file, or all of a shorter one.
func (m *Preprocessing) PredictionFile(name string, head []byte) (image bool, what string) {
	if m.imageSteps().Numerics == 0 {
		return slices.Contains(folder.Images.Extensions2, strings.ToLower(path.Ext(name))), ""
	}
	l := folder.ClassifyImage(name, head)
	return l.Sample, l.What
}

// WithImageSteps returns a copy of a spec that resizes images as a pretrained model expects. It fails if the spec reads no image files,
// or if one of its fields has neither its default value nor the model's. Packed data is returned as it is, since it is already resized.
func WithImageSteps(spec Spec, model picture.Steps) (Spec, error) {
	if _, packed := spec.(*Packed); packed {
		return spec, nil
	}
	unset, _ := NewSpec(spec.Kind())
	if traitsOf(spec).Resize == nil || traitsOf(unset).Resize == nil {
		return nil, fmt.Errorf("the pretrained model takes image files, which %s does not read (use image_folder, or csv with pictures)", spec.Kind())
	}
	spec = clone(spec)
	err := adoptSteps(traitsOf(spec).Resize, traitsOf(unset).Resize, model)
	if c, ok := spec.(*CSV); ok && len(c.Pictures) != 1 {
		err = errors.Join(err, field.Check(false, "pictures", c.Pictures, "one column with the paths of the images for the pretrained model"))
	}
	return spec, err
}

// adoptSteps sets the fields in f to the steps of a model. It returns an error for each field that was set to something else.
func adoptSteps(f, unset *trait.Resize, model picture.Steps) error {
	const want = "%v, as the pretrained model expects; remove the field"
	size := []int{model.Height, model.Width}
	err := errors.Join(
		field.Check(slices.Equal(*f.Size, size) || slices.Equal(*f.Size, *unset.Size), "size", *f.Size, want, fmt.Sprintf("[%d, %d]", size[0], size[1])),
		field.Check(*f.Filter == model.Filter || *f.Filter == *unset.Filter, "filter", *f.Filter, want, model.Filter),
		field.Check(*f.Color == model.Color || *f.Color == *unset.Color, "color", *f.Color, want, model.Color),
		field.Check(*f.CropPct == model.CropPct || *f.CropPct == 0, "crop_pct", *f.CropPct, want, model.CropPct),
		field.Check(*f.Rounding == model.Rounding || *f.Rounding == "", "rounding", *f.Rounding, want, "that of Pillow"),
	)
	*f.Size, *f.Filter, *f.Color, *f.CropPct, *f.Rounding = size, model.Filter, model.Color, model.CropPct, model.Rounding
	*f.Transparency = cmp.Or(*f.Transparency, model.Transparency)
	return err
}
