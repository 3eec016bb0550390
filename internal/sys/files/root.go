package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A Root is a directory whose content may come from someone else, such as a run or a model. The path of the directory
// itself is trusted, and may contain symbolic links. Below it, these rules apply:
//
//   - Only regular files are opened. A named pipe would block, and a device may never end.
//   - A link is followed for reading if it stays below the directory, or if it leads to a file in a store such as that
//     of git-annex, or in a trusted directory: see links.go.
//   - No link is followed for writing. A link to a file that may be read is first replaced with a copy of that file.
//
// Every error is an [*fs.PathError] with the whole path.
type Root string

// A Refusal says which rule a file violates, and how to proceed. It is the Err of an [*fs.PathError].
type Refusal string

func (r Refusal) Error() string { return string(r) }

// IsRefusal reports whether an error is or wraps a [Refusal].
func IsRefusal(err error) bool { return errors.As(err, new(Refusal)) }

const (
	errNotLocal     = Refusal("the path leads out of the directory")
	errWriteViaLink = Refusal("dlnode does not write through a symbolic link (remove the link, or replace it with a copy)")
)

// Open opens a file for reading. name is relative to the root.
func (r Root) Open(name string) (*os.File, error) { return r.OpenFile(name, os.O_RDONLY, 0) }

// ReadFile reads a file of at most limit bytes.
func (r Root) ReadFile(name string, limit int64) ([]byte, error) {
	f, err := r.Open(name)
	if err != nil {
		return nil, err
	}
	return readAndClose(f, r.path(name), limit)
}

// OpenFile is like [os.OpenFile] for a name that is relative to the root.
func (r Root) OpenFile(name string, flag int, perm fs.FileMode) (f *os.File, err error) {
	if flag != os.O_RDONLY && flag&os.O_EXCL == 0 {
		if err := r.detach(name, perm); err != nil {
			return nil, r.failed(name, err)
		}
	}
	err = WhileBusy(func() error {
		dir, below, err := r.locateRegular(name, flag != os.O_RDONLY)
		if err != nil {
			return err
		}
		root, err := os.OpenRoot(dir) // it also stops a link that has appeared since the check
		if err != nil {
			return WithoutPath(err)
		}
		defer root.Close() // the file stays open
		f, err = keepIfRegular(root.OpenFile(below, flag, perm))
		return WithoutPath(err)
	})
	return f, r.failed(name, err)
}

// keepIfRegular closes a newly opened file that is not regular. Another process may have created a directory under the
// name since it was checked.
func keepIfRegular(f *os.File, err error) (*os.File, error) {
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		err = checkRegular(info)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// CheckFile returns the [Refusal] with which Open would reject a file, for a caller that passes its path on. A missing
// file is no error.
func (r Root) CheckFile(name string) error {
	_, _, err := r.locateRegular(name, false)
	return r.refused(name, err)
}

// CheckLinks is like CheckFile, but accepts any type of file. A directory must be below the root.
func (r Root) CheckLinks(name string) error {
	_, _, err := r.locate(name, false)
	return r.refused(name, err)
}

// CheckNoLinks returns a [Refusal] if writing at or below a name would follow a link.
func (r Root) CheckNoLinks(name string) error {
	_, _, err := r.locate(name, true)
	return r.refused(name, err)
}

// rootOf returns the directory of a file as a root, and the file's name. It does not clean the path, which would change
// the meaning of ".." after a link.
func rootOf(path string) (Root, string) {
	dir, name := filepath.Split(path)
	return Root(dir), name
}

// OpenStored opens a file of a run or a model for reading, with the file's own directory as its [Root].
func OpenStored(path string) (*os.File, error) { return OpenStoredFile(path, os.O_RDONLY, 0) }

// OpenStoredFile is like [OpenStored], with the arguments of [os.OpenFile].
func OpenStoredFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	root, name := rootOf(path)
	return root.OpenFile(name, flag, perm)
}

// ReadStored is like [OpenStored], and reads a file of at most limit bytes.
func ReadStored(path string, limit int64) ([]byte, error) {
	root, name := rootOf(path)
	return root.ReadFile(name, limit)
}

