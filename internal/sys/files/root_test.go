package files

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// makeTree creates files that contain their own names, and links, which are written as "NAME -> TARGET". A target that
// begins with a slash is made absolute within the tree.
func makeTree(t *testing.T, entries ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, entry := range entries {
		name, target, isLink := strings.Cut(entry, " -> ")
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(target, "/") {
			target = dir + target
		}
		if !isLink {
			if err := os.WriteFile(path, []byte(name), 0o666); err != nil {
				t.Fatal(err)
			}
		} else if err := os.Symlink(filepath.FromSlash(target), path); err != nil || !IsLink(path) {
			t.Skip("no symbolic links: ", err)
		}
	}
	return dir
}

func TestARootFollowsOnlyOrdinaryLinks(t *testing.T) {
	t.Parallel()
	hash := strings.Repeat("5e", 32)
	dir := makeTree(t, "private/key", "blobs/key", "cache/"+hash, "hub/blobs/"+hash, "hub/blobs/5e/"+hash,
		"hub/blobs/etag", "ollama/blobs/sha256-"+hash, "model/file", "model/sub/file", "named -> model",
		"model/relative -> sub/file", "model/absolute -> /model/file", "model/around -> ../model/file",
		"model/dir -> sub", "model/hub -> ../hub/blobs/"+hash, "model/shared -> /hub/blobs/5e/"+hash,
		"model/ollama -> /ollama/blobs/sha256-"+hash, "hub/snapshots/1/file -> ../../blobs/etag",
		"model/up -> ../private/key", "model/far -> /private/key", "model/folder -> ../private", "model/chain -> up",
		"model/unhashed -> ../blobs/key", "model/hashed -> ../cache/"+hash, "model/etag -> ../hub/blobs/etag",
		"model/dangling -> ../absent")
	for _, root := range []Root{Root(filepath.Join(dir, "model")), Root(filepath.Join(dir, "named"))} {
		for name, want := range map[string]string{
			"file": "model/file", "relative": "model/sub/file", "absolute": "model/file", "around": "model/file",
			"dir/file": "model/sub/file", "hub": "hub/blobs/" + hash, "shared": "hub/blobs/5e/" + hash,
			"ollama": "ollama/blobs/sha256-" + hash,
		} {
			if got, err := root.ReadFile(name, 100); string(got) != want || root.CheckFile(name) != nil {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		}
		for _, name := range strings.Fields("up far folder/key chain unhashed hashed etag ../private/key sub") {
			got, err := root.ReadFile(name, 100)
			if !IsRefusal(err) || !strings.Contains(err.Error(), string(root)) || root.CheckFile(name) == nil {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		}
		for _, name := range []string{"absent", "dangling", "absent/file"} {
			if _, err := root.Open(name); !errors.Is(err, fs.ErrNotExist) || root.CheckFile(name) != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	if got, err := ReadStored(filepath.Join(dir, "hub/snapshots/1/file"), 100); string(got) != "hub/blobs/etag" {
		t.Errorf("a snapshot: got %q, %v", got, err)
	}
}

func TestNothingIsWrittenOrLockedThroughALink(t *testing.T) {
	t.Parallel()
	dir := makeTree(t, "private/key", "run/sub/file", "run/in -> sub", "run/out -> ../private/key",
		"run/dangling -> ../private/new", "run/folder -> ../private")
	root := Root(filepath.Join(dir, "run"))
	for _, name := range []string{"in/file", "out", "dangling", "folder/new"} {
		if _, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666); !IsRefusal(err) {
			t.Errorf("writing %s: %v", name, err)
		}
	}
	for _, name := range []string{"out", "dangling"} {
		if lock, err := Lock(root.path(name), os.O_CREATE); !IsRefusal(err) || lock.Close() != nil {
			t.Errorf("locking %s: %v", name, err)
		}
	}
	key, err := os.ReadFile(filepath.Join(dir, "private/key"))
	if string(key) != "private/key" || Exists(filepath.Join(dir, "private/new")) {
		t.Errorf("the other directory has changed: %q, %v", key, err)
	}
}

func TestReadsStopAtTheirLimit(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, 511, 512, 513, 5000} {
		text, path := strings.Repeat("x", size), filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
		for name, read := range map[string]func(limit int64) ([]byte, error){
			"file":   func(limit int64) ([]byte, error) { return ReadFile(path, limit) },
			"stream": func(limit int64) ([]byte, error) { return ReadAll(strings.NewReader(text), limit) },
		} {
			if got, err := read(int64(size)); string(got) != text || err != nil {
				t.Errorf("%s of %d bytes: got %d, %v", name, size, len(got), err)
			}
			if _, err := read(int64(size) - 1); size > 0 && !IsRefusal(err) {
				t.Errorf("%s of %d bytes, above the limit: %v", name, size, err)
			}
		}
	}
	if _, err := ReadAll(iotest.ErrReader(io.ErrUnexpectedEOF), 10); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a truncated stream: %v", err)
	}
	if err := CheckSize(1<<50, 1<<60); !errors.As(err, new(*memlimit.Error)) {
		t.Errorf("more than the memory: %v", err)
	}
}

func TestADirectoryThatAppearsAfterTheCheckIsRefused(t *testing.T) {
	f, err := keepIfRegular(os.Open(t.TempDir()))
	if f != nil || !IsRefusal(err) {
		t.Errorf("got %v and %v, want a refusal", f, err)
	}
}
