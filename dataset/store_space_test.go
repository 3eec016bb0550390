package dataset

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// manyCategories returns a table of 200 rows with 100 categories.
func manyCategories(t *testing.T) *CSV {
	text := "town,y\n"
	for i := range 200 {
		text += fmt.Sprintf("town%d,%c\n", i%100, 'a'+i%2)
	}
	spec := csvOf(t, []byte(text))
	spec.Names = []string{"town"}
	return spec
}

func TestTheCacheIsComparedWithTheFreeSpaceBeforeItIsWritten(t *testing.T) {
	t.Parallel()
	env := Env{CacheDir: t.TempDir(), Numerics: 9}
	env.freeSpace = func(string) (int64, bool) { return 20_000, true }
	_, _, err := Open(t.Context(), manyCategories(t), env)
	if !errors.Is(err, errNoSpace) || !strings.Contains(err.Error(), "200 samples of 404 bytes") {
		t.Errorf("one-hot vectors: got %v", err)
	}
	if left, err := os.ReadDir(filepath.Join(env.CacheDir, "decoded")); err != nil || len(left) > 0 {
		t.Errorf("the cache has %v, %v", left, err)
	}
	env.Numerics = 0
	if train, _ := opened(t, manyCategories(t), env); packedBelow(train).r.PayloadLen(0) != 8 {
		t.Errorf("a record has %d bytes, want a class and an index", packedBelow(train).r.PayloadLen(0))
	}
}

func TestOnlyALargeCacheIsAnnounced(t *testing.T) {
	t.Parallel()
	var got []Progress
	w := &setWriter{dir: filepath.Join("cache", "temporary")}
	w.env.Progress = func(p Progress) { got = append(got, p) }
	w.env.freeSpace = func(string) (int64, bool) { return 0, false }
	meta := packMeta{Encoding: inFloats, Info: Info{Input: []int{243}, Target: 1}}
	must(t, errors.Join(w.reserve(meta, 999_999), w.reserve(meta, 1_000_000)))
	if want := (Progress{Doing: "reserving", File: "cache", Done: 1e9, Total: 1e9}); len(got) != 1 || got[0] != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAStoredCategoryMustExist(t *testing.T) {
	t.Parallel()
	train, _ := opened(t, manyCategories(t), Env{CacheDir: t.TempDir()})
	x, y := make([]float32, 100), make([]float32, 1)
	for index, valid := range map[float32]bool{-1: true, 99: true, 100: false, -2: false, 0.5: false} {
		if err := packedBelow(train).decode(x, y, appendFloats(nil, 0, index)); (err == nil) != valid {
			t.Errorf("index %v: got %v", index, err)
		}
	}
}
