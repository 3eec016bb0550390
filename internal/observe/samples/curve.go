package samples

import (
	"image"
	"image/color"
	"slices"
)

// lines are the colours of the features of a sequence. Further features are not drawn.
var lines = []color.NRGBA{{0xff, 0xff, 0xff, 0xff}, {0xff, 0x90, 0x40, 0xff}, {0x60, 0xa0, 0xff, 0xff}}

// shortest is the minimum number of time steps for which a sequence is drawn.
const shortest = 8

// curves plots a sequence x with several features per time step, scaled from its minimum to its maximum.
func curves(x []float32, steps int) image.Image {
	img := image.NewNRGBA(image.Rect(0, 0, pixels, pixels))
	for i := 3; i < len(img.Pix); i += 4 {
		img.Pix[i] = 0xff // black, not transparent
	}
	each, low, high := len(x)/steps, slices.Min(x), slices.Max(x)
	if low == high {
		high++
	}
	for k, c := range lines[:min(each, len(lines))] {
		height := func(column int) int {
			v := x[column*(steps-1)/(pixels-1)*each+k]
			return int((high - v) / (high - low) * (pixels - 1))
		}
		last := height(0)
		for column := range pixels {
			next := height(column)
			for y := min(last, next); y <= max(last, next); y++ {
				img.SetNRGBA(column, y, c)
			}
			last = next
		}
	}
	return img
}
