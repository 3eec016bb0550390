package gguf

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Reader is an open GGUF file, or all parts of a split file. Its tensors may be read concurrently.
type Reader struct {
	Metadata Metadata // integers are int, and arrays may also be of bool
	Tensors  []Entry
	files    []Source
}

// Source holds the bytes of a file.
type Source interface {
	io.ReaderAt
	io.Closer
}

// IsFile reports whether a path is a regular file that begins like a GGUF file. The files in Ollama's store have no
// extension.
func IsFile(path string) bool {
	f, _, err := openRegular(path)
	if err != nil {
		return false
	}
	defer f.Close() // read-only
	head := make([]byte, len(magic))
	_, err = f.ReadAt(head, 0)
	return err == nil && string(head) == magic
}

func openRegular(path string) (_ Source, size int64, _ error) {
	f, err := files.OpenRegular(path)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// partName matches the names that llama-gguf-split gives to the parts of a file.
var partName = regexp.MustCompile(`^(.*)-\d{5}-of-(\d{5})\.gguf$`)

// Parts returns the paths of all parts of a split file, given the path of any part. For a file that is not split, it
// returns only path.
func Parts(path string) (all []string) {
	m := partName.FindStringSubmatch(path)
	if m == nil || m[2] == "00000" {
		return []string{path}
	}
	n, _ := strconv.Atoi(m[2]) // it has five digits
	for i := range n {
		all = append(all, fmt.Sprintf("%s-%05d-of-%s.gguf", m[1], i+1, m[2]))
	}
	return all
}

// Open reads the header of a file, and the headers of its other [Parts].
func Open(path string) (*Reader, error) {
	return OpenWith(path, func(part string) (Source, int64, error) {
		if err := files.CheckStored(part); err != nil && !areInOneDirectory(part, path) {
			return nil, 0, err
		}
		return openRegular(part)
	})
}

// areInOneDirectory reports whether two paths lead to the same directory. The user has named only one part of a split
// file, so a link to another part must lead to where that one is.
func areInOneDirectory(a, b string) bool {
	a, errA := files.Resolve(a)
	b, errB := files.Resolve(b)
	return errA == nil && errB == nil && filepath.Dir(a) == filepath.Dir(b)
}

// An Opener returns a file and its size.
type Opener func(path string) (Source, int64, error)

// OpenWith is like [Open], for files that need not be on this machine.
func OpenWith(path string, open Opener) (*Reader, error) {
	r, parts := &Reader{}, Parts(path)
	for i, part := range parts {
		if err := r.add(open, part, i, len(parts)); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	seen := map[string]bool{}
	for _, e := range r.Tensors {
		if seen[e.Name] {
			return nil, errors.Join(fmt.Errorf("%s: the tensor %.100q occurs twice", path, e.Name), r.Close())
		}
		seen[e.Name] = true
	}
	return r, nil
}

// add opens the i-th part of a split file. The first part has the metadata.
func (r *Reader) add(open Opener, path string, i, parts int) error {
	f, size, err := open(path)
	if err != nil {
		return err
	}
	r.files = append(r.files, f)
	m, entries, err := parse(f, size)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	number, _ := m["split.no"].(int)
	if count, _ := m["split.count"].(int); number != i || max(count, 1) != parts {
		return fmt.Errorf("%s is part %d of %d, unlike its name says (keep the names of all parts, which end like -00001-of-00002.gguf)", path, number+1, max(count, 1))
	}
	if i == 0 {
		r.Metadata = m
	}
	r.Tensors = append(r.Tensors, entries...)
	return nil
}

// Close closes the files.
func (r *Reader) Close() (err error) {
	for _, f := range r.files {
		err = errors.Join(err, f.Close())
	}
	return err
}

// Fields reads the values of some metadata, and collects the errors.
type Fields struct {
	Metadata Metadata
	Prefix   string // of the keys
	Read     map[string]bool
	Err      error
	rejected int
}

// Under returns the fields whose keys have a prefix.
func (m Metadata) Under(prefix string) *Fields {
	return &Fields{Metadata: m, Prefix: prefix, Read: map[string]bool{}}
}

// Has reports whether a key has a value.
func (f *Fields) Has(key string) bool { return f.Metadata[f.Prefix+key] != nil }

// maxErrors limits the message about a corrupt file, and the time to write it.
const maxErrors = 10

// Reject records an error about a key, unless there are many already.
func (f *Fields) Reject(key, format string, args ...any) {
	if f.rejected++; f.rejected <= maxErrors {
		f.Err = errors.Join(f.Err, fmt.Errorf("%s%.100s: %s", f.Prefix, key, fmt.Sprintf(format, args...)))
	}
}

// Get returns the value of a key, or a fallback if the key is absent. A value of another type is an error.
func Get[T any](f *Fields, key string, fallback T) T {
	f.Read[f.Prefix+key] = true
	v, ok := f.Metadata[f.Prefix+key].(T)
	if ok {
		return v
	}
	if f.Has(key) {
		f.Reject(key, "got a value of the type %T, want %T", f.Metadata[f.Prefix+key], v)
	}
	return fallback
}

// Need returns the value of a required key. An absent key or a value of another type is an error.
func Need[T any](f *Fields, key string) (zero T) {
	if !f.Has(key) {
		f.Reject(key, "missing")
	}
	return Get(f, key, zero)
}
