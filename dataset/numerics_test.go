package dataset

import (
	"bytes"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

func TestEveryWayOfReadingHasADecoderVersionOfItsOwn(t *testing.T) {
	t.Parallel()
	readers := map[int]int{}
	for version := numerics.Released; version <= numerics.Newest; version++ {
		reading := numerics.Reading(version)
		decoder, ok := decoderVersions[reading]
		if other, taken := readers[decoder]; !ok || taken && other != reading {
			t.Errorf("numerics version %d has no decoder version of its own", version)
		}
		readers[decoder] = reading
	}
}

// Runs of numerics version 3 and 4 share their caches, and a run of one resumes with data that the other has decoded.
func TestVersionsThatReadAlikeDecodeTheSameData(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	if err := png.Encode(&file, image.NewGray(image.Rect(0, 0, 2, 2))); err != nil {
		t.Fatal(err)
	}
	dir := writeTree(t, map[string][]byte{
		"images/a/1.png": file.Bytes(), "images/b/1.png": file.Bytes(), "texts/a/1.txt": []byte("good"), "texts/b/1.txt": []byte("bad"),
		"table.csv": []byte("file,price\nimages/a/1.png,1.5\nimages/b/1.png,2.5\n"),
	})
	images, texts, table := newImageFolder(2, 2), newTextFolder(), newCSV()
	images.Path, texts.Path = "images", "texts"
	table.Path, table.Target, table.Pictures, table.Size = "table.csv", "price", []string{"file"}, []int{2, 2}
	for _, spec := range []Spec{&images, &texts, table} {
		describe := func(version int) (cached string, meaning []byte) {
			env := Env{Dir: dir, CacheDir: t.TempDir(), Numerics: version}
			train, _ := opened(t, spec, env)
			entries, err := os.ReadDir(filepath.Join(env.CacheDir, "decoded"))
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				cached += e.Name() + " "
			}
			return cached, PreprocessingOf(train.Info()).Encode()
		}
		cached3, meaning3 := describe(3)
		cached4, meaning4 := describe(4)
		if cached3 != cached4 || !bytes.Equal(meaning3, meaning4) || bytes.Contains(meaning3, []byte(`"numerics":4`)) {
			t.Errorf("%s:\nversion 3: %s%s\nversion 4: %s%s", spec.Kind(), cached3, meaning3, cached4, meaning4)
		}
	}
}
