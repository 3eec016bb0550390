// Package archive is the low-level reader of directories, tar files (plain or .gz) and zip files behind package dataset; most
// users don't need it. It lists and reads all three through one API.
package archive

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/parallel"
)

// maxMembers is the maximum number of files. Each needs about 200 bytes of memory.
const maxMembers = 20_000_000

// Source is an open directory or archive.
type Source struct {
	// Tidy excludes system files (see [LeftBehind]), and makes the digest of a directory depend on its empty directories and its
	// links. Set it before the first call.
	Tidy bool
	// Exclude, if set, selects what the list and the digest of a directory omit. Set it before the first call.
	Exclude Filter

	path string
	dir  bool
	file *os.File // the archive
}

// Filter selects directories and files by their slash-separated names. It must be safe for concurrent use.
type Filter interface {
	// Dir reports whether a directory is selected, with all that it contains.
	Dir(name string) bool
	// File reports whether a file of the given size in bytes is selected.
	File(name string, size int64) bool
}

// Open opens the directory or archive at path.
func Open(path string) (*Source, error) {
	if info, err := os.Stat(path); err == nil && !info.IsDir() && !info.Mode().IsRegular() { // a pipe would block
		return nil, fmt.Errorf("%s: not a directory or a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		return &Source{path: path, dir: true}, f.Close()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &Source{path: path, file: f}, nil
}

// Close closes the archive.
func (s *Source) Close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// Interruptible wraps r so that reads fail once ctx is done.
func Interruptible(ctx context.Context, r io.Reader) io.Reader { return &interruptible{ctx, r} }

type interruptible struct {
	ctx context.Context
	r   io.Reader
}

func (i *interruptible) Read(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.r.Read(p)
}

// Files lists the regular files of a source, excluding hidden ones.
type Files struct {
	Path    string   // of the source
	Members []Member // sorted by name; names are distinct
	Dirs    []string // names of the directories, sorted
	Links   []string // names of links that are not followed: links to directories, and all links in an archive

	dir        bool
	skipSystem bool                 // system files are excluded
	data       io.ReaderAt          // of a tar
	zips       map[string]*zip.File // by name
	temp       *os.File             // the decompressed .gz; closing removes it
}

// Member is one file.
type Member struct {
	Name string // slash-separated, relative to the source
	Size int64

	offset int64 // in a tar
}

// List lists the files. It decompresses a .gz into a temporary file in the directory tmp, which disappears on Close or when the
// process exits.
func (s *Source) List(ctx context.Context, tmp string) (*Files, error) {
	if s.dir {
		return s.listDir(ctx)
	}
	format, err := s.format()
	if err != nil {
		return nil, err
	}
	var files *Files
	switch format {
	case "gzip":
		files, err = s.listGzip(ctx, tmp)
	case "zip":
		files, err = s.listZip()
	default:
		files, err = s.listTar(ctx, s.file)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, err)
	}
	return files, files.sort()
}

// Check returns an error if the source is a file whose first bytes show that List can't read it.
func (s *Source) Check() error {
	if s.dir {
		return nil
	}
	_, err := s.format()
	return err
}

// format detects the format of an archive from its first bytes: "gzip", "zip" or "tar".
func (s *Source) format() (string, error) {
	var head [512]byte
	n, err := s.file.ReadAt(head[:], 0)
	if err != nil && err != io.EOF {
		return "", fmt.Errorf("%s: %w", s.path, err)
	}
	switch h := string(head[:n]); {
	case strings.HasPrefix(h, "\x1f\x8b"):
		return "gzip", nil
	case strings.HasPrefix(h, "PK\x03\x04"):
		return "zip", nil
	case n == len(head) && h[257:262] == "ustar":
		return "tar", nil
	}
	return "", fmt.Errorf("%s: offset 0: not a tar, tar.gz or zip file: it starts with % x", s.path, head[:min(n, 4)])
}

// Close removes the temporary file, if any.
func (f *Files) Close() error {
	if f.temp == nil {
		return nil
	}
	return f.temp.Close()
}

// kind is the kind of a member.
type kind int

const (
	kindFile kind = iota
	kindDir
	kindLink
)

// add appends a file, a directory or a link under its cleaned name.
func (f *Files) add(name string, is kind, size, offset int64) error {
	if !f.dir { // archives made on Windows
		name = strings.ReplaceAll(name, `\`, "/")
	}
	name = path.Clean(name)
	switch {
	case name == "." || name == "..":
		return nil
	case strings.HasPrefix(name, "/") || strings.HasPrefix(name, "../"):
		return fmt.Errorf("member %q is outside the archive", name)
	case hidden(name) || f.skipSystem && isSystemFile(name):
		return nil
	case is == kindDir:
		f.Dirs = append(f.Dirs, name)
		return nil
	case is == kindLink:
		f.Links = append(f.Links, name)
		return nil
	case len(f.Members) == maxMembers:
		return fmt.Errorf("more than %d files", maxMembers)
	}
	f.Members = append(f.Members, Member{name, size, offset})
	return nil
}

// sort sorts the lists. Duplicate member names are an error.
func (f *Files) sort() error {
	slices.SortFunc(f.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	slices.Sort(f.Links)
	slices.Sort(f.Dirs)
	f.Dirs = slices.Compact(f.Dirs)
	for i := 1; i < len(f.Members); i++ {
		if f.Members[i].Name == f.Members[i-1].Name {
			return errors.Join(fmt.Errorf("%s: duplicate member name %q", f.Path, f.Members[i].Name), f.Close())
		}
	}
	return nil
}

// listDir walks a directory. It follows links to files, but not those to directories, which may
// form a cycle.
func (s *Source) listDir(ctx context.Context) (*Files, error) {
	files := &Files{Path: s.path, dir: true, skipSystem: s.Tidy}
	root, err := filepath.EvalSymlinks(s.path)
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(at string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(root, at)
		if err != nil || name == "." {
			return err
		}
		name = filepath.ToSlash(name)
		switch {
		case (hidden(name) || s.Tidy && isSystemFile(name)) && d.IsDir():
			return fs.SkipDir
		case hidden(name): // such as the dangling link that an editor uses as a lock
			return nil
		case d.IsDir() && s.Exclude != nil && s.Exclude.Dir(name):
			return fs.SkipDir
		case d.IsDir():
			return files.add(name, kindDir, 0, 0)
		}
		info, err := os.Stat(at)
		switch {
		case err != nil:
			return err
		case info.IsDir():
			return files.add(name, kindLink, 0, 0)
		case !info.Mode().IsRegular():
			return nil // sockets and devices
		}
		return files.add(name, kindFile, info.Size(), 0)
	})
	if err == nil && s.Exclude != nil {
		files.Members, err = without(ctx, files.Members, s.Exclude)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, err)
	}
	return files, files.sort()
}

// without returns the members that a filter does not select. It works concurrently, since the filter may read the files.
func without(ctx context.Context, all []Member, f Filter) ([]Member, error) {
	const perTask = 256
	kept := make([]Member, 0, len(all))
	err := parallel.Chunks(ctx, all, perTask, func(some []Member) ([]Member, error) {
		return slices.DeleteFunc(some, func(m Member) bool { return f.File(m.Name, m.Size) }), nil
	}, func(some []Member) error {
		kept = append(kept, some...)
		return nil
	})
	return kept, err
}

func (s *Source) listZip() (*Files, error) {
	info, err := s.file.Stat()
	if err != nil {
		return nil, err
	}
	z, err := zip.NewReader(s.file, info.Size())
	if err != nil {
		return nil, err
	}
	files := &Files{Path: s.path, skipSystem: s.Tidy, zips: map[string]*zip.File{}}
	for _, m := range z.File {
		is := kindFile
		switch mode := m.Mode(); {
		case mode.IsDir():
			is = kindDir
		case mode&fs.ModeSymlink != 0:
			is = kindLink
		case !mode.IsRegular():
			continue
		}
		before := len(files.Members)
		if err := files.add(m.Name, is, int64(min(m.UncompressedSize64, 1<<62)), 0); err != nil {
			return nil, err
		}
		if len(files.Members) > before {
			files.zips[files.Members[before].Name] = m
		}
	}
	return files, nil
}
