// Package augment applies random data augmentation to training images: rotation, shift, shear, zoom, flips, brightness, random
// crops and cutout. The options match Keras' ImageDataGenerator, plus random crops and cutout.
//
//	(seed, epoch, sample id) ── Draw ──► Transform ──► one affine map ─┐
//	                                                 src [h,w,c] ──► Apply ──► dst [h,w,c]
//
// The result is a pure function of the spec, the image and its key, so every node computes the
// same pixels.
//
// All geometric transforms are composed into one affine map from each output pixel to a position in the source, which is sampled
// once, with bilinear interpolation. The coefficients are rounded to 32 fractional bits and positions are fixed-point integers,
// so pixel steps, flips and crops are exact, and the identity transform is bit-identical to its input.
//
// With Keras' order and signs, the position for pixel p is
//
//	src(p) = centre + R·(S·Z·(p' − centre) + (dx, dy))     p' = p cropped, then flipped
//	R = │cos θ  −sin θ│   S = │1  −sin σ│   Z = │zx    │   on columns (x, to the
//	    │sin θ   cos θ│       │0   cos σ│       │    zy│   right), rows (y, down)
//
// Keras 3 differs in four ways. Its width_shift_range shifts vertically, and it rotates non-square images around an off-center
// point; both are bugs. Its fill mode "wrap" omits one column per period, contrary to its documentation. It also rescales each
// image to its own minimum and maximum before changing the brightness.
package augment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Spec configures the augmentation of training images. Most fields match the arguments of Keras' ImageDataGenerator.
// In every epoch, a new random transformation is sampled from the configured ranges and applied to each image.
type Spec struct {
	// The maximum rotation in either direction, in degrees.
	RotationRange float64 `yaml:"rotation_range"`
	// The maximum horizontal shift: a fraction of the width if below 1, otherwise pixels.
	WidthShiftRange float64 `yaml:"width_shift_range"`
	// The maximum vertical shift: a fraction of the height if below 1, otherwise pixels.
	HeightShiftRange float64 `yaml:"height_shift_range"`
	// The maximum shear angle, in degrees.
	ShearRange float64 `yaml:"shear_range"`
	// The range of the zoom factors, drawn separately for width and height. Factors above 1 zoom out.
	ZoomRange Range `yaml:"zoom_range"`
	// Whether width and height share one zoom factor, as in Keras' RandomZoom without a width_factor.
	ZoomKeepsAspectRatio bool `yaml:"zoom_keeps_aspect_ratio,later,omitempty"`
	// Whether images are flipped horizontally with probability 0.5.
	HorizontalFlip bool `yaml:"horizontal_flip"`
	// Whether images are flipped vertically with probability 0.5.
	VerticalFlip bool `yaml:"vertical_flip"`
	// Whether an image gets either both flips or none, as in Keras' RandomFlip.
	FlipsTogether bool `yaml:"flips_together,later,omitempty"`
	// The padding in pixels on each side before a random crop of the original size is taken.
	RandomCrop int `yaml:"random_crop"`
	// How points outside the image are filled, one of [FillModes].
	FillMode string `yaml:"fill_mode"`
	// The fill value for cutout, and for points outside the image if FillMode is "constant". Pixel values range from 0 to 1.
	Cval float64 `yaml:"cval"`
	// Whether points within one pixel of the edge are interpolated between the image and Cval if FillMode is
	// "constant", as in Keras' RandomRotation, RandomTranslation and RandomZoom. Otherwise they are Cval, as in
	// ImageDataGenerator.
	BlendEdges bool `yaml:"blend_edges,later,omitempty"`
	// The range of the brightness factor that multiplies all values. The results are clipped to [0, 1].
	BrightnessRange Range `yaml:"brightness_range"`
	// The side length of a square that is masked out, in pixels. Its center is anywhere in the image, so it may extend past the
	// border (DeVries and Taylor 2017).
	Cutout int `yaml:"cutout"`
}

// Range holds the lower and upper bound of a random factor. In a job file, a single number r means [1-r, 1+r].
type Range [2]float64

// Around returns [1-r, 1+r].
func Around(r float64) Range { return Range{1 - r, 1 + r} }

// Default returns a spec that changes nothing.
func Default() Spec {
	return Spec{ZoomRange: Range{1, 1}, BrightnessRange: Range{1, 1}, FillMode: "nearest"}
}

// FillModes returns the valid values of Spec.FillMode. The comments in its source show each for the row a b c d.
func FillModes() []string {
	return []string{
		"nearest",  // the nearest pixel: a a a | a b c d | d d d
		"reflect",  // the image mirrored at its edge: c b a | a b c d | d c b
		"wrap",     // the image repeated: b c d | a b c d | a b c
		"constant", // the value cval: k k k | a b c d | k k k
	}
}

// These limits keep the integer part of every position within 31 bits.
const (
	maxSide       = 1 << 14 // pixels
	maxZoom       = 64
	minZoom       = 1.0 / 64
	maxBrightness = 64
)

// Validate returns an error for each field that is out of range, joined.
func (s *Spec) Validate() error {
	shift := func(name string, x float64) error {
		return field.Check(x >= 0 && x <= maxSide, name, x, "0 to %d: a fraction if below 1, otherwise pixels", maxSide)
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
		field.Check(s.BrightnessRange.within(0, maxBrightness), "brightness_range", s.BrightnessRange, "[lower, upper] from 0 to %d", maxBrightness),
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

// Augmenter augments images of one shape. It is immutable and safe for concurrent use.
type Augmenter struct {
	spec    Spec
	mode    mode
	cval    float32
	h, w, c int
}

// New returns an Augmenter for images of shape [height width] or [height width channels]. It fails if the spec or the shape is
// invalid.
func New(s Spec, shape []int) (*Augmenter, error) {
	if err := s.Validate(); err != nil {
		return nil, fmt.Errorf("augment: %w", err)
	}
	if len(shape) != 2 && len(shape) != 3 {
		return nil, fmt.Errorf("augment: samples of shape %v are not images (expected [height width] or [height width channels])", shape)
	}
	a := &Augmenter{spec: s, mode: mode(slices.Index(FillModes(), s.FillMode)), cval: float32(s.Cval), h: shape[0], w: shape[1], c: 1}
	if len(shape) == 3 {
		a.c = shape[2]
	}
	if min(a.h, a.w, a.c) < 1 || max(a.h, a.w) > maxSide {
		return nil, fmt.Errorf("augment: invalid image shape %v (height and width must be 1 to %d, channels at least 1)", shape, maxSide)
	}
	return a, nil
}

// Len returns the length of an image, height × width × channels.
func (a *Augmenter) Len() int { return a.h * a.w * a.c }

// Image writes the augmented image for key k to dst. dst and src are [h, w, c] and must not overlap; it panics on other lengths.
// It does not allocate.
func (a *Augmenter) Image(dst, src []float32, k Key) { a.Apply(dst, src, a.Draw(k)) }
