package picture

import (
	"bytes"
	"fmt"
	"image"
	"image/jpeg"
	"image/png"
	"strings"
	"testing"
)

func TestMemoryIsThatOfTheDecoder(t *testing.T) {
	size := image.Rect(0, 0, 400, 300)
	var jpg, gray, wide bytes.Buffer
	for _, err := range []error{
		jpeg.Encode(&jpg, image.NewYCbCr(size, image.YCbCrSubsampleRatio420), nil),
		jpeg.Encode(&gray, image.NewGray(size), nil),
		png.Encode(&wide, image.NewNRGBA64(size)),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	progressive := bytes.Replace(jpg.Bytes(), []byte{0xff, 0xc0}, []byte{0xff, 0xc2}, 1)
	const pixels = 400 * 300
	for _, c := range []struct {
		name string
		file []byte
		want int64
	}{
		{"a JPEG", jpg.Bytes(), pixels * 3 / 2}, {"a progressive one", progressive, 5 * pixels * 3 / 2}, {"a gray one", gray.Bytes(), pixels},
		{"a PNG of 16 bits", wide.Bytes(), 8 * pixels}, {"a text", []byte("hello"), 0}, {"half a header", jpg.Bytes()[:30], 0}, {"nothing", nil, 0},
	} {
		if got := Memory(c.file); got != c.want {
			t.Errorf("%s takes %d bytes, want %d", c.name, got, c.want)
		}
	}
}

func TestANarrowImageIsNotWidenedWithoutLimit(t *testing.T) {
	s := Steps{Height: 224, Width: 224, Color: "rgb", Filter: "bilinear", Numerics: 1}
	gray := func(w, h int) []byte { return asPNG(t, image.NewGray(image.Rect(0, 0, w, h))) }
	if got := s.Memory(gray(1, 1000)); got != 1000*224*3 {
		t.Errorf("the resizing needs %d bytes", got)
	}
	for _, size := range [][2]int{{1, MaxPixels/224 + 1}, {maxSide + 1, 1}} {
		file := gray(size[0], size[1])
		err := s.Decode(file, make([]byte, s.Len()))
		deepErr := s.DecodeDeep(file, make([]uint16, s.Len()))
		if strings.Count(fmt.Sprint(err, deepErr), "too elongated to resize") != 2 {
			t.Errorf("%v pixels: got %v and %v", size, err, deepErr)
		}
	}
}
