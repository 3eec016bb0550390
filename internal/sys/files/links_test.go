package files

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/disk"
)

// annexed returns the path of the object with a key, relative to a git directory.
func annexed(key string) string { return "annex/objects/Xk/7p/" + key + "/" + key }

// hashKey returns a key of git-annex whose hash repeats two digits.
func hashKey(digits string) string { return "SHA256E-s9--" + strings.Repeat(digits, 32) + ".txt" }

// cached returns the path of an object of DVC whose hash repeats two digits, relative to the cache.
func cached(digits string) string { return digits + "/" + strings.Repeat(digits, 15) }

// wantRefused checks that no way of opening a name in a root accepts it.
func wantRefused(t *testing.T, root Root, name string) {
	t.Helper()
	if got, err := root.ReadFile(name, 1000); !IsRefusal(err) {
		t.Errorf("reading %s: got %q, %v", root.path(name), got, err)
	}
	if _, err := root.OpenFile(name, os.O_RDWR, 0); !IsRefusal(err) {
		t.Errorf("writing %s: %v", root.path(name), err)
	}
	if root.CheckFile(name) == nil || root.CheckLinks(name) == nil {
		t.Errorf("%s passes a check", root.path(name))
	}
}

func TestLinksIntoTheStoreOfTheOwnRepositoryAreRead(t *testing.T) {
	t.Parallel()
	hashed, worm := ".git/"+annexed(hashKey("5e")), ".git/"+annexed("WORM-s9-m1700000000--weights")
	dvc2, dvc3 := ".dvc/cache/"+cached("5e"), ".dvc/cache/files/md5/"+cached("5e")
	module := ".git/modules/lib/sub/" + annexed(hashKey("5e"))
	dir := makeTree(t, "repo/"+hashed, "repo/"+worm, "repo/"+dvc2, "repo/"+dvc3, "repo/"+module,
		"alias -> repo", "named -> repo/model",
		"repo/model/hashed -> ../"+hashed, "repo/model/worm -> ../"+worm, "repo/model/sub/deep -> ../../"+hashed,
		"repo/model/dvc2 -> /repo/"+dvc2, "repo/model/dvc3 -> /repo/"+dvc3, "repo/model/aliased -> /alias/"+dvc3,
		"repo/model/chain -> hashed", "repo/model/dir -> sub",
		"repo/lib/sub/.git -> ../../.git/modules/lib/sub", "repo/lib/sub/model/file -> ../"+hashed)
	for _, c := range [][3]string{
		{"repo/model", "hashed", hashed}, {"repo/model", "worm", worm}, {"repo/model", "sub/deep", hashed},
		{"repo/model", "dvc2", dvc2}, {"repo/model", "dvc3", dvc3}, {"repo/model", "aliased", dvc3},
		{"repo/model", "chain", hashed}, {"repo/model", "dir/deep", hashed},
		{"named", "hashed", hashed}, {"alias/model", "dvc3", dvc3}, {"repo/lib/sub/model", "file", module},
	} {
		root := Root(filepath.Join(dir, c[0]))
		if got, err := root.ReadFile(c[1], 1000); string(got) != "repo/"+c[2] || root.CheckLinks(c[1]) != nil {
			t.Errorf("%s: got %q, %v", root.path(c[1]), got, err)
		}
	}
}

func TestAForeignLinkRevealsNoObjectOfAnotherRepository(t *testing.T) {
	t.Parallel()
	object, dvc := ".git/"+annexed(hashKey("5e")), ".dvc/cache/"+cached("5e")
	for name, entries := range map[string][]string{
		"annex":             {"in/model/LICENSE -> ../../private/" + object},
		"absolute":          {"in/model/LICENSE -> /private/" + object},
		"annexed file":      {"in/model/LICENSE -> ../../private/letter"},
		"cache":             {"in/model/LICENSE -> /private/" + dvc},
		"cached file":       {"in/model/LICENSE -> ../../private/photo"},
		"linked .git":       {"in/model/LICENSE -> ../" + object, "in/.git -> ../private/.git"},
		"linked inner .git": {"in/model/LICENSE -> " + object, "in/model/.git -> /private/.git"},
		"linked annex":      {"in/model/LICENSE -> ../" + object, "in/.git/annex -> /private/.git/annex"},
		"linked object":     {"in/model/LICENSE -> ../" + object, "in/" + object + " -> /private/letter"},
		"linked plain file": {"in/model/LICENSE -> ../" + object, "in/" + object + " -> /private/plain"},
		"linked .dvc":       {"in/model/LICENSE -> ../" + dvc, "in/.dvc -> ../private/.dvc"},
		"linked cache":      {"in/model/LICENSE -> ../" + dvc, "in/.dvc/cache -> /private/.dvc/cache"},
		"parent of a link":  {"in/model/LICENSE -> up/../" + object, "in/model/up -> /private/.dvc"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := makeTree(t, append(entries, "private/"+object, "private/"+dvc, "private/plain",
				"private/letter -> "+object, "private/photo -> /private/"+dvc)...)
			model := filepath.Join(dir, "in", "model")
			if !Exists(filepath.Join(model, "LICENSE")) {
				t.Skip("this system resolves the link in another way")
			}
			wantRefused(t, Root(model), "LICENSE")
		})
	}
}

