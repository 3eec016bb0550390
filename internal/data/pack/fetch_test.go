package pack

import (
	"strings"
	"testing"
)

func TestAFetchedPackNeedsNoSource(t *testing.T) {
	dir, cache := t.TempDir(), t.TempDir()
	sum := write(t, dir, cut, from(0, 60))
	if err := bounded(t, open(t, dir), sum, cache, 20).Fetch(t.Context()); err != nil {
		t.Fatal(err)
	}
	same(t, bounded(t, &HTTP{Base: "invalid:"}, sum, cache, 20), from(0, 60))
}

func TestFetchFailsIfTheCacheIsTooSmall(t *testing.T) {
	dir := t.TempDir()
	sum := write(t, dir, cut, from(0, 60))
	err := bounded(t, open(t, dir), sum, t.TempDir(), 19).Fetch(t.Context())
	if want := "the cache has room for 1349 of 1420 bytes"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
