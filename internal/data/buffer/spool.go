package buffer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	maxSpool   = 1 << 40  // bytes
	spoolChunk = 32 << 20 // bytes that are written between two looks at the disk
	keptFree   = 4 * spoolChunk
)

// Spool copies the rest of r to a temporary file in dir, which disappears when it is closed. It fails before the disk
// is full. size is the number of bytes that it has copied, also after an error.
func Spool(ctx context.Context, r io.Reader, dir string) (temp *os.File, size int64, err error) {
	return spool(ctx, r, cmp.Or(dir, os.TempDir()), disk.Free)
}

func spool(ctx context.Context, r io.Reader, dir string, free func(string) (int64, bool)) (*os.File, int64, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, 0, err
	}
	temp, err := files.Scratch(dir)
	if err != nil {
		return nil, 0, err
	}
	for size := int64(0); ; {
		n, err := io.CopyN(temp, r, spoolChunk)
		size += n
		if err == io.EOF {
			return temp, size, nil
		}
		switch left, known := free(dir); {
		case err != nil:
		case size > maxSpool:
			err = fmt.Errorf("it has more than the limit of %d GiB", maxSpool>>30)
		case known && left < keptFree:
			err = fmt.Errorf("its temporary copy would leave less than %d MiB free in %s "+
				"(free some space, or set DLNODE_DATA to a larger disk)", keptFree>>20, dir)
		default:
			err = ctx.Err()
		}
		if err != nil {
			return nil, size, errors.Join(err, temp.Close())
		}
	}
}
