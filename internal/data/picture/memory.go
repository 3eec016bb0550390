package picture

import (
	"encoding/binary"
	"image/color"
)

// Memory estimates the bytes of memory needed to decode a file. It returns 0 if the header is invalid or unsupported.
func Memory(file []byte) int64 { return Steps{}.Memory(file) }

// Memory is like the function [Memory], but also covers the resizing, which needs more for a narrow image.
func (s Steps) Memory(file []byte) int64 {
	c, err := config(file)
	if err != nil || c.Width < 1 || c.Height < 1 || c.Width > MaxPixels/c.Height {
		return 0
	}
	perPixel := 4.0
	switch {
	case formatOf(file) == "JPEG":
		perPixel = jpegMemory(file)
	case c.ColorModel == color.RGBA64Model || c.ColorModel == color.NRGBA64Model:
		perPixel = 8
	}
	w, _, _ := s.resized(c.Width, c.Height) // Decode reports an error
	widened := min(int64(c.Height)*int64(w), MaxPixels) * int64(s.Channels())
	return max(widened, int64(perPixel*float64(c.Width*c.Height)))
}

// jpegMemory returns the bytes per pixel that the decoder needs: one per sample, plus four per sample in a progressive file,
// whose coefficients are refined from scan to scan.
func jpegMemory(file []byte) float64 {
	const (
		baseline, extended, progressive = 0xc0, 0xc1, 0xc2 // start-of-frame markers
		header                          = 8                // bytes before the component descriptions
	)
	for at := 2; at+4 <= len(file); {
		if file[at] != 0xff || file[at+1] == 0xff { // padding
			at++
			continue
		}
		mark, data := file[at+1], file[at+2:]
		size := int(binary.BigEndian.Uint16(data))
		if mark != baseline && mark != extended && mark != progressive {
			at += 2 + size
			continue
		}
		if size > len(data) || size < header {
			break
		}
		samples, most := 0, 1 // samples per minimum coded unit: in total, and of the largest component
		for colour := data[header:size]; len(colour) >= 3; colour = colour[3:] {
			n := int(colour[1]>>4) * int(colour[1]&15)
			samples, most = samples+n, max(most, n)
		}
		perPixel := float64(samples) / float64(most)
		if mark == progressive {
			perPixel *= 5
		}
		return perPixel
	}
	return 4
}
