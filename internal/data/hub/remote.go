package hub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// RemoteHeader reads the header of a GGUF file from the Hub, without downloading its weights. It returns nil if the file is on this machine.
// Unlike a download, the result is not verified, and its tensors must not be read concurrently.
func (m *Model) RemoteHeader(ctx context.Context) (*gguf.Reader, error) {
	r := m.repo
	if r == nil || !slices.ContainsFunc(gguf.Parts(m.ggufName), func(part string) bool { return !exists(r.snapshot(part)) }) {
		return nil, nil
	}
	return gguf.OpenWith(m.ggufName, func(name string) (gguf.Source, int64, error) {
		if !r.lists(name) {
			return nil, 0, errors.Join(fmt.Errorf("%s is missing", name), r.unlisted)
		}
		return &remoteFile{get: func(from int64) (*http.Response, error) { return r.getFile(ctx, name, from) }}, r.files[name].Size, nil
	})
}

// remoteFile reads parts of a file on the Hub. Consecutive reads share a request.
type remoteFile struct {
	get  func(from int64) (*http.Response, error)
	body io.ReadCloser // nil before the first read
	at   int64         // the offset of the next byte of body
}

func (f *remoteFile) ReadAt(p []byte, offset int64) (n int, err error) {
	if f.body == nil || f.at != offset {
		if err := f.Close(); err != nil {
			return 0, err
		}
		resp, err := f.get(offset)
		if err != nil {
			return 0, err
		}
		f.body, f.at = resp.Body, offset
		if resp.StatusCode != http.StatusPartialContent { // the server has ignored the offset
			if f.at, err = io.CopyN(io.Discard, f.body, offset); err != nil {
				return 0, interrupted(err)
			}
		}
	}
	n, err = io.ReadFull(f.body, p)
	f.at += int64(n)
	if err != nil {
		return n, interrupted(err)
	}
	return n, nil
}

func interrupted(err error) error {
	return retry.Transient(fmt.Errorf("the download was interrupted: %w; try again", err))
}

func (f *remoteFile) Close() (err error) {
	if f.body != nil {
		err, f.body = f.body.Close(), nil
	}
	return err
}
