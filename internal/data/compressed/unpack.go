package compressed

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Filter wraps decompressed content, so that it can reject a file before all of it is on the disk.
type Filter func(*bufio.Reader) io.Reader

// Open opens a file. If that is compressed, it returns the result of [Unpack].
func Open(ctx context.Context, path, tmp string, filter Filter) (*os.File, error) {
	f, err := files.OpenRegular(path)
	if err != nil {
		return nil, err
	}
	var head [HeadBytes]byte
	if n, _ := f.ReadAt(head[:], 0); !Is(head[:n]) {
		return f, nil // read errors occur again when the caller reads
	}
	temp, err := Unpack(ctx, f, tmp, filter)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return temp, nil
}

// Unpack decompresses a file into a temporary one in the directory tmp, which disappears when it is closed. filter may
// be nil.
func Unpack(ctx context.Context, f io.ReaderAt, tmp string, filter Filter) (*os.File, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	z, err := NewReader(bufio.NewReader(io.NewSectionReader(f, 0, math.MaxInt64)))
	if err != nil {
		return nil, err
	}
	content := io.Reader(z)
	if filter != nil {
		content = filter(z)
	}
	temp, n, err := buffer.Spool(ctx, content, tmp)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the file is truncated")
	}
	if err != nil {
		return nil, fmt.Errorf("offset %d (decompressed): %w", n, err)
	}
	return temp, nil
}
