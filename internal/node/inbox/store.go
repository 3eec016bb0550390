// Package inbox delivers the batches of a feed to a node. It is the counterpart of package outbox.
//
//	the writer ─► its Store ─► the Store of one host ─► the Stores of the others ─► each node's Inbox
//
// The nodes on the writer's machine read its Store. Every other Store mirrors that one: it copies blocks from any Store
// that has them, and deletes those that the writer has deleted. So a block crosses the writer's link once, unless the
// only host that has it is lost.
package inbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Store is a directory of blocks, each named by its first batch. Other processes may add and delete blocks. It is
// safe for concurrent use.
type Store struct {
	dir   string
	end   atomic.Uint64    // of the latest block that was found, where the next one is certain to begin
	added notify.Broadcast // by this process

	rejected atomic.Pointer[string] // why the latest copy was deleted; nil once that is logged
}

// NewStore returns the store that belongs to a directory of checkpoints. It writes nothing.
func NewStore(checkpoints string) *Store { return &Store{dir: rundir.Feed(checkpoints)} }

const blockSuffix = ".block"

func (s *Store) path(first uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%012d%s", first, blockSuffix))
}

// copiesMark is the empty file by which a Mirror tells other processes that the store is not the writer's.
func (s *Store) copiesMark() string { return filepath.Join(s.dir, "mirrored") }

func (s *Store) hasCopies() bool { return files.Exists(s.copiesMark()) }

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

// An entry describes a block without its batches.
type entry struct {
	batches.Header
	Bytes int64
	Fault string `json:",omitempty"` // the text of a faultError, if a Server has found one
}

// stat describes the block that begins with a batch.
func (s *Store) stat(first uint64) (entry, error) {
	start, size, err := readStart(s.path(first))
	if err != nil {
		return entry{}, err
	}
	header, err := batches.DecodeHeader(start)
	if err == nil && header.First != first {
		err = fmt.Errorf("it begins with batch %d", header.First)
	}
	if err != nil {
		return entry{}, s.reject(first, err)
	}
	if header.End > s.end.Load() { // a lost race costs only a listing
		s.end.Store(header.End)
	}
	return entry{Header: header, Bytes: size}, nil
}

// readStart returns the bytes in which a block has its header, and the size of the block.
func readStart(path string) (start []byte, size int64, err error) {
	f, err := files.OpenStored(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	start, err = io.ReadAll(io.LimitReader(f, int64(batches.HeaderBytes)))
	return start, info.Size(), err
}

// find describes the block that has a batch. The error wraps fs.ErrNotExist if there is none.
func (s *Store) find(number uint64) (entry, error) {
	e, missing := s.stat(number)
	if !errors.Is(missing, fs.ErrNotExist) || number == s.end.Load() {
		return e, missing
	}
	firsts, err := s.list()
	if err != nil {
		return entry{}, err
	}
	for i := len(firsts) - 1; i >= 0; i-- {
		if firsts[i] > number {
			continue
		}
		if e, err = s.stat(firsts[i]); err != nil || e.Has(number) {
			return e, err
		}
		break
	}
	return entry{}, missing
}

// await is like find, but waits for the block until ctx ends. Its polling adds about a tenth to a short wait.
func (s *Store) await(ctx context.Context, number uint64) (entry, error) {
	const shortest, longest = 200 * time.Microsecond, 50 * time.Millisecond
	for began := time.Now(); ; {
		added := s.added.Next()
		e, err := s.find(number)
		pause := min(shortest+time.Since(began)/10, longest)
		if !errors.Is(err, fs.ErrNotExist) || !notify.Wait(ctx, added, pause) {
			return e, err
		}
	}
}

// firstMissing returns the first batch from number on that the store lacks.
func (s *Store) firstMissing(number uint64) (uint64, error) {
	for {
		e, err := s.find(number)
		if err != nil {
			return number, files.IgnoreMissing(err)
		}
		number = e.End
	}
}

// Oldest returns the first batch of the oldest block. It reports false if the store is empty.
func (s *Store) Oldest() (number uint64, exists bool, err error) {
	firsts, err := s.list()
	if len(firsts) == 0 {
		return 0, false, err
	}
	return firsts[0], true, err
}

// release deletes the blocks that begin before a batch, and the unfinished copies of killed processes.
func (s *Store) release(keepFrom uint64) error {
	firsts, err := s.list()
	for i := 0; err == nil && i < len(firsts) && firsts[i] < keepFrom; i++ {
		err = files.IgnoreMissing(files.Remove(s.path(firsts[i])))
	}
	return errors.Join(err, files.IgnoreMissing(files.SweepDir(s.dir)))
}

// read returns a block, once it is verified.
func (s *Store) read(e entry, layout *batches.Layout) (*batches.Block, error) {
	data, err := files.ReadStored(s.path(e.First), e.Bytes)
	if err != nil {
		return nil, err
	}
	if fault, isStandIn := decodeStandIn(data); isStandIn {
		return nil, &faultError{s.path(e.First), fault}
	}
	block, err := batches.Decode(data, layout)
	if err == nil && block.Header != e.Header {
		err = errors.New("it has changed while it was read")
	}
	if err == nil {
		err = block.SetPrograms(s.readProgram)
	}
	if err != nil {
		return nil, s.reject(e.First, err)
	}
	return block, nil
}

// Batch returns a batch without waiting for it. The error wraps fs.ErrNotExist if the store lacks it.
func (s *Store) Batch(number uint64, layout *batches.Layout) (*batches.Batch, error) {
	e, err := s.find(number)
	if err != nil {
		return nil, err
	}
	block, err := s.read(e, layout)
	if err != nil {
		return nil, err
	}
	return block.Batch(number), nil
}