func TestAForeignModelInTheUsersRepositoryCannotGuessAnObject(t *testing.T) {
	t.Parallel()
	object, guessed := ".git/"+annexed(hashKey("5e")), ".git/"+annexed(hashKey("00"))
	url, module := ".git/"+annexed("URL--https&c%%example.com%private"), ".git/modules/sub/"+annexed(hashKey("5e"))
	dir := makeTree(t, "repo/"+object, "repo/"+url, "repo/"+module, "repo/.git/config", "repo/letter -> "+object,
		"repo/in/"+guessed+" -> /repo/letter", "repo/in/model/fake -> ../"+guessed,
		"repo/in/model/file -> ../../letter", "repo/in/model/dir -> ../..", "repo/in/model/url -> ../../"+url,
		"repo/in/model/config -> ../../.git/config", "repo/in/model/module -> ../../"+module,
		"repo/in/model/folder -> ../../"+filepath.Dir(object),
		"repo2/model/file -> /repo/"+object)
	for _, name := range strings.Fields("fake file dir/letter url config module folder") {
		wantRefused(t, Root(filepath.Join(dir, "repo/in/model")), name)
	}
	wantRefused(t, Root(filepath.Join(dir, "repo2/model")), "file")
}

func TestALinkIntoNixMustNameTheStoreAndStayInIt(t *testing.T) {
	t.Parallel()
	dir, err := Resolve(makeTree(t, "store/a/file", "private/key", "store/b/file -> /store/a/file",
		"store/b/out -> /private/key", "store/b/home -> /home", "home/settings -> /store/a/file"))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"store/a/file": true, "store/b/file": true,
		"home/settings": false, "store/b/out": false, "store/b/home/settings": false,
	} {
		e := exit{root: filepath.Join(dir, "model"), spelled: filepath.Join(dir, name)}
		if e.target, err = Resolve(e.spelled); err != nil {
			t.Fatal(err)
		}
		if got := e.staysIn(filepath.Join(dir, "store")); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// The test is not parallel, since Trust applies to the whole process.
func TestOnlyFilesOfATrustedDirectoryAreRead(t *testing.T) {
	dir := makeTree(t, "shared/sub/file", "shared2/file", "private/key", "shared/out -> ../private/key",
		"named -> shared", "model/file -> /shared/sub/file", "model/dir -> /shared/sub", "model/out -> /shared/out",
		"model/beside -> /shared2/file")
	root := Root(filepath.Join(dir, "model"))
	if err := root.CheckFile("file"); !IsRefusal(err) || !strings.Contains(err.Error(), TrustVariable) {
		t.Errorf("without trust: %v", err)
	}
	Trust([]string{filepath.Join(dir, "unmounted"), filepath.Join(dir, "named")})
	defer Trust(nil)
	for _, name := range []string{"file", "dir/file"} {
		if got, err := root.ReadFile(name, 100); string(got) != "shared/sub/file" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	for _, name := range []string{"out", "beside", "dir"} {
		wantRefused(t, root, name)
	}
	if _, err := root.OpenFile("dir/file", os.O_WRONLY, 0); !IsRefusal(err) {
		t.Errorf("writing below a linked directory: %v", err)
	}
}

func TestWritersReplaceALinkWithOneCopy(t *testing.T) {
	t.Parallel()
	const writers = 8
	object := ".git/" + annexed(hashKey("5e"))
	dir := makeTree(t, object, "run/journal -> ../"+object)
	root := Root(filepath.Join(dir, "run"))
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			f, err := root.OpenFile("journal", os.O_WRONLY|os.O_APPEND, 0)
			if err == nil {
				_, err = io.WriteString(f, "+")
				err = errors.Join(err, f.Close())
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if got, err := root.ReadFile("journal", 1000); string(got) != object+strings.Repeat("+", writers) {
		t.Errorf("the journal is %q, %v", got, err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, object)); string(got) != object {
		t.Errorf("the object is %q, %v", got, err)
	}
	if entries, err := os.ReadDir(string(root)); len(entries) != 1 {
		t.Errorf("the run has %v, %v", entries, err)
	}
}

func TestALockReplacesALink(t *testing.T) {
	t.Parallel()
	object := ".git/" + annexed(hashKey("5e"))
	dir := makeTree(t, object, "a/lock -> ../"+object, "b/lock -> ../"+object)
	for _, run := range []string{"a", "b"} { // their equal lock files have become one object
		path := filepath.Join(dir, run, "lock")
		lock, err := Lock(path, os.O_CREATE)
		if err != nil || IsLink(path) {
			t.Fatalf("%s is still a link, or not locked: %v", path, err)
		}
		defer lock.Close()
		if _, err := Lock(path, os.O_CREATE); !errors.Is(err, ErrLocked) {
			t.Errorf("the second lock: %v", err)
		}
	}
}

func TestTheCopyOfALinkedFileDoesNotFillTheDisk(t *testing.T) {
	t.Parallel()
	root := Root(makeTree(t, "huge", "journal -> huge"))
	free, known := disk.Free(string(root))
	if !known || runtime.GOOS != "linux" {
		t.Skip("needs sparse files, and the free space of the disk")
	}
	if err := os.Truncate(root.path("huge"), 2*free); err != nil {
		t.Skip("no sparse files: ", err)
	}
	if _, err := root.OpenFile("journal", os.O_RDWR, 0); !IsRefusal(err) || !IsLink(root.path("journal")) {
		t.Errorf("got %v, want a refusal that keeps the link", err)
	}
}
