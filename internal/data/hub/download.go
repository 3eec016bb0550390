package hub

import (
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// lock waits for the lock of a blob. On a file system without locks, it returns at once: concurrent downloads write the same bytes
// at the same offsets.
func (r *repository) lock(ctx context.Context, path, name string) (io.Closer, error) {
	for waits := 0; ; waits++ {
		lock, err := files.Lock(path, os.O_CREATE)
		if errors.Is(err, errors.ErrUnsupported) {
			return lock, nil
		} else if !errors.Is(err, files.ErrLocked) {
			return lock, err
		}
		if waits == 20 {
			r.env.Log.Info("waiting for another process that is downloading the file", "model", r.id, "file", name)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// download writes a verified file to blob. It resumes an interrupted download, and retries for as long as each attempt gets further.
func (r *repository) download(ctx context.Context, name string, f file, blob string) error {
	part, err := os.OpenFile(blob+".incomplete", os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer part.Close() // synced before it is renamed
	have, err := part.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	for resumed := have > 0; ; resumed = false {
		for have < f.Size {
			before := have
			if have, err = r.receive(ctx, name, f.Size, part, have); err != nil && (have <= before || ctx.Err() != nil) {
				return err
			}
		}
		if err = f.verify(part); err == nil {
			break
		}
		if have = 0; part.Truncate(0) != nil || !resumed {
			return err
		}
	}
	if err := errors.Join(part.Sync(), part.Close()); err != nil {
		return err
	}
	return os.Rename(part.Name(), blob)
}

// receive requests a file from offset have, writes it to part, and returns the offset that it has reached.
func (r *repository) receive(ctx context.Context, name string, size int64, part io.WriterAt, have int64) (int64, error) {
	resp, err := r.getFile(ctx, name, have)
	if err != nil {
		return have, err
	}
	defer resp.Body.Close() // only read from
	if resp.StatusCode != http.StatusPartialContent {
		have = 0
	}
	for have < size && err == nil {
		var n int64
		n, err = io.CopyN(io.NewOffsetWriter(part, have), resp.Body, min(size-have, 256<<10))
		if have += n; r.env.Progress != nil {
			r.env.Progress(dataset.Progress{Doing: "fetching", Source: r.id, File: name, Done: have, Total: size})
		}
	}
	if err != nil {
		err = fmt.Errorf("interrupted after %d of %d bytes; the same command resumes the download: %w", have, size, err)
		if !errors.As(err, new(*fs.PathError)) && ctx.Err() == nil {
			err = TransientError{error: err}
		}
	}
	return have, err
}

// getFile requests a file of the commit from an offset.
func (r *repository) getFile(ctx context.Context, name string, from int64) (*http.Response, error) {
	return r.get(ctx, r.endpoint.JoinPath(r.id, "resolve", r.commit, (&url.URL{Path: name}).EscapedPath()).String(), from, r.timeout)
}

// verify compares content with the file's checksum.
func (f file) verify(content io.ReaderAt) error {
	h := sha256.New()
	if f.SHA256 == "" {
		h = sha1.New()
		fmt.Fprintf(h, "blob %d\x00", f.Size)
	}
	if _, err := io.Copy(h, io.NewSectionReader(content, 0, f.Size+1)); err != nil {
		return err
	}
	if got := hex.EncodeToString(h.Sum(nil)); got != f.checksum() {
		return fmt.Errorf("the download is corrupt: its checksum is %s, expected %s", got, f.checksum())
	}
	return nil
}
