package picture

import (
	"fmt"
	"math"
)

// Transformers is the value of Steps.Rounding that selects the arithmetic of the image processors of Hugging Face Transformers.
const Transformers = "transformers"

// ShortestEdge returns the length to which the shorter side of an image is resized before the center crop. CropPct must be set.
func (s Steps) ShortestEdge() int { return int(float64(max(s.Height, s.Width)) / s.CropPct) }

// resized returns the size to which an upright image of w × h pixels is resized.
func (s Steps) resized(w, h int) (int, int, error) {
	if s.CropPct == 0 {
		return s.Width, s.Height, nil
	}
	short := s.ShortestEdge()
	long := int64(short) * int64(max(w, h)) / int64(min(w, h))
	switch {
	case long*int64(short) > MaxPixels:
		return 0, 0, fmt.Errorf("an image of %d × %d pixels is too elongated to resize its shorter side to %d (crop it first)", w, h, short)
	case w > h:
		return int(long), short, nil
	}
	return short, int(long), nil
}

// margin returns how many of n surplus pixels lie before the center crop.
func (s Steps) margin(n int) int {
	if s.Rounding == Transformers {
		return n / 2
	}
	return int(math.RoundToEven(float64(n) / 2)) // as in torchvision's CenterCrop
}

// transform fills dst from an image that is stored with w × h pixels: it resizes the image, turns it upright and crops it.
func transform[T any](s Steps, dst []T, w, h int, exif orientation, resize func(w, h int) []T) error {
	fromW, fromH := w, h
	w, h, err := s.resized(exif.size(w, h))
	if err != nil {
		return err
	}
	if toW, toH := exif.size(w, h); !s.canResize(fromW, fromH, toW, toH) {
		return fmt.Errorf("an image of %d × %d pixels is too elongated to resize: the limits are %d pixels "+
			"on a side, and %d after its rows are resized (crop it first)", fromW, fromH, maxSide, MaxPixels)
	}
	pix, ch := resize(exif.size(w, h)), s.Channels()
	if exif != upright {
		stored := pix
		pix = make([]T, w*h*ch)
		orient(exif, pix, stored, w, h, ch)
	}
	left, top, row := s.margin(w-s.Width), s.margin(h-s.Height), s.Width*ch
	for y := range s.Height {
		copy(dst[y*row:][:row], pix[((top+y)*w+left)*ch:])
	}
	return nil
}
