package dataset

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"image"
	"image/png"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestTheFilesOfATableFormItsSplits(t *testing.T) {
	spec := csvOf(t, "", "y")
	spec.Path = writeTree(t, map[string][]byte{
		"train-0.csv": []byte("x,y\n1,a\n2,b\n"), "train-1.jsonl": []byte(`{"y": "b", "x": 3}`),
		"validation.csv": []byte("x,y\n4,a\n"), "test.csv": []byte("x,y\n5,b\n"),
	})
	train, test := opened(t, spec, Env{CacheDir: t.TempDir()})
	var want []sample
	for id, class := range []float32{0, 1, 1, 0, 1} {
		want = append(want, sample{uint64(id), []float32{float32(id + 1)}, []float32{class}})
	}
	if diff := cmp.Diff(want, append(readAll(t, train), readAll(t, test)...)); diff != "" || HeldOut(train) != 1 || test.Len() != 1 {
		t.Errorf("%d validation and %d test samples: %s", HeldOut(train), test.Len(), diff)
	}
	for part, want := range map[string][]sample{"train": want[:3], "validation": want[3:4], "test": want[4:]} {
		other, err := OtherAt(spec.Path, part, spec, train.Info())
		if err != nil {
			t.Fatal(err)
		}
		d, _ := opened(t, other, Env{CacheDir: t.TempDir()})
		if diff := cmp.Diff(want, readAll(t, d)); diff != "" {
			t.Errorf("evaluating on %s: %s", part, diff)
		}
	}
}

func TestATableMayContainItsImages(t *testing.T) {
	var b strings.Builder
	for i, gray := range []byte{0, 255} {
		var file bytes.Buffer
		if err := png.Encode(&file, &image.Gray{Pix: []byte{gray}, Stride: 1, Rect: image.Rect(0, 0, 1, 1)}); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&b, `{"photo": "data:image/png;base64,%s", "y": %d}`+"\n", base64.StdEncoding.EncodeToString(file.Bytes()), i)
	}
	spec := csvOf(t, b.String(), "y")
	spec.Pictures, spec.Size, spec.Color = []string{"photo"}, []int{1, 1}, "gray"
	d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
	if diff := cmp.Diff([]sample{{0, []float32{0}, []float32{0}}, {1, []float32{1}, []float32{1}}}, readAll(t, d)); diff != "" {
		t.Error(diff)
	}
	spec.Path = filepath.Join(writeTree(t, map[string][]byte{"a.jsonl": []byte(b.String() + `{"photo": "data:;base64,AAAA", "y": 1}`)}), "a.jsonl")
	train, test, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir()})
	if err = errors.Join(err, Close(train, test)); err == nil || !strings.Contains(err.Error(), "a.jsonl:3: column photo: ") || strings.Contains(err.Error(), "base64") {
		t.Errorf("an embedded file that is not an image: %v", err)
	}
}
