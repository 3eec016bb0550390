package dataset

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/data/download"
)

func TestGetDownloadsMissingFiles(t *testing.T) {
	content := map[string][]byte{"big.gz": bytes.Repeat([]byte("0123456789abcdef"), 40_000), "small.gz": []byte("small")}
	e := Entry{Name: "toy", Mirrors: []string{"unused:"}}
	for _, name := range []string{"big.gz", "small.gz"} {
		sum := sha256.Sum256(content[name])
		e.Files = append(e.Files, download.File{Name: name, Size: int64(len(content[name])), SHA256: hex.EncodeToString(sum[:])})
	}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, _ = w.Write(content[filepath.Base(r.URL.Path)])
	}))
	defer server.Close()
	dir, url := t.TempDir(), server.URL
	if _, err := e.get(t.Context(), Env{CacheDir: dir, Mirrors: []string{url}, Offline: true}); !errors.Is(err, ErrOffline) || !Missing(err) {
		t.Errorf("offline: %v", err)
	}
	var seen []Progress
	env := Env{CacheDir: dir, Mirrors: []string{url}, Progress: func(p Progress) { seen = append(seen, p) }}
	for range 2 {
		got, err := e.get(t.Context(), env)
		if err != nil || got != filepath.Join(dir, "toy") {
			t.Fatalf("get returned %q, %v", got, err)
		}
	}
	if n := requests.Load(); n != 2 {
		t.Errorf("%d requests, want one per file", n)
	}
	first := Progress{Doing: "fetching", Source: url + "/", File: "big.gz", Done: 0, Total: 640_000}
	last := Progress{Doing: "fetching", Source: url + "/", File: "small.gz", Done: 5, Total: 5}
	if diff := cmp.Diff([]Progress{first, last}, []Progress{seen[0], seen[len(seen)-1]}); diff != "" {
		t.Error(diff)
	}
	if ok := slices.IsSortedFunc(seen, func(a, b Progress) int {
		return strings.Compare(fmt.Sprintf("%s %9d", a.File, a.Done), fmt.Sprintf("%s %9d", b.File, b.Done))
	}); !ok || len(seen) < 5 {
		t.Errorf("progress is %v, want rising bytes of one file after the other", seen)
	}
	if !e.Cached(dir) || e.Cached(t.TempDir()) {
		t.Error("Cached is the same for a full and an empty cache")
	}
}

// Files of the user are copied to the cache if their digests are right, from a directory or
// from a file of any name.
func TestEveryDatasetCanComeFromTheUsersFiles(t *testing.T) {
	for _, e := range List() {
		have := map[string][]byte{}
		for i := range e.Files { // stand-ins for what was published
			b := []byte(fmt.Sprintf("%s of %s, file %d", e.Files[i].Name, e.Name, i))
			sum := sha256.Sum256(b)
			e.Files[i] = download.File{Name: e.Files[i].Name, Size: int64(len(b)), SHA256: hex.EncodeToString(sum[:])}
			have[e.Files[i].Name] = b
		}
		dir, env := writeTree(t, have), Env{CacheDir: t.TempDir(), Offline: true}
		if _, err := e.adopt(t.Context(), dir, env); err != nil || !e.Cached(env.CacheDir) {
			t.Errorf("%s from a directory: %v", e.Name, err)
		}
		last := e.Files[len(e.Files)-1].Name
		if err := os.WriteFile(filepath.Join(dir, last), bytes.ToUpper(have[last]), 0o644); err != nil {
			t.Fatal(err)
		}
		env.CacheDir = t.TempDir()
		_, err := e.adopt(t.Context(), dir, env)
		want := fmt.Sprintf("%s could not be downloaded from any source:", last)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), fmt.Sprintf("%s: SHA-256 is %x, want ", dir, sha256.Sum256(bytes.ToUpper(have[last])))) {
			t.Errorf("%s: got %v, want %q", e.Name, err, want)
		}
		if _, err := os.Stat(filepath.Join(env.CacheDir, e.Name, last)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: a file of another content is in the cache (%v)", e.Name, err)
		}
		if _, err := e.adopt(t.Context(), filepath.Join(dir, "none"), env); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s from nowhere: %v", e.Name, err)
		}
	}
}

func TestTheErrorForAnUnknownNameListsTheKnownOnes(t *testing.T) {
	_, err := Get(t.Context(), "minst", Env{CacheDir: t.TempDir(), Offline: true})
	const want = `dataset: unknown dataset "minst", expected one of: mnist, fashion_mnist, cifar10, cifar100, imdb, cats_vs_dogs, tiny_shakespeare`
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestNamesOfFilesDifferFromTemporaryOnes(t *testing.T) {
	for _, e := range List() {
		for _, f := range e.Files {
			if ok, err := filepath.Match(".*.part", f.Name); ok || err != nil {
				t.Errorf("%s: %v, %v", f.Name, ok, err)
			}
			if len(f.SHA256) != 64 || strings.ToLower(f.SHA256) != f.SHA256 || f.Size < 1 {
				t.Errorf("%s: digest or size is malformed", f.Name)
			}
		}
	}
}

func TestAnArchiveOfTheUserIsAdopted(t *testing.T) {
	archive := filepath.Join(writeTree(t, map[string][]byte{"mine.tar": asTar(t, reviews())}), "mine.tar")
	env := Env{CacheDir: t.TempDir(), Offline: true}
	if _, _, err := Open(t.Context(), newIMDb(), env); err == nil || !strings.Contains(err.Error(), "aclImdb_v1.tar.gz could not be downloaded") {
		t.Errorf("before: %v", err)
	}
	dir, err := Adopt(t.Context(), "imdb", archive, env)
	if err != nil || dir != filepath.Join(env.CacheDir, "imdb") {
		t.Fatal(dir, err)
	}
	if !imdb().Cached(env.CacheDir) {
		t.Error("it counts as missing")
	}
	if train, test := opened(t, newIMDb(), env); train.Len() != 4 || test.Len() != 2 {
		t.Errorf("%d and %d samples", train.Len(), test.Len())
	}
	if err := os.Truncate(filepath.Join(dir, "own-mine.tar"), 99); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(t.Context(), newIMDb(), env); err == nil || !strings.Contains(err.Error(), "own-mine.tar: 99 bytes, want ") {
		t.Errorf("corrupt: %v", err)
	}
	for from, want := range map[string]string{
		filepath.Join(writeTree(t, map[string][]byte{"x.tar": asTar(t, photos(t))}), "x.tar"):    "none of its 13 files matches *.txt",
		filepath.Join(writeTree(t, map[string][]byte{"x": []byte("nothing of that sort")}), "x"): "not a tar, tar.gz or zip file",
		t.TempDir(): "aclImdb_v1.tar.gz could not be downloaded from any source",
	} {
		if _, err := Adopt(t.Context(), "imdb", from, env); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", from, err, want)
		}
	}
	if _, err := Adopt(t.Context(), "mnist", archive, env); err == nil || !strings.Contains(err.Error(), "train-images-idx3-ubyte.gz could not be downloaded") {
		t.Errorf("no file of MNIST: %v", err)
	}
}
