package jpeg

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"image"
	"image/jpeg"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/realdata"
)

// standard holds the image of a file against the standard library's, and reports whether Decode reads the file.
func standard(t *testing.T, name string, file []byte) bool {
	t.Helper()
	got := Decode(file)
	if got == nil {
		return false
	}
	want, err := jpeg.Decode(bytes.NewReader(file))
	if err != nil {
		t.Fatalf("%s is read, but the standard library says: %v", name, err)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s has not the pixels of the standard library", name)
	}
	return true
}

// formats returns the JPEG files that the tests of package picture compare with Pillow.
func formats(t *testing.T) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile("../picture/testdata/formats.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Name string
		File []byte
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, c := range cases {
		if strings.HasPrefix(c.Name, "jpeg") {
			files[c.Name] = c.File
		}
	}
	return files
}

func TestEveryKindOfFileHasThePixelsOfTheStandardLibrary(t *testing.T) {
	files := formats(t)
	if len(files) < 8 {
		t.Fatalf("only %d files", len(files))
	}
	left := map[string]bool{"jpeg progressive": true, "jpeg cmyk": true}
	for name, file := range files {
		if read := standard(t, name, file); read == left[name] {
			t.Errorf("%s: read here: %v", name, read)
		}
	}
}

// noisy returns an image of which some parts are flat and others are noise, so that coefficients of all sizes occur.
func noisy(random *rand.Rand, w, h int) *image.RGBA {
	img := image.NewRGBA(image.Rect(0, 0, w, h))
	for i := range img.Pix {
		if i/(4*w)%24 < 12 {
			img.Pix[i] = byte(i / 4 % w)
		} else {
			img.Pix[i] = byte(random.Uint32())
		}
	}
	return img
}

func encode(t *testing.T, img image.Image, quality int) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := jpeg.Encode(&b, img, &jpeg.Options{Quality: quality}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestEverySizeAndQualityHasThePixelsOfTheStandardLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range [][2]int{{1, 1}, {7, 9}, {8, 8}, {16, 16}, {17, 33}, {100, 61}} {
		for _, quality := range []int{1, 30, 75, 95, 100} {
			img := noisy(random, size[0], size[1])
			gray := image.NewGray(img.Rect)
			copy(gray.Pix, img.Pix)
			for name, img := range map[string]image.Image{"colours": img, "gray": gray} {
				name = fmt.Sprint(name, size, quality)
				if !standard(t, name, encode(t, img, quality)) {
					t.Errorf("%s is left to the standard library", name)
				}
			}
		}
	}
}

// Bytes of files are changed, left out and doubled. Decode must read no file that the standard library rejects or reads
// otherwise.
func TestCorruptFilesAreReadAsTheStandardLibraryReadsThem(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	files := formats(t)
	files["noise"] = encode(t, noisy(random, 40, 30), 90)
	read := 0
	for name, file := range files {
		for range 300 {
			corrupt := bytes.Clone(file)
			for range 1 + random.IntN(3) {
				at := random.IntN(len(corrupt) - 1)
				switch random.IntN(4) {
				case 0:
					corrupt = corrupt[:at+1]
				case 1:
					corrupt = append(corrupt[:at], corrupt[at+1:]...)
				default:
					corrupt[at] = byte(random.Uint32())
				}
				if len(corrupt) < 2 {
					break
				}
			}
			if tooLarge(corrupt) {
				continue
			}
			if standard(t, name, corrupt) {
				read++
			}
		}
	}
	if read == 0 {
		t.Error("no corrupt file is read")
	}
}

// tooLarge says that a corrupt header makes an image that takes long to decode.
func tooLarge(file []byte) bool {
	c, err := jpeg.DecodeConfig(bytes.NewReader(file))
	return err != nil || c.Width*c.Height > 1<<20
}

// photos returns the first photographs of an archive.
func photos(t testing.TB, most int) (files [][]byte) {
	t.Helper()
	f, err := os.Open(realdata.Path(t, "dogs-vs-cats-2000.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() // only read from
	for in := tar.NewReader(f); len(files) < most; {
		h, err := in.Next()
		if err != nil {
			t.Fatal(err)
		}
		if path.Ext(h.Name) != ".jpg" {
			continue
		}
		text, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, text)
	}
	return files
}

func TestPhotosHaveThePixelsOfTheStandardLibrary(t *testing.T) {
	for i, file := range photos(t, 100) {
		if name := fmt.Sprintf("photo %d", i); !standard(t, name, file) {
			t.Errorf("%s is left to the standard library", name)
		}
	}
}

func BenchmarkDecode(b *testing.B) {
	files := photos(b, 200)
	for name, decode := range map[string]func(file []byte){
		"this":     func(file []byte) { Decode(file) },
		"standard": func(file []byte) { jpeg.Decode(bytes.NewReader(file)) },
	} {
		b.Run(name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				decode(files[i%len(files)])
			}
		})
	}
}

func TestInvalidHeadersAreLeftToTheStandardLibrary(t *testing.T) {
	file := encode(t, image.NewGray(image.Rect(0, 0, 8, 8)), 75)
	for name, at := range map[string]int{
		"start marker":           1,
		"quantization table":     bytes.Index(file, []byte{0xff, dqt}) + 4,
		"table of the component": bytes.Index(file, []byte{0xff, sof0}) + 12,
	} {
		corrupt := bytes.Clone(file)
		corrupt[at] = 4 // tables are numbered 0 to 3
		if Decode(corrupt) != nil {
			t.Errorf("a file with an invalid %s is read", name)
		}
	}
}
