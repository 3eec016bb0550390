package checkpoint

import (
	"io"
	"sync/atomic"
)

// Watch wraps fsys with a progress counter that increases with each completed operation and each MiB read, written or hashed by a Store.
// File operations can't be interrupted, and a network disk may block indefinitely; the counter lets a caller detect a stall.
func Watch(fsys FS) (FS, *atomic.Uint64) {
	w := &watchedFS{fs: fsys}
	return w, &w.progress
}

// watchPiece is the maximum size of a single read or write, in bytes.
const watchPiece = 1 << 20

type watchedFS struct {
	fs       FS
	progress atomic.Uint64
}

func (w *watchedFS) count() { w.progress.Add(1) }

// discard is a writer for content that a Store only hashes, which can take as long as writing it. It counts as progress for Watch.
type discard struct{ fs FS }

func (d discard) Write(b []byte) (int, error) {
	if w, ok := d.fs.(*watchedFS); ok {
		w.count()
	}
	return len(b), nil
}

func (w *watchedFS) Mkdir(path string) error {
	defer w.count()
	return w.fs.Mkdir(path)
}

func (w *watchedFS) MkdirTemp(parent, prefix string) (string, io.Closer, error) {
	defer w.count()
	return w.fs.MkdirTemp(parent, prefix)
}

func (w *watchedFS) Abandoned(path string) (bool, error) {
	defer w.count()
	return w.fs.Abandoned(path)
}

func (w *watchedFS) Create(path string) (File, error) {
	defer w.count()
	f, err := w.fs.Create(path)
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, w}, nil
}

func (w *watchedFS) Open(path string) (io.ReadCloser, int64, error) {
	defer w.count()
	r, size, err := w.fs.Open(path)
	if err != nil {
		return nil, 0, err
	}
	return &watchedReader{r, w}, size, nil
}

func (w *watchedFS) Rename(from, to string) error {
	defer w.count()
	return w.fs.Rename(from, to)
}

func (w *watchedFS) SyncDir(path string) error {
	defer w.count()
	return w.fs.SyncDir(path)
}

func (w *watchedFS) ReadDir(path string) ([]string, error) {
	defer w.count()
	return w.fs.ReadDir(path)
}

func (w *watchedFS) RemoveAll(path string) error {
	defer w.count()
	return w.fs.RemoveAll(path)
}

type watchedFile struct {
	File
	w *watchedFS
}

func (f *watchedFile) Write(b []byte) (n int, err error) {
	for first := true; err == nil && (first || n < len(b)); first = false {
		var k int
		k, err = f.File.Write(b[n:min(len(b), n+watchPiece)])
		n += k
		f.w.count()
	}
	return n, err
}

func (f *watchedFile) Sync() error {
	defer f.w.count()
	return f.File.Sync()
}

func (f *watchedFile) Close() error {
	defer f.w.count()
	return f.File.Close()
}

type watchedReader struct {
	io.ReadCloser
	w *watchedFS
}

func (r *watchedReader) Read(b []byte) (int, error) {
	defer r.w.count()
	return r.ReadCloser.Read(b[:min(len(b), watchPiece)])
}

// unwatched returns the reader of the underlying file system, which may have more methods.
func unwatched(r io.Reader) io.Reader {
	if w, ok := r.(*watchedReader); ok {
		return w.ReadCloser
	}
	return r
}
