package picture

import (
	"errors"
	"image"
	"image/color"
)

// The values of Steps.Transparency.
const (
	// Blend blends an image onto a background against which its visible pixels show.
	Blend = "blend"
	// Ignore takes the stored color of each pixel, as Pillow's convert does, and so as published models expect. It
	// rejects an image that is drawn only in its transparency.
	Ignore = "ignore"
)

// BlendRule tells other programs how Blend chooses the background.
const BlendRule = "a transparent image is first blended onto white; if a tenth of its opacity has a luma above 223, " +
	"onto black instead, or onto gray 128 if a tenth also has a luma below 32"

var errErased = errors.New("the image is drawn only in its transparency, which the model ignores " +
	"(blend the image onto a background, or train with transparency: blend in the job's data)")

// NeedsBlend reports whether a file has an image that [Ignore] rejects.
func NeedsBlend(file []byte) bool {
	if formatOf(file) == "JPEG" {
		return false
	}
	img, _, err := decode(file)
	if err != nil {
		return false // Decode reports the error
	}
	_, err = Steps{Transparency: Ignore}.rows(img)
	return err != nil
}

// rows returns the pixels of an image, without its transparency.
func (s Steps) rows(img image.Image) (rows, error) {
	colors, size := rgbRows(img), img.Bounds().Size()
	if s.Transparency == "" || isOpaque(img) {
		return rowsOf(size, colors, s.Channels()), nil
	}
	seen := surveyInk(img, colors)
	isAlphaUnused := seen.all == 0 && seen.colorVaries // some programs leave the fourth channel at 0
	switch {
	case s.Transparency == Ignore && seen.alphaVaries && !seen.colorVaries:
		return rows{}, errErased
	case s.Transparency == Blend && !isAlphaUnused:
		colors = blended(img, colors, seen.background())
	}
	return rowsOf(size, colors, s.Channels()), nil
}

func isOpaque(img image.Image) bool {
	known, ok := img.(interface{ Opaque() bool })
	return ok && known.Opaque()
}

// alphaAt returns the opacity of a pixel, whose position counts from the upper left corner of the image.
func alphaAt(img image.Image, x, y int) int {
	at := img.Bounds().Min.Add(image.Pt(x, y))
	var c color.Color
	switch img := img.(type) {
	case *framed:
		if inside := at.Sub(img.at); inside.In(image.Rectangle{Max: img.Image.Bounds().Size()}) {
			return alphaAt(img.Image, inside.X, inside.Y)
		}
		c = img.around
	case *image.NRGBA:
		return int(img.NRGBAAt(at.X, at.Y).A)
	default:
		c = img.At(at.X, at.Y)
	}
	_, _, _, alpha := c.RGBA()
	return int(alpha >> 8)
}

// ink describes the visible pixels of an image.
type ink struct {
	all, light, dark         int64 // sums of opacities
	colorVaries, alphaVaries bool  // among all pixels
}

func surveyInk(img image.Image, colors func(y int, dst []byte)) (seen ink) {
	const darkBelow, lightAbove = 32, 223
	size := img.Bounds().Size()
	rgb, luma := make([]byte, 3*size.X), make([]byte, size.X)
	colors(0, rgb)
	firstColor, firstAlpha := [3]byte(rgb), alphaAt(img, 0, 0)
	for y := range size.Y {
		colors(y, rgb)
		gray(luma, rgb)
		for x, brightness := range luma {
			alpha := alphaAt(img, x, y)
			seen.colorVaries = seen.colorVaries || [3]byte(rgb[3*x:]) != firstColor
			seen.alphaVaries = seen.alphaVaries || alpha != firstAlpha
			seen.all += int64(alpha)
			if brightness > lightAbove {
				seen.light += int64(alpha)
			} else if brightness < darkBelow {
				seen.dark += int64(alpha)
			}
		}
	}
	return seen
}

// background returns the gray level of [BlendRule].
func (seen ink) background() int {
	switch {
	case seen.light == 0 || 10*seen.light < seen.all:
		return 255
	case 10*seen.dark < seen.all:
		return 0
	}
	return 128
}

// blended returns the rows of an image on a gray level.
func blended(img image.Image, colors func(y int, dst []byte), background int) func(y int, dst []byte) {
	width := img.Bounds().Dx()
	return func(y int, dst []byte) {
		colors(y, dst)
		for x := range width {
			alpha := alphaAt(img, x, y)
			for i := 3 * x; i < 3*x+3; i++ {
				dst[i] = byte((int(dst[i])*alpha + background*(255-alpha) + 127) / 255)
			}
		}
	}
}
