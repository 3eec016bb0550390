// Package inbox delivers the batches of a feed to a node. It is the counterpart of package outbox.
//
//	                     ┌─► the Inbox of a node on the writer's machine
//	the writer ─► Store ─┤
//	                     └─► the client ─► the Relay of a host ─► its node's Inbox ─► a node without a relay
//
// Only the writer's machine stores the feed. Each node asks for the heads of all batches, and for the parts that it
// computes. It verifies them, and keeps them in memory until they are consumed. So nothing is lost with a node: whoever
// takes over its work asks for these parts too.
package inbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Store is the writer's directory of blocks, each named by its first batch. The writer adds and deletes blocks at any
// time. It is safe for concurrent use.
type Store struct {
	dir string
	end atomic.Uint64 // of the latest block that was found, where the next one is certain to begin

	packings sync.Pool // of *packing
	durable  struct {
		sync.Mutex
		from, end uint64 // the blocks of these batches are synced
	}
}

// NewStore returns the store that belongs to a directory of checkpoints. It writes nothing.
func NewStore(checkpoints string) *Store { return &Store{dir: rundir.Feed(checkpoints)} }

const blockSuffix = ".block"

func (s *Store) path(first uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%012d%s", first, blockSuffix))
}

// list returns the first batch of each block, in ascending order.
func (s *Store) list() (firsts []uint64, err error) {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		digits, isBlock := strings.CutSuffix(e.Name(), blockSuffix)
		if first, err := strconv.ParseUint(digits, 10, 64); isBlock && err == nil {
			firsts = append(firsts, first)
		}
	}
	return firsts, files.IgnoreMissing(err)
}

// An outline is a result of batches.ReadOutline, which may be corrupt.
type outline struct {
	First uint64 // by the name of its block
	Path  string // of that block, for messages
	Data  []byte
}

// end returns the batch that follows the block. It reports false if the header is corrupt.
func (o outline) end() (number uint64, isKnown bool) {
	header, err := batches.DecodeHeader(o.Data)
	return header.End, err == nil && header.First == o.First
}

// readOutline reads the block that begins with a batch.
func (s *Store) readOutline(first uint64) (outline, error) {
	o := outline{First: first, Path: s.path(first)}
	f, err := files.OpenStored(o.Path)
	if err != nil {
		return o, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	if err != nil {
		return o, err
	}
	o.Data, err = batches.ReadOutline(io.NewSectionReader(f, 0, info.Size()))
	if end, isKnown := o.end(); isKnown && end > s.end.Load() { // a lost race costs only a listing
		s.end.Store(end)
	}
	return o, err
}

// find reads the block that has a batch. The error wraps fs.ErrNotExist if there is none.
func (s *Store) find(number uint64) (outline, error) {
	o, missing := s.readOutline(number)
	if !errors.Is(missing, fs.ErrNotExist) || number == s.end.Load() {
		return o, missing
	}
	firsts, err := s.list()
	if err != nil {
		return o, err
	}
	if after, _ := slices.BinarySearch(firsts, number+1); after > 0 {
		o, err := s.readOutline(firsts[after-1])
		if end, isKnown := o.end(); err != nil || !isKnown || number < end {
			return o, err
		}
	}
	return o, missing
}

// longestAwait is how long a request waits for a block. The node may want another one by then.
const longestAwait = 100 * time.Millisecond

// await is like find, but waits a moment for the block. Its polling adds about a tenth to a wait.
func (s *Store) await(ctx context.Context, number uint64) (outline, error) {
	const shortestPause = 200 * time.Microsecond
	for began := time.Now(); ; {
		o, err := s.find(number)
		waited := time.Since(began)
		if !errors.Is(err, fs.ErrNotExist) || waited > longestAwait || !notify.Wait(ctx, nil, shortestPause+waited/10) {
			return o, err
		}
	}
}

// An answer with outlines ends after so many blocks, or so many bytes.
const (
	mostOutlines     = 64
	mostOutlineBytes = 1 << 20
)

func (s *Store) outlines(ctx context.Context, number uint64) (all []outline, err error) {
	o, err := s.await(ctx, number)
	if errors.Is(err, fs.ErrNotExist) {
		firsts, err := s.list()
		if len(firsts) > 0 && firsts[0] > number {
			return nil, batches.ErrDeleted
		}
		return nil, err
	}
	for size := 0; err == nil; {
		all, size = append(all, o), size+len(o.Data)
		next, isKnown := o.end()
		if !isKnown || len(all) == mostOutlines || size >= mostOutlineBytes {
			break
		}
		o, err = s.readOutline(next)
	}
	return all, files.IgnoreMissing(err)
}

func (s *Store) values(_ context.Context, pieces []piece) error {
	for len(pieces) > 0 {
		n := slices.IndexFunc(pieces, func(p piece) bool { return p.block != pieces[0].block })
		if n < 0 {
			n = len(pieces)
		}
		if err := s.readPieces(pieces[:n]); errors.Is(err, fs.ErrNotExist) {
			return batches.ErrDeleted
		} else if err != nil {
			return err
		}
		pieces = pieces[n:]
	}
	return nil
}

// readPieces reads pieces of one block.
func (s *Store) readPieces(pieces []piece) error {
	f, err := files.OpenStored(s.path(pieces[0].block))
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	for _, p := range pieces {
		if _, err := f.ReadAt(p.data, p.offset); err != nil && !errors.Is(err, io.EOF) { // its hash shows a truncation
			return err
		}
	}
	return nil
}

func (s *Store) programPath(name batches.Hash) string {
	return filepath.Join(s.dir, fmt.Sprintf("%x.program", name))
}

func (s *Store) program(_ context.Context, name batches.Hash) ([]byte, error) {
	text, err := files.ReadStored(s.programPath(name), program.MaxFileBytes)
	return text, files.IgnoreMissing(err)
}

// Batch returns a batch with all its parts, without waiting for it. The error wraps fs.ErrNotExist if the store lacks
// it.
func (s *Store) Batch(number uint64, layout *batches.Layout) (*batches.Batch, error) {
	ctx := context.Background() // a store needs one only to wait
	o, err := s.find(number)
	if err != nil {
		return nil, err
	}
	block, err := o.decode(layout)
	if err != nil {
		return nil, err
	}
	b := block.Batch(number)
	if err := new(programs).complete(ctx, s, o, b); err != nil {
		return nil, err
	}
	if err = fill(ctx, s, batches.Missing(b.Parts(0, b.Samples))); errors.Is(err, batches.ErrDeleted) {
		err = fs.ErrNotExist
	}
	return b, err
}
