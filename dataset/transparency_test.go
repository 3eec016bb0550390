package dataset

import (
	"bytes"
	"image"
	"image/color"
	"image/png"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/picture"
)

// transparentDot returns a PNG file of two transparent pixels, one of which is then painted black.
func transparentDot(t *testing.T, x int) []byte {
	img := image.NewNRGBA(image.Rect(0, 0, 2, 1))
	img.SetNRGBA(x, 0, color.NRGBA{A: 255})
	var file bytes.Buffer
	if err := png.Encode(&file, img); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestTransparentImagesAreBlendedSinceNumerics14(t *testing.T) {
	t.Parallel()
	left := transparentDot(t, 0)
	dir := writeTree(t, map[string][]byte{
		"dots/left/1.png": left, "dots/right/1.png": transparentDot(t, 1),
		"dots.csv": []byte("file,side\ndots/left/1.png,left\ndots/right/1.png,right\n"),
	})
	folder := newImageFolder(1, 2)
	folder.Path, folder.Color, folder.OnBroken = filepath.Join(dir, "dots"), "gray", "fail"
	blank, _ := NewSpec("csv")
	table := blank.(*CSV)
	table.Path, table.Target, table.Pictures = filepath.Join(dir, "dots.csv"), "side", []string{"file"}
	table.Size, table.Color = []int{1, 2}, "gray"

	for _, spec := range []Spec{&folder, table} {
		for version, want := range map[int][]float32{13: {0, 0}, 14: {0, 1}} {
			train, values := openArrays(t, spec, Env{Numerics: version})
			isLeft := func(sample []float32) bool { return slices.Equal(sample, append(want, 0)) }
			if !slices.ContainsFunc(slices.Collect(slices.Chunk(values, 3)), isLeft) {
				t.Errorf("%s of numerics %d: got the samples %v, want %v among them", spec.Kind(), version, values, want)
			}
			stored, err := DecodePreprocessing(PreprocessingOf(train.Info()).Encode())
			if err != nil {
				t.Fatal(err)
			}
			got := make([]float32, 2)
			if err := stored.Image(left, got); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s of numerics %d: inference gets %v, %v, want %v", spec.Kind(), version, got, err, want)
			}
		}

		published := picture.Steps{Height: 1, Width: 2, Color: "gray", Filter: "bilinear", Transparency: picture.Ignore}
		forPublished, err := WithImageSteps(spec, published)
		if err != nil {
			t.Fatal(err)
		}
		_, _, err = Open(t.Context(), forPublished, Env{CacheDir: t.TempDir()})
		if err == nil || !strings.Contains(err.Error(), "transparency: blend") {
			t.Errorf("%s for a published model: the error is %v", spec.Kind(), err)
		}
	}
}
