package picture

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"image"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/image/bmp"
)

// The comparisons with Pillow allow for rounding, so they would miss a small change in Go or x/image.
func TestTheDecodersGiveThePixelsOfReleasedRuns(t *testing.T) {
	h, formats := sha256.New(), map[string]bool{}
	for _, name := range []string{"formats.json", "kinds.json"} {
		var cases []struct{ File []byte }
		text, err := os.ReadFile(filepath.Join("testdata", name))
		if err == nil {
			err = json.Unmarshal(text, &cases)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range cases {
			s := Steps{Height: 64, Width: 64, Color: "rgb", Filter: "nearest", Numerics: 3}
			decoded := make([]byte, s.Len())
			if err := s.Decode(c.File, decoded); err != nil {
				t.Fatal(err)
			}
			h.Write(decoded)
			formats[formatOf(c.File)] = true
		}
	}
	if got, want := fmt.Sprintf("%.8x", h.Sum(nil)), "0f4bf237c12c0ed4"; got != want || len(formats) != len(decoders) {
		t.Errorf("the pixels of %d formats have the digest %s, want %s", len(formats), got, want)
	}
}

func TestTheColorCountOfATrueColorBMPIsIgnored(t *testing.T) {
	var b bytes.Buffer
	dot := &image.RGBA{Pix: []byte{1, 2, 3, 255}, Stride: 4, Rect: image.Rect(0, 0, 1, 1)}
	if err := bmp.Encode(&b, dot); err != nil {
		t.Fatal(err)
	}
	s := Steps{Height: 1, Width: 1, Color: "rgb", Filter: "nearest", Numerics: 3}
	for _, count := range []uint32{0, 256, 1 << 24} {
		binary.LittleEndian.PutUint32(b.Bytes()[46:], count)
		got := make([]byte, 3)
		if err := s.Decode(b.Bytes(), got); err != nil || !slices.Equal(got, []byte{1, 2, 3}) {
			t.Errorf("with %d colors: got %v (%v)", count, got, err)
		}
	}
}
