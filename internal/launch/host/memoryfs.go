package host

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
)

var errNoMemory = errors.New("not enough memory")

// A memoryFS shows the files of another file system, but keeps all that is written in memory. A store on it therefore
// finds the frozen weights on the disk, and needs memory only for the trained state.
type memoryFS struct {
	checkpoint.FS // is only read

	mu      sync.Mutex
	entries map[string]*memoryFile // by path; nil for a directory
	spare   int64                  // how many more bytes may be written
}

func newMemoryFS(base checkpoint.FS, spare int64) *memoryFS {
	return &memoryFS{FS: base, entries: map[string]*memoryFile{}, spare: spare}
}

// file returns a file that was written, or nil.
func (m *memoryFS) file(path string) *memoryFile {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[path]
}

func (m *memoryFS) add(path string, f *memoryFile) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, exists := m.entries[path]; exists {
		return &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	m.entries[path] = f
	return nil
}

// Mkdir implements checkpoint.FS.
func (m *memoryFS) Mkdir(path string) error { return m.add(path, nil) }

// MkdirTemp implements checkpoint.FS. The prefixes of a store are distinct, and no other process sees the directory.
func (m *memoryFS) MkdirTemp(parent, prefix string) (string, io.Closer, error) {
	path := filepath.Join(parent, prefix)
	return path, io.NopCloser(nil), m.Mkdir(path)
}

// Create implements checkpoint.FS.
func (m *memoryFS) Create(path string) (checkpoint.File, error) {
	f := &memoryFile{fs: m}
	return f, m.add(path, f)
}

// Open implements checkpoint.FS.
func (m *memoryFS) Open(path string) (io.ReadCloser, int64, error) {
	if f := m.file(path); f != nil {
		return io.NopCloser(io.NewSectionReader(f, 0, f.size)), f.size, nil
	}
	return m.FS.Open(path)
}

// SyncDir implements checkpoint.FS.
func (m *memoryFS) SyncDir(string) error { return nil }

// Rename implements checkpoint.FS for a directory that was created in memory.
func (m *memoryFS) Rename(from, to string) error {
	for rest, f := range m.take(from) {
		if err := m.add(to+rest, f); err != nil {
			return err
		}
	}
	return nil
}

// RemoveAll implements checkpoint.FS for what was written.
func (m *memoryFS) RemoveAll(path string) error {
	m.take(path)
	return nil
}

// take removes a path and all below it, and returns these entries without that prefix.
func (m *memoryFS) take(root string) map[string]*memoryFile {
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := map[string]*memoryFile{}
	for path, f := range m.entries {
		if path == root || strings.HasPrefix(path, root+string(filepath.Separator)) {
			taken[path[len(root):]] = f
			delete(m.entries, path)
		}
	}
	return taken
}

// ReadDir implements checkpoint.FS.
func (m *memoryFS) ReadDir(dir string) ([]string, error) {
	names, err := m.FS.ReadDir(dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	for path := range m.entries {
		if path == dir {
			err = nil
		} else if filepath.Dir(path) == dir {
			names, err = append(names, filepath.Base(path)), nil
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// A memoryFile consists of pages, so that it grows without a second copy.
type memoryFile struct {
	fs    *memoryFS
	pages [][]byte
	size  int64
}

const pageBytes = 64 << 10

func (f *memoryFile) Write(b []byte) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.spare -= int64(len(b)); f.fs.spare < 0 {
		return 0, errNoMemory
	}
	for rest := b; len(rest) > 0; {
		if f.size%pageBytes == 0 {
			f.pages = append(f.pages, make([]byte, pageBytes))
		}
		n := copy(f.pages[f.size/pageBytes][f.size%pageBytes:], rest)
		rest = rest[n:]
		f.size += int64(n)
	}
	return len(b), nil
}

func (f *memoryFile) ReadAt(b []byte, offset int64) (n int, err error) {
	for n < len(b) {
		at := offset + int64(n)
		if at >= f.size {
			return n, io.EOF
		}
		page := f.pages[at/pageBytes][at%pageBytes:]
		n += copy(b[n:], page[:min(int64(len(page)), f.size-at)])
	}
	return n, nil
}

func (f *memoryFile) Sync() error  { return nil }
func (f *memoryFile) Close() error { return nil }
