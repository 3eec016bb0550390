package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A directory is a local folder as an [objects.Store]. The version of a file is the time of its last change.
type directory string

func (f directory) String() string { return filepath.ToSlash(string(f)) }

func versionOf(info fs.FileInfo) string {
	return fmt.Sprint(info.Size(), " ", info.ModTime().UnixNano())
}

// objectAt returns the size and the version of a regular file. Opening any other path reports the cause.
func objectAt(path string) (_ objects.Object, isFile bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return objects.Object{}, false
	}
	return objects.Object{Size: info.Size(), Version: versionOf(info)}, true
}

// Objects implements [objects.Store]. It follows links to files. It leaves out what it cannot read, which is an error
// only if that is a part.
func (f directory) Objects(ctx context.Context, prefix string) (all []objects.Object, err error) {
	tree := os.DirFS(string(f))
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case name == "." || ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		case d.IsDir() && (err != nil || !strings.HasPrefix(name, prefix) && !strings.HasPrefix(prefix, name+"/")):
			return fs.SkipDir
		case d.IsDir() || !strings.HasPrefix(name, prefix):
			return nil
		}
		if info, unreadable := fs.Stat(tree, name); unreadable == nil && info.Mode().IsRegular() {
			all = append(all, objects.Object{Name: name, Size: info.Size(), Version: versionOf(info)})
		}
		return nil
	})
	return all, err
}

// Range implements [objects.Store].
func (f directory) Range(_ context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	file, err := files.Open(filepath.Join(string(f), filepath.FromSlash(name)))
	if err != nil {
		return nil, "", err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, "", errors.Join(err, file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(file, off, n), file}, versionOf(info), nil
}
