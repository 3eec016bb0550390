package hub

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// publishedWait is the longest that a PieceReader waits for data. It tries nothing twice, since there is another source.
const publishedWait = 10 * time.Second

// A PieceReader reads the pieces of a Published. It interprets nothing else of the file, and writes nothing.
type PieceReader struct {
	file interface {
		io.ReaderAt
		io.Closer
	}
}

// Open returns a reader of this machine's cached file, or else of the one on the Hub. It sends no credentials.
func (p Published) Open(ctx context.Context) (*PieceReader, error) {
	s, err := readSettings()
	if err != nil {
		return nil, err
	}
	s.endpoint, err = url.Parse(p.Endpoint)
	isName := fs.ValidPath(p.File) && filepath.IsLocal(p.File)
	if err != nil || !isRepository(p.Model) || !commitPattern.MatchString(p.Commit) || !isName {
		return nil, fmt.Errorf("invalid address of a published file: %.200q", []string{p.Model, p.Commit, p.File})
	}
	s.token, s.endpoint.User, s.retries, s.timeout = "", nil, 0, min(s.timeout, publishedWait)
	r := newRepository(p.Model, s, dataset.Env{Log: slog.New(slog.DiscardHandler)})
	r.commit = p.Commit
	if exists(r.snapshot(p.File)) {
		f, err := files.Root(r.snapshot("")).Open(p.File)
		return &PieceReader{f}, err
	}
	get := func(from int64) (*http.Response, error) {
		resp, err := r.getFile(ctx, p.File, from)
		if err == nil && resp.StatusCode != http.StatusPartialContent { // each gap would cost all that is before it
			_ = resp.Body.Close() // it has failed already
			return nil, fmt.Errorf("%s sends no parts of files", s.endpoint.Redacted())
		}
		return resp, err
	}
	return &PieceReader{&remoteFile{get: get}}, nil
}

// Read returns the bytes that a piece's Sum should cover. The caller verifies them.
func (r *PieceReader) Read(p Piece) ([]byte, error) {
	if !isPlainFloat(p.Stored) || !isPlainFloat(p.Hashed) || p.Len < 0 || p.Len > p.Hashed.Len(pieces.Bytes) {
		return nil, fmt.Errorf("invalid piece of %d elements", p.Len)
	}
	stored, hashed := floats.Make(p.Stored, p.Len), floats.Make(p.Hashed, p.Len)
	if err := stored.Read(io.NewSectionReader(r.file, p.Offset, p.Stored.Bytes(p.Len))); err != nil {
		return nil, err
	}
	stored.CopyTo(hashed) // if that is not exact, the hash differs
	return hashed.Bytes(), nil
}

// Close ends the reading.
func (r *PieceReader) Close() error { return r.file.Close() }
