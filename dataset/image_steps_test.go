package dataset

import (
	"bytes"
	"image"
	"image/png"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset/picture"
)

func TestTheCropOfAModelAppliesToTrainingAndToInference(t *testing.T) {
	var file bytes.Buffer
	if err := png.Encode(&file, &image.Gray{Pix: []byte{0, 255, 0, 0, 0, 0, 255, 255, 0, 0}, Stride: 5, Rect: image.Rect(0, 0, 5, 2)}); err != nil {
		t.Fatal(err)
	}
	dir := writeTree(t, map[string][]byte{"a/1.png": file.Bytes(), "b/1.png": file.Bytes(), "t.csv": []byte("photo,kind\na/1.png,a\nb/1.png,b\n")})
	folder, table := newImageFolder(256, 256), newCSV()
	folder.Path = dir
	table.Path, table.Target, table.Pictures = dir+"/t.csv", "kind", []string{"photo"}
	for _, spec := range []Spec{&folder, table} {
		for rounding, want := range map[string][]float32{picture.Transformers: {1, 0, 1, 1}, "": {0, 0, 1, 0}} {
			fitted, err := WithImageSteps(spec, picture.Steps{Height: 2, Width: 2, Color: "gray", Filter: "bicubic", CropPct: 1, Rounding: rounding})
			if err != nil {
				t.Fatal(err)
			}
			d, _ := opened(t, fitted, Env{CacheDir: t.TempDir()})
			stored, err := DecodePreprocessing(PreprocessingOf(d.Info()).Encode())
			if err != nil {
				t.Fatal(err)
			}
			x := make([]float32, 4)
			if err := stored.Image(file.Bytes(), x); err != nil {
				t.Fatal(err)
			}
			if sample := readAll(t, d)[0].X; !slices.Equal(sample, want) || !slices.Equal(x, want) {
				t.Errorf("%s, rounding %q: %v in training and %v in inference, want %v", spec.Kind(), rounding, sample, x, want)
			}
		}
	}
}

func TestDataThatContradictsAModelIsRejected(t *testing.T) {
	small, cropped := newImageFolder(128, 128), newImageFolder(224, 224)
	cropped.CropPct = 1
	for want, spec := range map[string]Spec{
		"size: [128, 128] is not allowed (want [224, 224], as the pretrained model expects": &small,
		"crop_pct: 1 is not allowed (want 0.875":                                            &cropped,
		"one column with the paths of the images":                                           newCSV(),
		"image files, which cifar10 does not read":                                          &CIFAR10{},
	} {
		_, err := WithImageSteps(spec, picture.Steps{Height: 224, Width: 224, Color: "rgb", Filter: "bicubic", CropPct: 0.875})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
