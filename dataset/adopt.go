package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// ownName is the file in the cache that describes an archive of the user's own.
const ownName = "own.json"

// Adopt is Get from a file or a directory of files that the user has; they are copied to
// the cache. Files must have the digests of the data set. If Entry.Own, any archive with
// the same classes is accepted: it is then the data set of that name until another archive
// is adopted.
func Adopt(ctx context.Context, name, from string, env Env) (dir string, err error) {
	e, err := lookup(name)
	if err != nil {
		return "", err
	}
	if dir, err = e.adopt(ctx, from, env); err != nil {
		return "", fmt.Errorf("dataset %s: %w", name, err)
	}
	return dir, nil
}

func (e Entry) adopt(ctx context.Context, from string, env Env) (dir string, err error) {
	cache, err := env.cache()
	if err != nil {
		return "", err
	}
	info, err := os.Stat(from)
	if err != nil {
		return "", err
	}
	src := &localSource{dir: from}
	if !info.IsDir() {
		src = &localSource{file: from}
	}
	f := newFetcher(filepath.Join(cache, e.Name), []source{src}, env)
	if info.IsDir() || !e.Own {
		return f.dir, f.run(ctx, e.pick(src))
	}
	own, err := e.measure(ctx, from, cache)
	if err != nil {
		return "", err
	}
	if own.SHA256 == e.Files[0].SHA256 { // the published one
		err := f.run(ctx, e.Files)
		return f.dir, errors.Join(err, ignoreMissing(os.Remove(filepath.Join(f.dir, ownName))))
	}
	if err := f.run(ctx, []File{own}); err != nil {
		return "", err
	}
	text, err := json.Marshal(own)
	if err != nil {
		return "", err
	}
	return f.dir, writeSynced(filepath.Join(f.dir, ownName), append(text, '\n'))
}

// pick returns the file of the data set that has the length of the user's file, or else
// all files, so that the error says what is missing.
func (e Entry) pick(src *localSource) []File {
	info, err := os.Stat(src.file)
	if src.file == "" || err != nil {
		return e.Files
	}
	for _, f := range e.Files {
		if f.Size == info.Size() {
			return []File{f}
		}
	}
	return e.Files
}

// measure checks that an archive has the classes of the data set, and returns its name in
// the cache, size and digest.
func (e Entry) measure(ctx context.Context, from, cache string) (f File, err error) {
	src, err := archive.Open(from)
	if err != nil {
		return f, err
	}
	defer src.Close() // only read from
	src.Tidy = true
	files, err := src.List(ctx, filepath.Join(cache, "decoded"))
	if err != nil {
		return f, err
	}
	defer files.Close() // only read from
	folder, kind := Folder{}, pictureFiles
	if e.Name == "imdb" {
		folder.Classes, kind = e.ClassNames, textFiles
	}
	t, err := folder.tree(ctx, files, kind, numerics.Newest)
	if err != nil {
		return f, err
	}
	if len(t.classes) != len(e.ClassNames) {
		return f, fmt.Errorf("%s: classes %q, want %d", from, t.classes, len(e.ClassNames))
	}
	sum, err := src.Digest(ctx)
	if err != nil {
		return f, err
	}
	info, err := os.Stat(from)
	if err != nil {
		return f, err
	}
	return File{"own-" + filepath.Base(from), info.Size(), hex.EncodeToString(sum[:])}, nil
}

// Adopted returns the user's own archive in the cache, if there is one.
func (e Entry) Adopted(cacheDir string) (f File, there bool) {
	f, there, err := e.own(cacheDir)
	return f, there && err == nil
}

// own returns the user's archive in the cache, if there is one.
func (e Entry) own(cache string) (f File, there bool, err error) {
	path := filepath.Join(cache, e.Name, ownName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || !e.Own {
		return f, false, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err == nil && (f.Name == "" || filepath.Base(f.Name) != f.Name || len(f.SHA256) != 2*sha256.Size || f.Size < 0) {
		err = fmt.Errorf("%q of %d bytes is not a file of the cache", f.Name, f.Size)
	}
	if err != nil {
		return f, false, fmt.Errorf("%s: %w", path, err)
	}
	return f, true, nil
}

// archive returns the path of an entry's archive: path if that is given, else one in the
// cache, fetched if necessary.
func (e Entry) archive(ctx context.Context, env Env, path string) (string, error) {
	if path != "" {
		return path, nil
	}
	cache, err := env.cache()
	if err != nil {
		return "", err
	}
	own, there, err := e.own(cache)
	if err != nil {
		return "", err
	}
	at := filepath.Join(cache, e.Name, own.Name)
	if !there {
		var dir string
		if dir, err = e.get(ctx, env); err != nil {
			return "", err
		}
		at = filepath.Join(dir, e.Files[0].Name)
	} else if err := own.verify(at); err != nil {
		return "", err
	}
	return filepath.Abs(at) // relative paths of a spec refer to Env.Dir
}

// localSource takes the user's files: one file of any name, or those in a directory.
type localSource struct{ dir, file string }

func (l *localSource) String() string {
	if l.file != "" {
		return l.file
	}
	return l.dir
}

func (l *localSource) open(_ context.Context, f File, _ int64) (io.ReadCloser, int64, error) {
	path := l.file
	if path == "" {
		path = filepath.Join(l.dir, f.Name)
	}
	in, err := os.Open(path)
	return in, 0, err
}

func (l *localSource) close() {}
