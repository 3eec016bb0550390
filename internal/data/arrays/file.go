package arrays

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// A File reads the rows of an .npy file in any order. Unless it is mapped, its pages do not count as memory of the
// process. Rows and Prefetch are safe for concurrent use.
type File struct {
	Header

	file  *os.File
	start int64  // offset of the first row
	held  []byte // all rows of an array in Fortran order

	mapped   []byte // the whole file, or nil
	unmap    func() error
	isClosed atomic.Bool // the mapped addresses may have another use
}

// OpenFile opens an .npy file. It loads the array if that is in Fortran order.
func OpenFile(path string) (*File, error) {
	file, err := files.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	f := &File{file: file}
	if err := f.open(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (f *File) open() error {
	r := &Reader{Header: Header{Name: f.file.Name(), Rounds: true}, in: bufio.NewReader(f.file)}
	if err := r.header(); err != nil {
		return fmt.Errorf("%s: offset %d: %w", r.Name, r.offset, err)
	}
	f.Header, f.start = r.Header, r.offset
	if err := f.checkSize(); err != nil {
		return err
	}
	if r.pending > 0 {
		return f.transpose(r)
	}
	return nil
}

// Map maps the file if it has at most limit bytes, which saves a system call for each read. It returns the number of
// bytes that it has mapped. A file that cannot be mapped is only slower.
func (f *File) Map(limit int64) int64 {
	const anySize = 1 << 40
	size := f.start + f.bytes()
	limited := memlimit.Check(0, anySize) != nil // then the model needs the address space
	if !paging.Maps || limited || f.held != nil || size > limit {
		return 0
	}
	if mapped, unmap, err := paging.Map(f.file, int(size)); err == nil {
		f.mapped, f.unmap = mapped, unmap
	}
	return int64(len(f.mapped))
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

// Rows returns the bytes of n rows, which the caller must not modify. They may be in *buf, which grows as needed.
// If a mapped file is truncated, the rest of its last page reads as zeros.
func (f *File) Rows(first, n int, buf *[]byte) ([]byte, error) {
	size := f.RowBytes()
	if f.held != nil {
		return f.held[first*size:][:n*size], nil
	}
	if len(*buf) < n*size {
		*buf = make([]byte, n*size)
	}
	rows, at := (*buf)[:n*size], f.offsetOf(first)
	if f.copyMapped(rows, at) {
		return rows, nil
	}
	if read, err := f.file.ReadAt(rows, at); err != nil {
		return nil, fmt.Errorf("%s: row %d: %w", f.Name, first+read/size, truncated(err))
	}
	return rows, nil
}

func (f *File) offsetOf(row int) int64 { return f.start + int64(row)*int64(f.RowBytes()) }

// copyMapped reports whether it has filled dst from the mapping. After a fault, reading the file gives the cause.
func (f *File) copyMapped(dst []byte, at int64) (ok bool) {
	if f.mapped == nil || f.isClosed.Load() {
		return false
	}
	src := f.mapped[at:]
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { ok = recover() == nil }() // QEMU reports a fault without its address, like a nil dereference
	copy(dst, src)
	return true
}

// cachedBytes is the size up to which a file that was read once is assumed to stay in the page cache.
const cachedBytes = 256 << 20

// Prefetch starts loading a row, from the disk or into the processor's cache.
func (f *File) Prefetch(row int) {
	switch at, size := f.offsetOf(row), f.RowBytes(); {
	case f.mapped != nil:
		kernel.PrefetchNow(f.mapped[at:][:size])
	case f.held == nil && f.bytes() > cachedBytes:
		paging.WillNeed(f.file, at, int64(size))
	}
}

// Close closes the file. Further calls do nothing.
func (f *File) Close() error {
	switch {
	case f.isClosed.Swap(true):
		return nil
	case f.mapped != nil:
		return errors.Join(f.unmap(), f.file.Close())
	}
	return f.file.Close()
}
