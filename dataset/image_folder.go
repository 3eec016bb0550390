package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/picture"
	"github.com/dlnode/dlnode/internal/format/field"
)

// ImageFolder reads pictures (JPEG, PNG, WebP, GIF, BMP and TIFF files) from a folder for each class,
// turns them as their EXIF says, and resizes them. A sample has the shape height × width × channels, and
// values from 0 to 1.
type ImageFolder struct {
	Folder `yaml:",inline"`
	Size   []int  `yaml:"size" json:"size"`     // height and width in pixels
	Filter string `yaml:"filter" json:"filter"` // how images are resized, as in Pillow: "nearest", "box", "bilinear" or "bicubic"
	Color  string `yaml:"color" json:"color"`   // "rgb" or "gray"
}

// maxImageFile is the limit of a file, in bytes.
const maxImageFile = 256 << 20

// Kind returns "image_folder".
func (*ImageFolder) Kind() string { return "image_folder" }

func newImageFolder(h, w int) ImageFolder {
	return ImageFolder{Folder: folderDefaults(), Size: []int{h, w}, Filter: "bilinear", Color: "rgb"}
}

// Validate implements [Spec].
func (f *ImageFolder) Validate() error {
	return errors.Join(field.Given("path", f.Path, folderSource), f.check())
}

func (f *ImageFolder) check() error {
	if len(f.Size) != 2 {
		return errors.Join(f.Folder.check(), field.Check(false, "size", f.Size, "height and width, such as [150, 150]"))
	}
	return errors.Join(f.Folder.check(), f.steps().Validate())
}

func (f *ImageFolder) steps() picture.Steps {
	return picture.Steps{Height: f.Size[0], Width: f.Size[1], Color: f.Color, Filter: f.Filter}
}

func (f *ImageFolder) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	return f.decode(ctx, env, f, pictureFiles, f.fill)
}

// fill decodes all images.
func (f *ImageFolder) fill(ctx context.Context, w *setWriter, t *tree) error {
	s := f.steps()
	encoding := inBytes
	if t.numerics != 0 {
		s.Numerics = t.numerics
		var err error
		if s.Levels, err = grayLevels(ctx, w, t); err != nil {
			return err
		}
		if s.Levels != 0 {
			encoding = inFloats
		}
	}
	meta := packMeta{encoding, Info{
		Name: "image_folder", Input: []int{s.Height, s.Width, s.Channels()}, Target: 1,
		Classes: len(t.classes), ClassNames: t.classes, Preprocess: &Preprocess{Image: &s},
	}}
	bad := failures{skip: f.OnBroken == "skip", total: len(t.train) + len(t.test)}
	done := 0
	for _, leaves := range [][]leaf{t.train, t.test} {
		if leaves == nil {
			continue
		}
		p, err := w.part(meta)
		if err != nil {
			return err
		}
		err = inOrder(ctx, len(leaves), func(i int) (decoded, error) {
			return decodeImage(ctx, w, s, t, leaves[i]), ctx.Err()
		}, func(i int, d decoded) error {
			done++
			w.progress(done, bad.total)
			if d.err != nil {
				bad.note(d.err)
				return nil
			}
			if d.deep != nil {
				return p.addFloats(leaves[i].id, d.deep, float32(leaves[i].class))
			}
			return p.addBytes(leaves[i].id, d.pixels, float32(leaves[i].class))
		})
		if err != nil {
			return err
		}
	}
	w.skip(&bad)
	return bad.err(w.least())
}

// decoded is a decoded image, or the error.
type decoded struct {
	pixels []byte
	deep   []float32 // in place of pixels, for 16-bit gray
	err    error
}

func decodeImage(ctx context.Context, w *setWriter, s picture.Steps, t *tree, l leaf) decoded {
	file, err := t.files.Read(l.Member, maxImageFile)
	if err != nil {
		return decoded{err: err}
	}
	var d decoded
	err = w.pictures.decode(ctx, file, func() error {
		if s.Levels != 0 {
			d.deep = make([]float32, s.Len())
			return decodeDeep(s, file, d.deep)
		}
		d.pixels = make([]byte, s.Len())
		return s.Decode(file, d.pixels)
	})
	if err != nil {
		d.err = fmt.Errorf("%s: %w", t.files.Title(l.Member), err)
	}
	return d
}

// decodeDeep decodes 16-bit gray to values from 0 to 1.
func decodeDeep(s picture.Steps, file []byte, x []float32) error {
	pixels := make([]uint16, len(x))
	if err := s.DecodeDeep(file, pixels); err != nil {
		return err
	}
	for i, v := range pixels {
		x[i] = float32(v) / (1<<16 - 1)
	}
	return nil
}

// grayLevels returns [picture.Steps.Levels] for the pictures of a folder. It decodes those that may have 16-bit gray.
func grayLevels(ctx context.Context, w *setWriter, t *tree) (levels int, err error) {
	var deep []leaf
	for _, l := range slices.Concat(t.train, t.test) {
		if l.deep {
			deep = append(deep, l)
		}
	}
	most, n := 0, 0
	err = inOrder(ctx, len(deep), func(i int) (peak int, err error) {
		peak = -1
		file, err := t.files.Read(deep[i].Member, maxImageFile)
		if err == nil {
			err = w.pictures.decode(ctx, file, func() error {
				if v, is := picture.Peak(file); is {
					peak = v
				}
				return nil
			})
		}
		if err != nil {
			return -1, ctx.Err() // fill reports errors of files
		}
		return peak, nil
	}, func(_, peak int) error {
		if peak >= 0 {
			n++
			most = max(most, peak)
		}
		return nil
	})
	if err != nil || n == 0 {
		return 0, err
	}
	levels = picture.LevelsFor(most)
	w.note("pictures with 16-bit gray: %d, up to %d; all levels are kept, and white is %d", n, most, levels)
	return levels, nil
}
