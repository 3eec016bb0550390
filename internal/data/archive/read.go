package archive

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// at returns the path of a member of a directory.
func (f *Files) at(m Member) string { return filepath.Join(f.Path, filepath.FromSlash(m.Name)) }

// Title returns the name of a member for use in error messages.
func (f *Files) Title(m Member) string {
	if f.dir {
		return f.at(m)
	}
	return f.Path + ": " + m.Name
}

// Read returns the content of a member, which must not exceed limit bytes. Errors are prefixed with the member's title.
func (f *Files) Read(m Member, limit int64) ([]byte, error) {
	b, err := f.read(m, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Title(m), files.WithoutPath(err))
	}
	return b, nil
}

func (f *Files) read(m Member, limit int64) ([]byte, error) {
	if m.Size > limit {
		return nil, fmt.Errorf("size is %d bytes, the limit is %d", m.Size, limit)
	}
	if f.data != nil { // List has checked the size
		b := make([]byte, m.Size)
		n, err := f.data.ReadAt(b, m.offset)
		if n == len(b) {
			err = nil
		}
		return b, err
	}
	in, err := f.Open(m)
	if err != nil {
		return nil, err
	}
	defer in.Close() // only read from
	b, err := io.ReadAll(io.LimitReader(in, m.Size+1))
	if err == nil && int64(len(b)) != m.Size {
		err = fmt.Errorf("read %d bytes, but the listed size is %d", len(b), m.Size)
	}
	return b, err
}

// Head returns the first n bytes of a member, or all of a shorter one.
func (f *Files) Head(m Member, n int) ([]byte, error) {
	b := make([]byte, min(int64(n), m.Size))
	in, err := f.Open(m)
	if err != nil {
		return nil, err
	}
	defer in.Close() // only read from
	_, err = io.ReadFull(in, b)
	return b, err
}

// Open opens a member for sequential reading.
func (f *Files) Open(m Member) (io.ReadCloser, error) {
	if f.data != nil {
		return io.NopCloser(io.NewSectionReader(f.data, m.offset, m.Size)), nil
	}
	if z, ok := f.zips[m.Name]; ok {
		if z.Flags&1 != 0 {
			return nil, errors.New("the member is encrypted")
		}
		return z.Open()
	}
	return os.Open(f.at(m))
}
