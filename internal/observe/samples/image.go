package samples

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/color"
	"image/jpeg"
	"image/png"
	"slices"
)

const (
	maxImageBytes = 2 << 10 // of a file
	pixels        = 64      // length of the longer side of a downscaled image
)

// encode returns an image as a data: URL. A small one is lossless; a larger one is downscaled to a JPEG.
func encode(img image.Image) string {
	var b bytes.Buffer
	if size := img.Bounds(); max(size.Dx(), size.Dy()) <= pixels {
		e := png.Encoder{CompressionLevel: png.BestCompression}
		if e.Encode(&b, img) == nil && b.Len() <= maxImageBytes { // a buffer has no errors
			return "data:image/png;base64," + base64.StdEncoding.EncodeToString(b.Bytes())
		}
	}
	for side := pixels; ; side = side * 3 / 4 {
		b.Reset()
		err := jpeg.Encode(&b, shrink(img, side), &jpeg.Options{Quality: 70}) // writing to a buffer never fails
		if err != nil || b.Len() <= maxImageBytes || side < pixels/2 {
			return "data:image/jpeg;base64," + base64.StdEncoding.EncodeToString(b.Bytes())
		}
	}
}

// draw renders an image from row-major values in [0, 1]. Values outside that range are rescaled from their minimum and maximum.
func draw(shape []int, x []float32) image.Image {
	height, width, channels := shape[0], shape[1], len(x)/(shape[0]*shape[1])
	low, high := min(0, slices.Min(x)), max(1, slices.Max(x))
	shade := func(v float32) uint8 { return uint8((v-low)/(high-low)*255 + 0.5) }
	box := image.Rect(0, 0, width, height)
	if channels == 1 {
		img := image.NewGray(box)
		for i, v := range x {
			img.Pix[i] = shade(v)
		}
		return img
	}
	img := image.NewNRGBA(box)
	for i := range width * height {
		p := x[i*channels:]
		img.SetNRGBA(i%width, i/width, color.NRGBA{shade(p[0]), shade(p[1]), shade(p[2]), 255})
	}
	return img
}

// shrink downscales an image by area averaging, so that its longer side has at most the given number of pixels.
func shrink(img image.Image, side int) image.Image {
	from := img.Bounds()
	long := max(from.Dx(), from.Dy())
	if long <= side {
		return img
	}
	small := image.NewNRGBA(image.Rect(0, 0, max(1, from.Dx()*side/long), max(1, from.Dy()*side/long)))
	to := small.Bounds()
	for y := range to.Dy() {
		for x := range to.Dx() {
			part := image.Rect(x*from.Dx()/to.Dx(), y*from.Dy()/to.Dy(), (x+1)*from.Dx()/to.Dx(), (y+1)*from.Dy()/to.Dy())
			small.SetNRGBA(x, y, mean(img, part))
		}
	}
	return small
}

// mean returns the mean colour of a region of an opaque image.
func mean(img image.Image, part image.Rectangle) color.NRGBA {
	var sum [3]uint64
	for y := part.Min.Y; y < part.Max.Y; y++ {
		for x := part.Min.X; x < part.Max.X; x++ {
			r, g, b, _ := img.At(x, y).RGBA()
			sum[0], sum[1], sum[2] = sum[0]+uint64(r>>8), sum[1]+uint64(g>>8), sum[2]+uint64(b>>8)
		}
	}
	n := uint64(part.Dx() * part.Dy())
	return color.NRGBA{uint8(sum[0] / n), uint8(sum[1] / n), uint8(sum[2] / n), 255}
}
