package hub

import (
	"errors"
	"os"
	"path/filepath"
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
		sum, err := fileSum(path, cache)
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
