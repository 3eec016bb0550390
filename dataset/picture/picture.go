// Package picture decodes picture files and resizes them to one size, as RGB or gray.
//
// The same file gives the same bytes on every machine. The decoders compute with integers. Resizing uses 22-bit
// fixed point and gives the same bits as Pillow's Image.resize. Package jpeg reads the usual photographs, and libraries all
// other files; package pixel has the loops that take the time.
//
//	file ─► Look: format ─► decoder ─► rows of pixels ─► resize ─► turn as EXIF says ─► Decode: bytes
//	                                                                                 └► DecodeDeep: 16 bits
package picture

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// MaxPixels is the limit of the images that are decoded.
const MaxPixels = 1 << 26

// Steps are the steps from an image file to pixels. Checkpoints have them for predictions.
type Steps struct {
	Height int    `json:"height"`
	Width  int    `json:"width"`
	Color  string `json:"color"`  // "rgb" or "gray"
	Filter string `json:"filter"` // one of Filters
	// Numerics is the version of the rules by which files are read. 0 stands for the first release, which read JPEG
	// and PNG only and left EXIF alone.
	Numerics int `json:"numerics,omitempty"`
	// Levels is what white is in pictures of 16-bit gray, such as 4095 for those of 12 bits. 0 stands for data of 8 bits.
	Levels int `json:"levels,omitempty"`
}

// Colors returns the values of Steps.Color.
func Colors() []string { return []string{"rgb", "gray"} }

// Channels returns the number of bytes of a pixel.
func (s Steps) Channels() int {
	if s.Color == "gray" {
		return 1
	}
	return 3
}

// Len returns the number of values of an image.
func (s Steps) Len() int { return s.Height * s.Width * s.Channels() }

// Validate returns what is wrong with the fields, several errors joined.
func (s Steps) Validate() error {
	const most = 1 << 13
	return errors.Join(
		field.Check(min(s.Height, s.Width) >= 1 && max(s.Height, s.Width) <= most, "size", []int{s.Height, s.Width}, "height and width from 1 to %d", most),
		field.OneOf("color", s.Color, Colors()...),
		field.OneOf("filter", s.Filter, Filters()...),
		field.Between("levels", s.Levels, 0, 1<<16-1))
}

// Decode reads an image file into dst [height, width, channels]. It converts gray, CMYK and palettes to RGB and 16 bits
// to the upper eight, ignores transparency, and turns the picture as its EXIF says. Of several frames or pages it reads
// the first. PNG files have the same pixels as in Pillow, JPEG files nearly: the tests have the tolerances.
func (s Steps) Decode(file, dst []byte) error {
	if len(dst) != s.Len() {
		panic(fmt.Sprintf("picture: decode into %d bytes, want %d", len(dst), s.Len()))
	}
	if s.Numerics == 0 {
		img, err := decodeReleased(file)
		if err == nil {
			copy(dst, resize(rowsOf(img, s.Channels()), s.Width, s.Height, s.Filter))
		}
		return err
	}
	img, turned, err := decode(file)
	if err != nil {
		return err
	}
	w, h := turned.size(s.Width, s.Height)
	turn(turned, dst, resize(rowsOf(img, s.Channels()), w, h, s.Filter), s.Width, s.Height, s.Channels())
	return nil
}
