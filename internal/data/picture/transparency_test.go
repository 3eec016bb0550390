package picture

import (
	"bytes"
	"encoding/json"
	"errors"
	"image"
	"image/color"
	"os"
	"testing"
)

func TestATransparentDrawingShowsInEveryFormat(t *testing.T) {
	t.Parallel()
	const side, margin = 16, 4
	text, err := os.ReadFile("testdata/transparent.json")
	if err != nil {
		t.Fatal(err)
	}
	var files map[string][]byte
	if err := json.Unmarshal(text, &files); err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte{255}, side*side)
	for y := margin; y < side-margin; y++ {
		clear(want[y*side+margin : (y+1)*side-margin])
	}
	for name, file := range files {
		s := Steps{Height: side, Width: side, Color: "gray", Filter: "nearest", Numerics: 3, Transparency: Blend}
		got := make([]byte, s.Len())
		if err := s.Decode(file, got); err != nil || furthest(got, want) > 2 {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
		s.Transparency = ""
		if err := s.Decode(file, got); err != nil || furthest(got, make([]byte, len(got))) > 2 {
			t.Errorf("%s: an older model gets %v, %v, want black", name, got, err)
		}
	}
}

func TestTheBackgroundSuitsTheVisiblePixels(t *testing.T) {
	t.Parallel()
	black, white := color.NRGBA{A: 255}, color.NRGBA{255, 255, 255, 255}
	hiddenWhite := color.NRGBA{255, 255, 255, 0}
	for name, c := range map[string]struct {
		pixels           []color.NRGBA
		blended, ignored []byte // nil if the image is rejected
	}{
		"black":        {[]color.NRGBA{black, {}, {A: 51}}, []byte{0, 255, 204}, nil},
		"white":        {[]color.NRGBA{white, hiddenWhite}, []byte{255, 0}, nil},
		"both":         {[]color.NRGBA{black, white, {}}, []byte{0, 255, 128}, []byte{0, 255, 0}},
		"empty":        {[]color.NRGBA{{}, {}}, []byte{255, 255}, []byte{0, 0}},
		"unused alpha": {[]color.NRGBA{hiddenWhite, {}}, []byte{255, 0}, []byte{255, 0}},
	} {
		img := image.NewNRGBA(image.Rect(0, 0, len(c.pixels), 1))
		for x, pixel := range c.pixels {
			img.SetNRGBA(x, 0, pixel)
		}
		for how, want := range map[string][]byte{Blend: c.blended, Ignore: c.ignored} {
			s := Steps{Height: 1, Width: len(c.pixels), Color: "gray", Filter: "nearest", Numerics: 3, Transparency: how}
			got := make([]byte, s.Len())
			err := s.Decode(asPNG(t, img), got)
			if errors.Is(err, errErased) != (want == nil) || want != nil && !bytes.Equal(got, want) {
				t.Errorf("%s with %s: got %v, %v, want %v", name, how, got, err, want)
			}
		}
	}
}
