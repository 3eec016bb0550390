package arrays

import (
	"bufio"
	"errors"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// A File reads the rows of an .npy file in any order. It does not map the file, whose pages therefore do not count as
// memory of the process. Rows and Prefetch are safe for concurrent use.
type File struct {
	Header

	file  *os.File
	start int64  // offset of the first row
	held  []byte // all rows, if they are in memory
}

// OpenFile opens an .npy file. It loads the array if that has at most hold bytes, or is in Fortran order.
func OpenFile(path string, hold int64) (*File, error) {
	file, err := files.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	f := &File{file: file}
	if err := f.open(hold); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (f *File) open(hold int64) (err error) {
	r := &Reader{Header: Header{Name: f.file.Name(), Rounds: true}, in: bufio.NewReader(f.file)}
	if err := r.header(); err != nil {
		return fmt.Errorf("%s: offset %d: %w", r.Name, r.offset, err)
	}
	f.Header, f.start = r.Header, r.offset
	if err := f.checkSize(); err != nil {
		return err
	}
	switch {
	case r.pending > 0:
		return f.transpose(r)
	case f.bytes() <= hold:
		f.held, err = f.Rows(0, f.Shape[0], new([]byte))
	}
	return err
}

// checkSize returns an error unless the file has exactly the rows that its header declares.
func (f *File) checkSize() error {
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	size := info.Size() - f.start
	if rows := size / int64(f.RowBytes()); rows < int64(f.Shape[0]) {
		return fmt.Errorf("%s: %w after %d of %d rows", f.Name, errTruncated, rows, f.Shape[0])
	}
	if size > f.bytes() {
		return fmt.Errorf("%s: trailing bytes after the last row", f.Name)
	}
	return nil
}

// transpose loads an array in Fortran order, which is in memory twice meanwhile.
func (f *File) transpose(r *Reader) error {
	if err := checkFortranMemory(2 * f.bytes()); err != nil {
		return fmt.Errorf("%s: %w", f.Name, err)
	}
	f.held = make([]byte, 0, f.bytes())
	for range f.Shape[0] {
		if err := r.Next(); err != nil {
			return err
		}
		f.held = append(f.held, r.Sample...)
	}
	return nil
}

// RowBytes returns the size of a row.
func (f *File) RowBytes() int { return f.Width() * f.element.Size }

func (f *File) bytes() int64 { return int64(f.Shape[0]) * int64(f.RowBytes()) }

// Held returns the number of bytes that are in memory.
func (f *File) Held() int64 { return int64(len(f.held)) }

// Rows returns the bytes of n rows, which the caller must not modify. They may be in *buf, which grows as needed.
func (f *File) Rows(first, n int, buf *[]byte) ([]byte, error) {
	size := f.RowBytes()
	if f.held != nil {
		return f.held[first*size:][:n*size], nil
	}
	if len(*buf) < n*size {
		*buf = make([]byte, n*size)
	}
	rows := (*buf)[:n*size]
	if read, err := f.file.ReadAt(rows, f.start+int64(first)*int64(size)); err != nil {
		return nil, fmt.Errorf("%s: row %d: %w", f.Name, first+read/size, truncated(err))
	}
	return rows, nil
}

// cachedBytes is the size up to which a file that was read once is assumed to stay in the page cache.
const cachedBytes = 256 << 20

// Prefetch asks the operating system to start loading a row.
func (f *File) Prefetch(row int) {
	if size := int64(f.RowBytes()); f.held == nil && f.bytes() > cachedBytes {
		paging.WillNeed(f.file, f.start+int64(row)*size, size)
	}
}

// Close closes the file.
func (f *File) Close() error { return f.file.Close() }