// CheckStored is [Root.CheckFile] for a file that [OpenStored] would open.
func CheckStored(path string) error {
	root, name := rootOf(path)
	return root.CheckFile(name)
}

// path returns the path of a file below the root.
func (r Root) path(name string) string {
	if r == "" || os.IsPathSeparator(r[len(r)-1]) {
		return string(r) + filepath.FromSlash(name)
	}
	return string(r) + string(filepath.Separator) + filepath.FromSlash(name)
}

// dir returns the path of the root, which is not empty.
func (r Root) dir() string {
	if len(r) > len(filepath.VolumeName(string(r)))+1 {
		return strings.TrimRightFunc(string(r), func(c rune) bool { return c == '/' || c == filepath.Separator })
	} else if r == "" {
		return "."
	}
	return string(r)
}

func (r Root) failed(name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: "open", Path: r.path(name), Err: err}
}

// refused is like failed, but drops all other errors than a refusal. Whatever opens the file reports these.
func (r Root) refused(name string, err error) error {
	if !IsRefusal(err) {
		return nil
	}
	return r.failed(name, err)
}

// locateRegular is like locate, for a file that must be regular if it exists.
func (r Root) locateRegular(name string, write bool) (dir, below string, err error) {
	if dir, below, err = r.locate(name, write); err != nil {
		return "", "", err
	}
	info, err := os.Stat(r.path(name))
	if err != nil {
		return dir, below, WithoutPath(IgnoreMissing(err)) // the caller may create it
	}
	return dir, below, checkRegular(info)
}

func checkRegular(info fs.FileInfo) error {
	kind := "a device or a socket"
	switch {
	case info.Mode().IsRegular():
		return nil
	case info.IsDir():
		kind = "a directory"
	case info.Mode()&fs.ModeNamedPipe != 0:
		kind = "a named pipe"
	}
	return Refusal("not a regular file, but " + kind)
}

// locate applies the rules for links. It returns the directory below which a file is opened, and the file's path in it.
func (r Root) locate(name string, write bool) (dir, below string, err error) {
	switch {
	case !filepath.IsLocal(name):
		return "", "", errNotLocal
	case !r.hasLink(name):
		return r.dir(), filepath.Clean(name), nil
	case write:
		return "", "", errWriteViaLink
	}
	dir, below, err = r.follow(name)
	if err != nil && !r.hasLink(name) { // a writer has replaced the link meanwhile
		return r.dir(), filepath.Clean(name), nil
	}
	return dir, below, err
}

// follow is the part of locate for reading a name that has a link.
func (r Root) follow(name string) (dir, below string, err error) {
	if dir, err = Resolve(r.dir()); err != nil {
		return "", "", WithoutPath(err)
	}
	target, err := Resolve(filepath.Join(dir, name))
	if err != nil {
		return "", "", WithoutPath(err)
	}
	if below, err := filepath.Rel(dir, target); err == nil && filepath.IsLocal(below) {
		return dir, below, nil
	}
	spelled, err := spell(dir, filepath.Join(dir, name))
	if err != nil {
		return "", "", err
	}
	if named, err := Resolve(spelled); err != nil || named != target { // ".." has followed a link to a directory
		spelled = ""
	}
	return filepath.Dir(target), filepath.Base(target), exit{dir, spelled, target}.check()
}

// hasLink reports whether a local name, or one of its directories below the root, is a symbolic link.
func (r Root) hasLink(name string) bool {
	for name = filepath.Clean(name); name != "."; name = filepath.Dir(name) {
		if IsLink(r.path(name)) {
			return true
		}
	}
	return false
}

// IsLink reports whether the last element of a path is a symbolic link.
func IsLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// Resolve returns the absolute path of an existing file, without symbolic links.
func Resolve(path string) (string, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || filepath.IsAbs(path) {
		return path, err
	}
	work, err := os.Getwd()
	if err == nil {
		work, err = filepath.EvalSymlinks(work) // path may begin with ".."
	}
	return filepath.Join(work, path), err
}
