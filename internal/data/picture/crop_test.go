package picture

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"image"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// hashed returns the image that testdata/crops.py generates.
func hashed(w, h int) *image.NRGBA {
	img := image.NewNRGBA(image.Rect(0, 0, w, h))
	for p := range w * h {
		for c := range 3 {
			i := uint32(3*p + c)
			img.Pix[4*p+c] = byte(i * i * 2654435761 >> 24)
		}
		img.Pix[4*p+3] = 255
	}
	return img
}

func TestCropsAreThoseOfTimmAndTransformers(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "crops.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Steps
		W, H int
		Want string
	}
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatal(len(cases), err)
	}
	for _, c := range cases {
		c.Height, c.Width, c.Color, c.Numerics = 32, 32, "rgb", 4
		got := make([]byte, c.Len())
		if err := c.Decode(asPNG(t, hashed(c.W, c.H)), got); err != nil {
			t.Fatal(err)
		}
		if sum := fmt.Sprintf("%x", sha256.Sum256(got)); !strings.HasPrefix(sum, c.Want) {
			t.Errorf("%+v: the pixels have the digest %s", c, sum)
		}
	}
}

func TestTheCropIsTakenFromTheUprightImage(t *testing.T) {
	s := Steps{Height: 2, Width: 2, Color: "gray", CropPct: 1, Rounding: Transformers}
	stored := []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10} // 5 × 2
	for exif, want := range map[orientation][]byte{upright: {2, 3, 7, 8}, 2: {4, 3, 9, 8}, 6: {7, 2, 8, 3}, 8: {4, 9, 3, 8}} {
		got := make([]byte, s.Len())
		err := transform(s, got, 5, 2, exif, func(w, h int) []byte {
			if w != 5 || h != 2 {
				t.Errorf("orientation %d: resized to %d × %d", exif, w, h)
			}
			return stored
		})
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("orientation %d: %v, %v; want %v", exif, got, err, want)
		}
	}
}

func TestDeepImagesAreCroppedLikeOthers(t *testing.T) {
	s := Steps{Height: 4, Width: 6, Color: "rgb", Filter: "bilinear", CropPct: 0.8, Numerics: 4, Levels: 255}
	file, want, got := asPNG(t, pixels(30, 20)), make([]byte, s.Len()), make([]uint16, s.Len())
	if err := s.Decode(file, want); err != nil {
		t.Fatal(err)
	}
	if err := s.DecodeDeep(file, got); err != nil {
		t.Fatal(err)
	}
	for i, v := range got {
		if d := int(v) - 257*int(want[i]); d < -257 || d > 257 {
			t.Fatalf("value %d is %d, want about %d", i, v, 257*int(want[i]))
		}
	}
}

func TestAnElongatedImageIsRejectedBeforeItIsEnlarged(t *testing.T) {
	s := Steps{Height: 224, Width: 224, Color: "rgb", Filter: "bicubic", CropPct: 0.875, Numerics: 4}
	err := s.Decode(asPNG(t, pixels(1, 5000)), make([]byte, s.Len()))
	if err == nil || !strings.Contains(err.Error(), "1 × 5000 pixels is too elongated") {
		t.Fatal(err)
	}
}
