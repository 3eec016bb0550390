package hub

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestALargeFileIsReadAgainOnlyIfItsSizeOrTimeChanges(t *testing.T) {
	t.Parallel()
	path, cache := filepath.Join(t.TempDir(), "model.safetensors"), t.TempDir()
	sumAfterWriting := func(start string, at time.Time) string {
		if err := errors.Join(os.WriteFile(path, []byte(start), 0o644), os.Truncate(path, rememberedSize), os.Chtimes(path, at, at)); err != nil {
			t.Fatal(err)
		}
		sum, err := fileSum(t.Context(), path, cache)
		if err != nil {
			t.Fatal(err)
		}
		return sum
	}
	first := sumAfterWriting("a", time.Unix(1000, 0))
	if sumAfterWriting("b", time.Unix(1000, 0)) != first {
		t.Error("a file with the same size and time was read again")
	}
	if sumAfterWriting("b", time.Unix(2000, 0)) == first {
		t.Error("a newer file has the SHA-256 of the older one")
	}
}

func TestALinkThatIsPointedToAnotherFileGetsItsHash(t *testing.T) {
	t.Parallel()
	dir, cache, at := t.TempDir(), t.TempDir(), time.Unix(1, 0)
	link := filepath.Join(dir, "model.safetensors")
	sums := map[string]bool{}
	for _, name := range []string{"a", "b"} {
		path := filepath.Join(dir, name)
		err := errors.Join(os.WriteFile(path, []byte(name), 0o644), os.Truncate(path, rememberedSize))
		if err = errors.Join(err, os.Chtimes(path, at, at), os.RemoveAll(link)); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(name, link); err != nil {
			t.Skip("needs symbolic links: ", err)
		}
		sum, err := fileSum(t.Context(), link, cache)
		if err != nil || sums[sum] {
			t.Fatalf("the file %s has the SHA-256 of the other one, or the error %v", name, err)
		}
		sums[sum] = true
	}
}

func TestABlobOfOllamaIsNotHashed(t *testing.T) {
	t.Parallel()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	dir, want := filepath.Join(t.TempDir(), "blobs"), strings.Repeat("ab", 32)
	blob, other := filepath.Join(dir, "sha256-"+want), filepath.Join(dir, "model.gguf")
	for _, path := range []string{blob, other} {
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(path, nil, 0o644), os.Truncate(path, rememberedSize)); err != nil {
			t.Fatal(err)
		}
	}
	if sum, err := fileSum(stopped, blob, t.TempDir()); err != nil || sum != want {
		t.Errorf("got %q (%v), want the hash in the name", sum, err)
	}
	if _, err := fileSum(stopped, other, t.TempDir()); !errors.Is(err, context.Canceled) {
		t.Errorf("hashing another file did not stop: %v", err)
	}
}
