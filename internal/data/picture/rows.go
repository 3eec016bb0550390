package picture

import (
	"image"
	"image/color"

	"github.com/dlnode/dlnode/internal/data/pixel"
)

// rows yields the pixels of an image row by row, so that a large image is never converted as a whole.
type rows struct {
	w, h, ch int
	row      func(y int, dst []byte) // fills dst [w, ch]
}

// rowsOf returns the rows of an RGB image of some size as RGB or gray.
func rowsOf(size image.Point, colors func(y int, dst []byte), channels int) rows {
	r := rows{size.X, size.Y, 3, colors}
	if channels == 3 {
		return r
	}
	rgb, wide := make([]byte, 3*r.w), r.row
	return rows{r.w, r.h, 1, func(y int, dst []byte) {
		wide(y, rgb)
		gray(dst, rgb)
	}}
}

// rgbRows returns a function that fills dst with row y of an image, three bytes a pixel.
func rgbRows(img image.Image) func(y int, dst []byte) {
	b := img.Bounds()
	switch img := img.(type) {
	case *framed:
		return img.rows()
	case translucentStudio:
		return rgbRows(studio{&img.YCbCr})
	case studio:
		return func(y int, dst []byte) {
			for x := range b.Dx() {
				ci := img.COffset(b.Min.X+x, b.Min.Y+y)
				dst[3*x], dst[3*x+1], dst[3*x+2] = img.rgb(img.Y[img.YOffset(b.Min.X+x, b.Min.Y+y)], img.Cb[ci], img.Cr[ci])
			}
		}
	case *image.YCbCr:
		shared := 0 // log2 of the horizontal chroma subsampling
		for shared < 2 && img.COffset(b.Min.X+1<<shared, b.Min.Y) == img.COffset(b.Min.X, b.Min.Y) {
			shared++
		}
		return func(y int, dst []byte) {
			line := img.Y[img.YOffset(b.Min.X, b.Min.Y+y):][:b.Dx()]
			ci := img.COffset(b.Min.X, b.Min.Y+y)
			pixel.RGB(dst, line, img.Cb[ci:], img.Cr[ci:], shared)
		}
	case *image.Gray:
		return func(y int, dst []byte) {
			for i, v := range img.Pix[y*img.Stride:][:b.Dx()] {
				dst[3*i], dst[3*i+1], dst[3*i+2] = v, v, v
			}
		}
	}
	return func(y int, dst []byte) {
		for x := range b.Dx() {
			c := opaque(img, b.Min.X+x, b.Min.Y+y)
			dst[3*x], dst[3*x+1], dst[3*x+2] = c.R, c.G, c.B
		}
	}
}

// opaque returns the colour of a pixel without its transparency.
func opaque(img image.Image, x, y int) color.NRGBA {
	c := img.At(x, y)
	if deep, ok := c.(color.NRGBA64); ok { // NRGBAModel would convert by premultiplied values
		return color.NRGBA{R: uint8(deep.R >> 8), G: uint8(deep.G >> 8), B: uint8(deep.B >> 8)}
	}
	return color.NRGBAModel.Convert(c).(color.NRGBA)
}

// gray is ITU-R 601-2's luma, in Pillow's fixed point.
func gray(dst, rgb []byte) {
	for i := range dst {
		r, g, b := uint32(rgb[3*i]), uint32(rgb[3*i+1]), uint32(rgb[3*i+2])
		dst[i] = byte((r*19595 + g*38470 + b*7471 + 1<<15) >> 16)
	}
}

// framed is the first frame of an animation, which may be smaller than the canvas.
type framed struct {
	image.Image                 // the frame
	at          image.Point     // of its upper left corner
	canvas      image.Rectangle // of the whole image
	around      color.Color
}

// Bounds returns the canvas.
func (f *framed) Bounds() image.Rectangle { return f.canvas }

// rows returns a function that fills a row of the canvas, as rgbRows does.
func (f *framed) rows() func(y int, dst []byte) {
	frame := rgbRows(f.Image)
	size := f.Image.Bounds().Size()
	line := make([]byte, 3*size.X)
	around := color.NRGBAModel.Convert(f.around).(color.NRGBA)
	return func(y int, dst []byte) {
		for x := 0; x < len(dst); x += 3 {
			dst[x], dst[x+1], dst[x+2] = around.R, around.G, around.B
		}
		if y -= f.at.Y; y >= 0 && y < size.Y && 3*f.at.X < len(dst) {
			frame(y, line)
			copy(dst[3*f.at.X:], line)
		}
	}
}
