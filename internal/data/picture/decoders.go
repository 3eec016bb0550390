package picture

import (
	"bytes"
	"cmp"
	"fmt"
	"image"
	"image/color"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"

	"golang.org/x/image/tiff"
	"golang.org/x/image/webp"

	photo "github.com/dlnode/dlnode/internal/data/jpeg"
)

// decoder decodes one format.
type decoder struct {
	config func(io.Reader) (image.Config, error)
	stream func(io.Reader) (image.Image, error) // sequential decoder, or
	whole  func([]byte) (image.Image, error)    // random-access decoder
	fast   func([]byte) image.Image             // optional fast path for stream; returns nil to fall back
	// density returns the maximum number of pixels that one byte of the file can encode. A header that claims more is rejected before
	// memory is allocated. It is nil for formats that compress a solid color to almost nothing.
	density func(file []byte) int
	// repair returns a patched copy of a file that the decoder rejected, or nil.
	repair func(file []byte, cause error) []byte
}

var decoders = map[string]*decoder{
	"JPEG": {config: jpegConfig, stream: jpeg.Decode, fast: photo.Decode, density: func([]byte) int { return jpegPixelsPerByte }, repair: repairJPEG},
	"PNG":  {config: png.DecodeConfig, stream: png.Decode, density: pngDensity},
	"GIF":  {config: gif.DecodeConfig, whole: decodeGIF, density: func([]byte) int { return 4096 }}, // a code of LZW
	"BMP":  {config: bmpConfig, stream: decodeBMP, density: func([]byte) int { return 8 }},
	"WebP": {config: webp.DecodeConfig, whole: decodeWebP},
	"TIFF": {config: tiff.DecodeConfig, whole: decodeTIFF, density: func([]byte) int { return 8 * inflated }},
}

// Maximum compression ratios: JPEG needs at least one bit per 8×8 block, and deflate expands one byte to at most 1032.
const (
	jpegPixelsPerByte = 8 * 64
	inflated          = 1032
)

func pngDensity(file []byte) int { return 8 * inflated / pngDepth(file) }

// Offsets in a PNG file.
const pngDepthAt, pngColorAt = 24, 25

// pngDepth returns the bits per pixel from the header.
func pngDepth(file []byte) int {
	if len(file) <= pngColorAt {
		return 1
	}
	channels := cmp.Or(map[byte]int{2: 3, 4: 2, 6: 4}[file[pngColorAt]], 1) // by color type; 1 for gray or a palette
	return min(max(1, int(file[pngDepthAt])), 16) * channels
}

// decode decodes a file of any supported format, and returns its EXIF orientation.
func decode(file []byte) (image.Image, orientation, error) {
	if len(file) == 0 {
		return nil, upright, errEmpty
	}
	format := formatOf(file)
	d := decoders[format]
	if d == nil {
		return nil, upright, unsupportedError(file)
	}
	img, err := d.decode(file)
	if err != nil && d.repair != nil {
		if again := d.repair(file, err); again != nil {
			img, err = d.decode(again)
		}
	}
	if err != nil {
		return nil, upright, err
	}
	return img, orientationOf(format, file), nil
}

// Size returns the width and height of an image before EXIF rotation, and whether it is grayscale. It reads only the header.
func Size(file []byte) (w, h int, gray bool, err error) {
	c, err := config(file)
	return c.Width, c.Height, c.ColorModel == color.GrayModel || c.ColorModel == color.Gray16Model, err
}

// config decodes the header of a file.
func config(file []byte) (image.Config, error) {
	if d := decoders[formatOf(file)]; d != nil {
		return d.config(bytes.NewReader(file))
	}
	return image.Config{}, unsupportedError(file)
}

// decode decodes a file after checking the size in its header.
func (d *decoder) decode(file []byte) (image.Image, error) {
	r := bytes.NewReader(file)
	c, err := d.config(r)
	if err != nil {
		return nil, at(r, err)
	}
	if c.Width >= 1 && c.Height >= 1 && c.Width > MaxPixels/c.Height {
		return nil, fmt.Errorf("the header declares %d×%d pixels, but the limit is %d (downscale the image)", c.Width, c.Height, MaxPixels)
	}
	if c.Width < 1 || c.Height < 1 || d.density != nil && c.Width*c.Height > d.density(file)*len(file) {
		return nil, fmt.Errorf("the header declares %d×%d pixels, which is impossible for a file of %d bytes", c.Width, c.Height, len(file))
	}
	if d.whole != nil {
		return d.whole(file)
	}
	if d.fast != nil {
		if img := d.fast(file); img != nil {
			return img, nil
		}
	}
	r.Reset(file)
	img, err := d.stream(r)
	if err != nil {
		return nil, at(r, err)
	}
	return img, nil
}

// at adds the offset that the decoder has reached.
func at(r *bytes.Reader, err error) error {
	return fmt.Errorf("before offset %d of %d: %w", r.Size()-int64(r.Len()), r.Size(), err)
}

// decodeTIFF decodes the first page of a TIFF file.
func decodeTIFF(file []byte) (image.Image, error) {
	img, err := tiff.Decode(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	// The decoder inverts fax images whose photometric interpretation is BlackIsZero.
	const group3, group4, blackIsZero = 3, 4, 1
	tags := tagsOf("TIFF", file, "Compression", "PhotometricInterpretation")
	if c := tags["Compression"]; (c == group3 || c == group4) && tags["PhotometricInterpretation"] == blackIsZero {
		if fax, ok := img.(*image.Gray); ok {
			for i := range fax.Pix {
				fax.Pix[i] = ^fax.Pix[i]
			}
		}
	}
	return img, nil
}
