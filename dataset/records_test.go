package dataset

import (
	"context"
	"crypto/sha256"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/source"
)

func TestANonFiniteSampleIsNotSkipped(t *testing.T) {
	t.Parallel()
	spec := newCSV()
	spec.Path, spec.OnBroken = "rows.csv", "skip"
	env := Env{CacheDir: t.TempDir(), Dir: writeTree(t, map[string][]byte{"rows.csv": []byte("x,y\n1,2\n3,4\n")})}
	info := Info{Input: []int{1}, Target: 1, Preprocess: &Preprocess{Table: &Columns{Columns: []Column{{Name: "x", Scale: 1}}}}}
	_, _, err := decodeRecords(t.Context(), env, spec, nil, func(ctx context.Context, w *setWriter, r *source.Records) error {
		return w.write(ctx, r, info, func(row int, _ [][]byte, x, _ []float32) error {
			x[0] = []float32{0, float32(math.NaN())}[row]
			return nil
		})
	})
	if want := "rows.csv:3: input 0 is NaN"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// Images are hashed before anything is written to the cache, and reading a large workbook creates a temporary file there.
func TestHashingImagesCreatesTheTemporaryDirectory(t *testing.T) {
	t.Parallel()
	spec := newCSV()
	spec.Path = "rows.csv"
	env := Env{CacheDir: t.TempDir(), Dir: writeTree(t, map[string][]byte{"rows.csv": []byte("file,y\na.png,2\n")})}
	src, err := spec.source(env)
	if err != nil {
		t.Fatal(err)
	}
	if err := spec.hashImages(t.Context(), env, []string{"file"})(src, sha256.New()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(src.TempDir); err != nil {
		t.Error(err)
	}
}
