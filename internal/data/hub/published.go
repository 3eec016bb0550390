package hub

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A machine that has a published model in its cache can tell another one where the pieces of some weights are on the
// Hub. It names only public files, and no credentials: see [Locate], and [Published.Open] for the other machine.

// Published is a public safetensors file on the Hub, with some of its pieces. Its JSON form is a message to hosts.
type Published struct {
	Endpoint string
	Model    string // OWNER/NAME
	Commit   string
	File     string
	Pieces   []Piece // in the order of the file
}

// A Piece is the place of a piece, as package pieces defines it, in a file.
type Piece struct {
	Sum    [32]byte
	Offset int64
	Len    int // in elements

	Stored, Hashed floats.Type // of the elements in the file, and of the bytes that Sum covers
}

// Wanted says which pieces Locate looks for.
type Wanted interface {
	// MayHave reports whether a tensor of so many elements may have a wanted piece.
	MayHave(elements int) bool
	// Has reports whether a piece is wanted.
	Has(sum [32]byte) bool
}

// Locate finds pieces in the cached files of a model OWNER/NAME. It finds none unless the model [IsPublic], and asks
// the Hub that only if the cache has any.
func Locate(ctx context.Context, model string, wanted Wanted) (all []Published, err error) {
	s, err := readSettings()
	if err != nil || !isRepository(model) || s.endpoint.RawQuery != "" { // a query may be a credential
		return nil, err
	}
	r := newRepository(model, s, dataset.Env{Log: slog.New(slog.DiscardHandler)})
	endpoint := url.URL{Scheme: s.endpoint.Scheme, Host: s.endpoint.Host, Path: s.endpoint.Path}
	commits, err := os.ReadDir(r.snapshot(""))
	for _, commit := range commits {
		if r.commit = commit.Name(); !commitPattern.MatchString(r.commit) {
			continue
		}
		err = errors.Join(err, fs.WalkDir(os.DirFS(r.snapshot("")), ".", func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".safetensors" {
				return err
			}
			found, err := piecesIn(ctx, files.Root(r.snapshot("")), name, wanted)
			if len(found) > 0 {
				all = append(all, Published{endpoint.String(), model, r.commit, name, found})
			}
			return err
		}))
	}
	if all == nil || !r.isPublic(ctx) {
		all = nil
	}
	return all, files.IgnoreMissing(err)
}

func isRepository(name string) bool {
	parts := modelName.FindStringSubmatch(name)
	return parts != nil && parts[2] == ""
}

func isPlainFloat(t floats.Type) bool {
	return slices.Contains([]floats.Type{floats.F32, floats.BF16, floats.F16}, t)
}

// piecesIn returns the wanted pieces of a safetensors file. It has one tensor in memory at a time.
func piecesIn(ctx context.Context, dir files.Root, name string, wanted Wanted) (found []Piece, err error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() // read-only
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	entries, err := safetensors.ReadHeader(f, info.Size(), false)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for _, e := range entries {
		if !isPlainFloat(e.DType) || !wanted.MayHave(e.DType.Len(e.Size)) {
			continue
		}
		values := floats.Make(e.DType, e.DType.Len(e.Size))
		if err := errors.Join(context.Cause(ctx), values.Read(io.NewSectionReader(f, e.Offset, e.Size))); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		index := pieces.Index{e.Name: {Values: values}}
		index.Hash(nil)
		hashed, offset := index[e.Name], e.Offset
		for i, piece := range pieces.Cut(values, hashed.DType) {
			if wanted.Has(hashed.Sums[i]) {
				found = append(found, Piece{hashed.Sums[i], offset, piece.Len(), e.DType, hashed.DType})
			}
			offset += e.DType.Bytes(piece.Len())
		}
	}
	return found, nil
}
