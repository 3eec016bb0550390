// Package augment changes training images at random, in another way each epoch: rotated,
// shifted, sheared, zoomed, mirrored, brighter, cropped or with a hole. The fields are those of
// Keras' ImageDataGenerator, and random crops and cutout.
//
//	(seed, epoch, sample id) ── Draw ──► Transform ──► one affine map ─┐
//	                                                 src [h,w,c] ──► Apply ──► dst [h,w,c]
//
// The result is a pure function of the spec, the image and its key, so every node computes the
// same pixels.
//
// All geometric changes are one affine map from each pixel of the result to a position in the
// source, where the four pixels around are interpolated. So an image is sampled only once. The
// coefficients of the map are rounded to 32 fractional bits, and positions are integers: steps
// from pixel to pixel, flips and crops are exact, and an unchanged image keeps its bits.
//
// With Keras' order and signs, the position for pixel p is
//
//	src(p) = centre + R·(S·Z·(p' − centre) + (dx, dy))     p' = p cropped, then flipped
//	R = │cos θ  −sin θ│   S = │1  −sin σ│   Z = │zx    │   on columns (x, to the
//	    │sin θ   cos θ│       │0   cos σ│       │    zy│   right), rows (y, down)
//
// Keras 3 differs in four ways. Its width_shift_range moves rows, and it rotates an image that
// is not square around a point beside its centre; both are errors there. Its fill mode "wrap"
// omits a column of each period, against its documentation. Before it changes the brightness, it
// stretches each image to its own minimum and maximum.
package augment

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec says how much training images are changed. The fields are those of Keras'
// ImageDataGenerator, besides RandomCrop and Cutout. Each image is changed by random amounts
// within the ranges, others in each epoch.
type Spec struct {
	// The largest rotation in either direction, in degrees.
	RotationRange float64 `yaml:"rotation_range"`
	// The largest shift to the left or right: a fraction of the width if below 1, else
	// pixels.
	WidthShiftRange float64 `yaml:"width_shift_range"`
	// The largest shift up or down, likewise.
	HeightShiftRange float64 `yaml:"height_shift_range"`
	// The largest angle of a shear, in degrees.
	ShearRange float64 `yaml:"shear_range"`
	// The range of two factors, for width and height. Above 1 the image gets smaller.
	ZoomRange Range `yaml:"zoom_range"`
	// Whether half of the images are mirrored left to right.
	HorizontalFlip bool `yaml:"horizontal_flip"`
	// Whether half of the images are mirrored top to bottom.
	VerticalFlip bool `yaml:"vertical_flip"`
	// The number of pixels that an image is padded with on each side before a part of its
	// original size is cut out.
	RandomCrop int `yaml:"random_crop"`
	// What lies around an image, one of [FillModes].
	FillMode string `yaml:"fill_mode"`
	// The value around an image if FillMode is "constant", and that of a hole. Pixels go from 0 to 1.
	Cval float64 `yaml:"cval"`
	// The range of the factor that all values are multiplied by. The products are limited
	// to [0, 1].
	BrightnessRange Range `yaml:"brightness_range"`
	// The side of a square hole, in pixels. Its centre is anywhere in the image, so a part
	// of it may lie outside (DeVries and Taylor 2017).
	Cutout int `yaml:"cutout"`
}

// Range is the lower and the upper limit of a random factor. In a job file one number r stands
// for [1-r, 1+r].
type Range [2]float64

// Around returns [1-r, 1+r].
func Around(r float64) Range { return Range{1 - r, 1 + r} }

// Default returns a spec that changes nothing.
func Default() Spec {
	return Spec{ZoomRange: Range{1, 1}, BrightnessRange: Range{1, 1}, FillMode: "nearest"}
}

// FillModes lists what may lie around an image. Each comment shows it for an image whose
// row is a b c d.
func FillModes() []string {
	return []string{
		"nearest",  // the nearest pixel: a a a | a b c d | d d d
		"reflect",  // the image mirrored at its edge: c b a | a b c d | d c b
		"wrap",     // the image repeated: b c d | a b c d | a b c
		"constant", // the value cval: k k k | a b c d | k k k
	}
}

// Limits, which keep every position within 31 bits before the point.
const (
	maxSide  = 1 << 14 // pixels
	maxZoom  = 64
	minZoom  = 1.0 / 64
	maxLight = 64
)

// Validate returns which fields are out of their range, several errors joined.
func (s *Spec) Validate() error {
	shift := func(name string, x float64) error {
		return field.Check(x >= 0 && x <= maxSide, name, x, "0 to %d: a fraction below 1, else pixels", maxSide)
	}
	return errors.Join(
		field.Check(s.RotationRange >= 0 && s.RotationRange <= 360, "rotation_range", s.RotationRange, "0 to 360 degrees"),
		shift("width_shift_range", s.WidthShiftRange),
		shift("height_shift_range", s.HeightShiftRange),
		field.Check(s.ShearRange >= 0 && s.ShearRange <= 89, "shear_range", s.ShearRange, "0 to 89 degrees"),
		field.Check(s.ZoomRange.within(minZoom, maxZoom), "zoom_range", s.ZoomRange, "[lower, upper] from 1/%d to %d", maxZoom, maxZoom),
		field.Between("random_crop", s.RandomCrop, 0, maxSide),
		field.OneOf("fill_mode", s.FillMode, FillModes()...),
		field.Between("cval", s.Cval, -1e6, 1e6),
		field.Check(s.BrightnessRange.within(0, maxLight), "brightness_range", s.BrightnessRange, "[lower, upper] from 0 to %d", maxLight),
		field.Between("cutout", s.Cutout, 0, maxSide))
}

func (r Range) within(lo, hi float64) bool { return r[0] >= lo && r[0] <= r[1] && r[1] <= hi }

// mode is the index of a fill mode in FillModes.
type mode int

const (
	nearest mode = iota
	reflect
	wrap
	constant
)

// modeOf returns the mode with a name, or -1.
func modeOf(name string) mode {
	for i, known := range FillModes() {
		if name == known {
			return mode(i)
		}
	}
	return -1
}

// Augmenter changes images of one shape. It is immutable: any number of goroutines
// may use it.
type Augmenter struct {
	spec    Spec
	mode    mode
	cval    float32
	h, w, c int
}

// New returns an Augmenter for images of a shape, [height width] or [height width channels]. It
// fails if the spec or the shape is wrong.
func New(s Spec, shape []int) (*Augmenter, error) {
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("augment: %w", err)
	}
	if len(shape) != 2 && len(shape) != 3 {
		return nil, fmt.Errorf("augment: samples of shape %v are not images (want [height width] or [height width channels])", shape)
	}
	a := &Augmenter{spec: s, mode: modeOf(s.FillMode), cval: float32(s.Cval), h: shape[0], w: shape[1], c: 1}
	if len(shape) == 3 {
		a.c = shape[2]
	}
	if min(a.h, a.w, a.c) < 1 || max(a.h, a.w) > maxSide {
		return nil, fmt.Errorf("augment: images of shape %v (want sides of 1 to %d pixels, and a channel)", shape, maxSide)
	}
	return a, nil
}

// Len returns the length of an image, height × width × channels.
func (a *Augmenter) Len() int { return a.h * a.w * a.c }

// Image writes the changed image of a key to dst. dst and src are [h, w, c] and must not overlap;
// other lengths panic. It allocates nothing.
func (a *Augmenter) Image(dst, src []float32, k Key) { a.Apply(dst, src, a.Draw(k)) }
