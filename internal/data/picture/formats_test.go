package picture

import (
	"encoding/json"
	"image"
	"image/color"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// kinds.json was written by kinds.py, beside it.
func TestFilesOfCamerasAndProgramsAreReadAsByPillow(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "kinds.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name          string
		Width, Height int
		File, Want    []byte
	}
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) < 30 {
		t.Fatal(len(cases), err)
	}
	for _, c := range cases {
		s := Steps{Height: c.Height, Width: c.Width, Color: "rgb", Filter: "nearest", Numerics: 3}
		got := make([]byte, s.Len())
		if err := s.Decode(c.File, got); err != nil {
			t.Errorf("%s: %v", c.Name, err)
			continue
		}
		most := 0
		if strings.HasPrefix(c.Name, "jpeg") { // which leaves open how a decoder rounds
			most = 3
		}
		if far := furthest(got, c.Want); far > most {
			t.Errorf("%s: a value is %d away from Pillow's, want at most %d", c.Name, far, most)
		}
	}
}

func TestImagesAreOrientedAfterResizing(t *testing.T) {
	s := Steps{Height: 3, Width: 2, Color: "gray", Filter: "box"}
	src := []byte{1, 2, 3, 4, 5, 6} // [2, 3]
	dst := make([]byte, 6)
	orient(6, dst, src, s.Width, s.Height, 1)
	if want := []byte{4, 1, 5, 2, 6, 3}; !slices.Equal(dst, want) {
		t.Errorf("%v, want %v", dst, want)
	}
}

func TestUnsupportedFormatsAreReported(t *testing.T) {
	for start, want := range map[string]Format{
		"\x00\x00\x00\x18ftypheic\x00\x00\x00\x00": {Name: "HEIC"},
		"\x00\x00\x00\x18ftypmif1\x00\x00\x00\x00": {Name: "HEIC"},
		"\x00\x00\x00\x1cftypavif\x00\x00\x00\x00": {Name: "AVIF"},
		"\x00\x00\x00\x14ftypqt  \x00\x00\x00\x00": {},
		"\xff\x0a\x00\x00":                         {Name: "JPEG XL"},
		"II*\x00\x10\x00\x00\x00CR\x02":            {Name: "raw"},
		"II*\x00\x08\x00\x00\x00":                  {Name: "TIFF", Read: true, Deep: true},
		"BM is text, not an image":                 {},
		"":                                         {},
	} {
		if got := Look("x", []byte(start)); got != want {
			t.Errorf("%q is %+v, want %+v", start, got, want)
		}
		if want.Name == "" || want.Read {
			continue
		}
		s := Steps{Height: 1, Width: 1, Color: "gray", Filter: "box", Numerics: 3}
		if err := s.Decode([]byte(start), make([]byte, 1)); err == nil || !strings.Contains(err.Error(), want.Name+" files are not supported") {
			t.Errorf("%q: %v", start, err)
		}
	}
	if got := Look("IMG.NEF", []byte("MM\x00*\x00\x00\x00\x08")); got.Name != "raw" || got.Read {
		t.Errorf("a raw file that looks like TIFF is %+v", got)
	}
}

func TestGrayOfSixteenBitsKeepsItsLevels(t *testing.T) {
	deep := image.NewGray16(image.Rect(0, 0, 4, 1))
	values := []uint16{0, 1, 2000, 4000}
	for x, v := range values {
		deep.SetGray16(x, 0, color.Gray16{Y: v})
	}
	file := asPNG(t, deep)
	peak, is := Peak(file)
	if !is || peak != 4000 || LevelsFor(peak) != 4095 || !Look("x.png", file[:HeadBytes]).Deep {
		t.Fatalf("peak %d, %v", peak, is)
	}
	if _, is := Peak(asPNG(t, pixels(2, 2))); is {
		t.Error("colours of 8 bits count as 16-bit gray")
	}
	for _, filter := range Filters() {
		s := Steps{Height: 1, Width: 4, Color: "gray", Filter: filter, Numerics: 3, Levels: 4095}
		got := make([]uint16, 4)
		if err := s.DecodeDeep(file, got); err != nil {
			t.Fatal(err)
		}
		for x, v := range values {
			if want := uint16((float64(v)*65535)/4095 + 0.5); got[x] != want {
				t.Errorf("%s: pixel %d is %d, want %d", filter, x, got[x], want)
			}
		}
	}
}

// An 8-bit image has the same shades in 16-bit data, whatever the size.
func TestSixteenBitDataAcceptsOtherImages(t *testing.T) {
	file := asPNG(t, pixels(40, 30))
	for _, filter := range Filters() {
		s := Steps{Height: 7, Width: 11, Color: "rgb", Filter: filter, Numerics: 3}
		shallow, deep := make([]byte, s.Len()), make([]uint16, s.Len())
		err := s.Decode(file, shallow)
		s.Levels = 1023
		if err == nil {
			err = s.DecodeDeep(file, deep)
		}
		if err != nil {
			t.Fatal(err)
		}
		for i := range deep {
			if d := float64(deep[i])/257 - float64(shallow[i]); d < -1.1 || d > 1.1 {
				t.Fatalf("%s: value %d is %v, want about %d", filter, i, float64(deep[i])/257, shallow[i])
			}
		}
	}
}
