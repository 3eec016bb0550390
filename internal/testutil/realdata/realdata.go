// Package realdata finds the real datasets that some tests read. They are in the directory $DLNODE_TEST_DATA or, if
// that is not set, in the user's cache.
//
// Tests never write there. Since dlnode writes unpacked and decoded files into its cache, that directory must not be
// the cache of a test: [MNISTCache] makes one.
package realdata

import (
	"os"
	"path/filepath"
	"testing"
)

// MNIST is the name of the directory that has the four compressed files of MNIST.
const MNIST = "mnist"

// find returns the path of a file or directory, and whether it exists.
func find(name string) (path string, ok bool) {
	dir := os.Getenv("DLNODE_TEST_DATA")
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return "", false
		}
		dir = filepath.Join(cache, "dlnode")
	}
	path = filepath.Join(dir, name)
	required := []string{path}
	if name == MNIST { // a failed download leaves an incomplete directory
		required = nil
		for _, file := range []string{"train-images-idx3", "train-labels-idx1", "t10k-images-idx3", "t10k-labels-idx1"} {
			required = append(required, filepath.Join(path, file+"-ubyte.gz"))
		}
	}
	for _, file := range required {
		if _, err := os.Stat(file); err != nil {
			return "", false
		}
	}
	return path, true
}

// Has reports whether a file or directory exists.
func Has(name string) bool {
	_, ok := find(name)
	return ok
}

// Path returns the path of a file or directory, which the test may only read. If that is missing, it skips the test.
// .ci/run looks for the text of the skip, and fails if the data exists.
func Path(t testing.TB, name string) string {
	t.Helper()
	path, ok := find(name)
	if !ok {
		t.Skipf("needs data: %s (a path in DLNODE_TEST_DATA)", name)
	}
	return path
}

// MNISTCache returns a temporary cache directory into which MNIST has been downloaded, or skips the test.
func MNISTCache(t testing.TB) string {
	t.Helper()
	cache := t.TempDir()
	if err := os.CopyFS(filepath.Join(cache, MNIST), os.DirFS(Path(t, MNIST))); err != nil {
		t.Fatal(err)
	}
	return cache
}
