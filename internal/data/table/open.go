package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// mapBytes is the size from which a file is memory-mapped, so that a large table needs no heap memory. A smaller file is read
// into memory, so that other processes can safely modify it meanwhile.
const mapBytes = 256 << 20

// Open opens the table in a file, which may be compressed. Temporary files are created in the directory tmp. Every
// goroutine that reads fields must do so inside [Guard].
func Open(ctx context.Context, path, tmp string, o Options) (*Table, error) {
	if err := CheckFile(path, o); err != nil {
		return nil, err
	}
	f, err := compressed.Open(ctx, path, tmp, limitLines)
	if err != nil {
		return nil, err
	}
	if head := make([]byte, len(parquetMagic)); !o.Released {
		if _, err := f.ReadAt(head, 0); err == nil && string(head) == parquetMagic {
			return decodeParquet(ctx, f, path, tmp, o)
		}
	}
	b, unmap, err := content(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if unmap == nil { // later changes of the file don't matter
		if err := f.Close(); err != nil {
			return nil, err
		}
		return parse(ctx, b, path, tmp, o)
	}
	release := func() error { return errors.Join(unmap(), f.Close()) }
	unchanged, err := watch(f, path)
	if err != nil {
		return nil, errors.Join(err, release())
	}
	var t *Table
	err = Guard(func() (err error) {
		t, err = parse(ctx, b, path, tmp, o)
		return err
	})
	if err != nil {
		return nil, errors.Join(cmp.Or(unchanged(), err), release())
	}
	t.release, t.unchanged = release, unchanged
	return t, nil
}

// decodeParquet decodes a Parquet file page by page, and closes it.
func decodeParquet(ctx context.Context, f *os.File, path, tmp string, o Options) (*Table, error) {
	defer f.Close() // only read from
	unchanged, err := watch(f, path)
	if err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	t := &Table{name: path, version: o.Numerics}
	if err := t.parseParquet(ctx, f, size, tmp, o); err != nil {
		return nil, cmp.Or(unchanged(), fmt.Errorf("%s: %w", path, err))
	}
	if err := unchanged(); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// watch returns a function that fails if the file has been modified since the call. path is used in the message.
func watch(f *os.File, path string) (unchanged func() error, err error) {
	before, err := f.Stat()
	return func() error {
		now, err := f.Stat()
		if err == nil && (now.Size() != before.Size() || !now.ModTime().Equal(before.ModTime())) {
			err = fmt.Errorf("%s was modified while it was being read (try again once it is complete)", path)
		}
		return err
	}, err
}

// Guard calls use, which reads table fields. If a memory-mapped file cannot be paged in, because it was truncated or the disk
// failed, Guard returns an error instead of letting the process crash.
func Guard(use func() error) error { return parallel.Guard(use) }

// content returns the bytes of a file. unmap frees them; it is nil if the file was read.
func content(f *os.File) (b []byte, unmap func() error, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	size := info.Size()
	if size > math.MaxInt {
		return nil, nil, fmt.Errorf("%s: %d bytes exceed the address space", f.Name(), size)
	}
	if size >= mapBytes {
		return buffer.Map(f, int(size))
	}
	b, err = readFile(f, int(size))
	return b, nil, err
}

func readFile(f *os.File, size int) ([]byte, error) {
	if err := buffer.Check(int64(size)); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Name(), err)
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if n == size || err == io.EOF { // the file may have shrunk
		err = nil
	}
	return b[:n], err
}
