package dataset

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/data/source"
)

func TestClassNamesAreComposed(t *testing.T) {
	t.Parallel()
	const composed, decomposed = "\u00e9clair", "e\u0301clair"
	for _, c := range []struct {
		train, test string
		classes     []string
		version     int
		want        []string
	}{
		{decomposed, decomposed, nil, 8, []string{decomposed, "flan"}},
		{decomposed, composed, nil, 9, []string{"flan", composed}},
		{composed, decomposed, nil, 9, []string{"flan", composed}},
		{decomposed, decomposed, []string{composed, "flan"}, 9, []string{composed, "flan"}},
		{composed, composed, []string{decomposed, "flan"}, 9, []string{composed, "flan"}},
	} {
		tree := map[string][]byte{}
		for i, dir := range []string{"train/" + c.train, "train/flan", "test/" + c.test, "test/flan"} {
			tree[dir+"/1.png"] = asPNG(t, 2, 2, fmt.Sprintf("%02x", 40*i))
		}
		spec := smallImages(writeTree(t, tree))
		spec.Classes = c.classes
		train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: c.version})
		if got := train.Info().ClassNames; fmt.Sprint(got) != fmt.Sprint(c.want) || test.Len() != 2 {
			t.Errorf("%+q: got %+q, and %d test samples", []any{c.train, c.test, c.classes}, got, test.Len())
		}
	}
}

func TestAPatternSkipsWhatMacOSLeavesBehind(t *testing.T) {
	t.Parallel()
	tree := map[string][]byte{}
	names := []string{"a.txt", "._a.txt", "sub/b.txt", "__MACOSX/b.txt", ".plans/c.txt", ".plans/._c.txt"}
	for _, name := range names {
		tree[".notes/"+name] = []byte("text")
	}
	dir := filepath.Join(writeTree(t, tree), ".notes")
	for _, c := range []struct {
		pattern       string
		version, want int
	}{{"*.txt", 8, 2}, {"*.txt", 9, 1}, {"*/*.txt", 9, 1}, {".p*/*.txt", 9, 1}} {
		texts, err := source.OpenTexts(filepath.Join(dir, c.pattern), "", c.version)
		if err != nil {
			t.Fatal(err)
		}
		if all, err := texts.List(t.Context()); err != nil || len(all) != c.want {
			t.Errorf("%+v: got %v (%v)", c, all, err)
		}
	}
}
