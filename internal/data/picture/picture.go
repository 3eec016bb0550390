// Package picture is the low-level image decoding and resizing behind package dataset; most users don't need it. It converts
// image files to RGB or grayscale pixels of a fixed size.
//
// Decoding is deterministic: the same file gives the same bytes on every machine. The decoders use integer arithmetic. Resizing
// uses 22-bit fixed point and is bit-identical to Pillow's Image.resize, or to PyTorch's resizing of bytes. Package jpeg decodes
// typical photographs and libraries decode all other files; package pixel holds the inner loops.
//
//	file ─► Look: format ─► decoder ─► rows of pixels ─► resize ─► EXIF orientation ─► crop ─► Decode: bytes
//	                                                                                         └► DecodeDeep: 16 bits
package picture

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// MaxPixels is the maximum number of pixels of an image that is decoded.
const MaxPixels = 1 << 26

// Steps describes the preprocessing from an image file to pixels. It is stored in checkpoints for inference.
type Steps struct {
	Height int    `json:"height"`
	Width  int    `json:"width"`
	Color  string `json:"color"`  // "rgb" or "gray"
	Filter string `json:"filter"` // one of Filters
	// Numerics is the numerics version used for decoding. 0 means the first release, which supported only JPEG and PNG and ignored
	// EXIF.
	Numerics int `json:"numerics,omitempty"`
	// Levels is the value of white in 16-bit grayscale images, such as 4095 for 12-bit data. 0 means 8-bit data.
	Levels int `json:"levels,omitempty"`
	// CropPct, if not 0, preserves the aspect ratio: the image is resized until its shorter side is ShortestEdge, and its center is
	// cropped to Height × Width.
	CropPct float64 `json:"crop_pct,omitempty"`
	// Rounding is empty for the arithmetic of Pillow and timm, or Transformers. The two round the weights of the filter and the
	// position of the crop differently.
	Rounding string `json:"rounding,omitempty"`
	// Transparency is Blend or Ignore. It is empty for older models, which ignore transparency and reject no image.
	Transparency string `json:"transparency,omitempty"`
}

// Colors returns the valid values of Steps.Color.
func Colors() []string { return []string{"rgb", "gray"} }

// Channels returns the number of channels: 1 or 3.
func (s Steps) Channels() int {
	if s.Color == "gray" {
		return 1
	}
	return 3
}

// Len returns the number of values of an image.
func (s Steps) Len() int { return s.Height * s.Width * s.Channels() }

// Validate returns an error for each invalid field, joined.
func (s Steps) Validate() error {
	const most = 1 << 13
	return errors.Join(
		field.Check(min(s.Height, s.Width) >= 1 && max(s.Height, s.Width) <= most, "size", []int{s.Height, s.Width}, "height and width from 1 to %d", most),
		field.OneOf("color", s.Color, Colors()...),
		field.OneOf("filter", s.Filter, Filters()...),
		field.Check(s.CropPct == 0 || s.CropPct >= 0.1 && s.CropPct <= 1, "crop_pct", s.CropPct, "a fraction from 0.1 to 1, or 0 for no crop"),
		field.Check(s.Rounding == "" || s.Rounding == Transformers, "rounding", s.Rounding, "%s, or no value for the rounding of Pillow", Transformers),
		field.OneOf("transparency", cmp.Or(s.Transparency, Blend), Blend, Ignore),
		field.Between("levels", s.Levels, 0, 1<<16-1))
}

// Decode decodes an image file into dst [height, width, channels]. It converts grayscale, CMYK and palette images to RGB, keeps
// the upper 8 of 16 bits, removes transparency, and applies the EXIF orientation. Of several frames or pages it
// decodes the first. PNG pixels are identical to Pillow's, and JPEG pixels are close; the tests give the tolerances.
func (s Steps) Decode(file, dst []byte) error {
	if len(dst) != s.Len() {
		panic(fmt.Sprintf("picture: decode into %d bytes, want %d", len(dst), s.Len()))
	}
	if s.Numerics == 0 {
		return s.decodeNumerics2(file, dst)
	}
	img, exif, err := decode(file)
	if err != nil {
		return err
	}
	src, err := s.rows(img)
	if err != nil {
		return err
	}
	return transform(s, dst, src.w, src.h, exif, func(w, h int) []byte { return s.resize(src, w, h) })
}
