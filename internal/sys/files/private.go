package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Runs and copies of data are closed to other users by the mode of their top directory. The files below that directory
// follow the umask, so one chmod of the directory shares all of them, including those that are written later.

// The permissions of new directories, before the umask is applied. Those of files lack the bits for execution.
const (
	Private fs.FileMode = 0o700
	Shared  fs.FileMode = 0o777
)

// MkdirPrivate creates a directory that only this user can enter. Its missing parents follow the umask. An existing
// directory keeps the permissions that its owner has chosen.
func MkdirPrivate(dir string) error {
	parent, _ := filepath.Split(trimSeparators(dir)) // filepath.Dir would resolve ".." without regard to links
	if parent != "" {
		if err := os.MkdirAll(parent, Shared); err != nil {
			return err
		}
	}
	return os.MkdirAll(dir, Private)
}

func trimSeparators(path string) string {
	for path != "" && os.IsPathSeparator(path[len(path)-1]) {
		path = path[:len(path)-1]
	}
	return path
}

// CacheEntry returns the directory in which this user finds or creates an entry of a cache. That is dir, unless
// another user of the cache has created dir with [MkdirPrivate].
func CacheEntry(dir string) string {
	entry, err := os.Open(dir)
	if err == nil {
		_ = entry.Close() // nothing was written
	}
	if !errors.Is(err, fs.ErrPermission) {
		return dir
	}
	return filepath.Join(filepath.Dir(dir), fmt.Sprintf("user%d_%s", max(os.Geteuid(), 0), filepath.Base(dir)))
}

// PermOfCopy returns the permissions for a new file or directory at path that repeats the content of some sources. They
// are [Shared] if all users who can reach path can also read the sources, and otherwise [Private]. A source is a file,
// a directory or a pattern. Any other source, such as a pipe or a URL, counts as private. A copy that replaces a
// private file is private too.
func PermOfCopy(path string, sources ...string) fs.FileMode {
	if old, err := os.Stat(path); err == nil && old.Mode().IsRegular() && old.Mode()&0o077 == 0 {
		return Private
	}
	guards := withParents(ResolveExisting(path))
	for _, source := range sources {
		matches := []string{source}
		if IsPattern(source) {
			matches, _ = filepath.Glob(source) // an invalid pattern matches nothing
		}
		if matches == nil || slices.ContainsFunc(matches, func(match string) bool { return !isOpen(match, guards) }) {
			return Private
		}
	}
	return Shared
}

// AllCanRead reports whether all users can read a regular file. They cannot if a directory above it keeps them out.
func AllCanRead(file string) bool { return !isDir(file) && isOpen(file, nil) }

// isOpen reports whether all users can read a file, or all files below a directory. It ignores the permissions of the
// directories in guards, since those protect the copy too.
func isOpen(source string, guards []string) bool {
	source, err := Resolve(source)
	if err != nil {
		return false
	}
	isOpenDir := func(dir string) bool {
		info, err := os.Stat(dir)
		return slices.Contains(guards, dir) || err == nil && info.Mode()&0o001 != 0
	}
	for _, dir := range withParents(filepath.Dir(source)) {
		if !isOpenDir(dir) {
			return false
		}
	}
	return filepath.Walk(source, func(path string, info fs.FileInfo, err error) error {
		switch {
		case err != nil:
			return err
		case info.IsDir() && isOpenDir(path), info.Mode().IsRegular() && WorldReadable(info):
			return nil
		case info.Mode()&fs.ModeSymlink != 0 && !isDir(path) && isOpen(path, guards): // a linked directory may be a loop
			return nil
		}
		return fs.ErrPermission
	}) == nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// withParents returns an absolute path and all directories above it.
func withParents(path string) []string {
	all := []string{path}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		all = append(all, filepath.Dir(path))
	}
	return all
}

// ResolveExisting is like [Resolve] for a path whose last elements need not exist.
func ResolveExisting(path string) string {
	if resolved, err := Resolve(path); err == nil {
		return resolved
	}
	path = filepath.Clean(path)
	if path == filepath.Dir(path) { // the working directory has been removed
		return path
	}
	return filepath.Join(ResolveExisting(filepath.Dir(path)), filepath.Base(path))
}
