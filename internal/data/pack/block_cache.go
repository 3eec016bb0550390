package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// blockCache stores a bounded number of blocks in one file of fixed-size entries. An entry is the block number plus one (8
// bytes), followed by the block. A restarted process reuses the entries whose checksums match.
//
// Training reads each sample once per epoch, in a new order each time, so the most recently used block is needed again last. Once
// the file is full, most blocks are therefore never evicted: if a fraction s of the pack fits, the hit rate is s, whereas LRU
// would achieve s²/2. All other blocks rotate through one eighth of the entries, so that the records of one block can be read
// consecutively. After Reader.Localize, all entries may rotate.
type blockCache struct {
	index *Index
	file  atomic.Pointer[os.File]
	size  int64           // length of an entry
	where []atomic.Uint64 // by block: entry number plus one, verified bit and the entry's turn; 0 if not cached

	mu    sync.Mutex // guards writes to the file and the fields below
	owner []int      // by entry, the number of its block, or vacant
	turn  []uint32   // by entry, how many blocks it has held
	free  []int      // stack of vacant entries, lowest on top
	next  int        // the next entry to reuse when none is free
	put   []byte     // write buffer for one entry

	allRotate bool // no entry is resident
	closed    bool
}

const (
	vacant     = -1
	entryHead  = 8
	verified   = 1 << 32 // bit of where, above the entry
	turnBit    = 33      // lowest bit of the turn in where
	maxEntries = 1<<31 - 1
)

// openBlockCache opens or creates the file, for as many blocks as fit into limit bytes.
func openBlockCache(path string, x *Index, limit int64) (*blockCache, error) {
	s := &blockCache{index: x, size: entryHead + int64(x.longestBlock()), where: make([]atomic.Uint64, len(x.Blocks))}
	n := int(min(limit/s.size, int64(len(x.Blocks)), maxEntries))
	if n < 1 {
		return nil, fmt.Errorf("%s: a cache limit of %d bytes is smaller than one block (%d bytes)", path, limit, s.size)
	}
	s.owner, s.turn = make([]int, n), make([]uint32, n)
	f, err := files.OpenStoredFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	s.file.Store(f)
	paging.ReadsAtRandom(f)
	if err = f.Truncate(int64(n) * s.size); err == nil {
		err = s.restore()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return s, nil
}

// restore indexes the blocks cached by an earlier process.
func (s *blockCache) restore() error {
	head := make([]byte, entryHead)
	for place := len(s.owner) - 1; place >= 0; place-- {
		if _, err := s.file.Load().ReadAt(head, int64(place)*s.size); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		b := binary.LittleEndian.Uint64(head)
		s.owner[place] = vacant
		if b >= 1 && b <= uint64(len(s.where)) && s.where[b-1].Load() == 0 {
			s.owner[place] = int(b - 1)
			s.where[b-1].Store(s.entry(place))
		} else {
			s.free = append(s.free, place)
		}
	}
	s.next = s.resident()
	return nil
}

// entry returns the value of where for the unverified block in an entry.
func (s *blockCache) entry(place int) uint64 {
	return uint64(place+1) | uint64(s.turn[place])<<turnBit
}

// resident returns the number of entries that are never evicted.
func (s *blockCache) resident() int {
	if s.allRotate {
		return 0
	}
	return len(s.owner) - (len(s.owner)+7)/8
}

// rotateAll sets whether the oldest of all blocks is evicted.
func (s *blockCache) rotateAll(all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if all != s.allRotate {
		s.allRotate = all
		s.next = s.resident()
	}
}

// placeOf returns the number of the entry in a value of where.
func placeOf(entry uint64) int64 { return int64(uint32(entry)) - 1 }

// offset returns the offset of record i in the file.
func (s *blockCache) offset(entry uint64, i int) int64 {
	return placeOf(entry)*s.size + entryHead + s.index.inBlock(i)
}

func (s *blockCache) prefetch(i int) {
	if at := s.where[i/s.index.PerBlock].Load(); at&verified != 0 {
		paging.WillNeed(s.file.Load(), s.offset(at, i), s.index.span(i, 1))
	}
}

func (s *blockCache) record(i int, rec []byte) (here bool) {
	b := i / s.index.PerBlock
	at := s.where[b].Load()
	if at&verified == 0 {
		return false
	}
	_, err := s.file.Load().ReadAt(rec, s.offset(at, i))
	return err == nil && s.where[b].Load() == at // false if the block was evicted meanwhile
}

func (s *blockCache) block(b int, dst []byte) error {
	at := s.where[b].Load()
	if at == 0 {
		return fmt.Errorf("%s: block %d: %w", s.file.Load().Name(), b, fs.ErrNotExist)
	}
	_, err := s.file.Load().ReadAt(dst, placeOf(at)*s.size+entryHead)
	if err == nil {
		err = s.index.check(b, dst)
	}
	if err == nil {
		s.where[b].CompareAndSwap(at, at|verified)
		return nil
	}
	s.drop(b, at)
	return fmt.Errorf("%s: %w", s.file.Load().Name(), err)
}

// drop evicts a corrupt block.
func (s *blockCache) drop(b int, at uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.where[b].CompareAndSwap(at, 0) {
		place := int(placeOf(at))
		s.owner[place] = vacant
		s.free = append(s.free, place)
	}
}

func (s *blockCache) wants(b int) bool {
	if s.where[b].Load() != 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.free) > 0
}

func (s *blockCache) keep(b int, block []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.where[b].Load() != 0 {
		return nil // another goroutine has stored it
	}
	place := s.makeRoom()
	s.turn[place]++
	s.put = append(binary.LittleEndian.AppendUint64(s.put[:0], uint64(b)+1), block...)
	if _, err := s.file.Load().WriteAt(s.put, int64(place)*s.size); err != nil {
		s.free = append(s.free, place)
		if !disk.IsFull(err) && !s.closed {
			s.reopen()
		}
		return err
	}
	s.owner[place] = b
	s.where[b].Store(s.entry(place) | verified)
	return nil
}

// reopen replaces a descriptor that may not have outlived the restart of its server. The garbage collector closes the
// old one, which other goroutines may still use.
func (s *blockCache) reopen() {
	f, err := files.OpenStoredFile(s.file.Load().Name(), os.O_RDWR, 0)
	if err != nil { // the next write fails too, and tries again
		return
	}
	paging.ReadsAtRandom(f)
	s.file.Store(f)
	for b := range s.where {
		s.where[b].And(^uint64(verified))
	}
}

// makeRoom returns a vacant entry.
func (s *blockCache) makeRoom() int {
	if n := len(s.free); n > 0 {
		place := s.free[n-1]
		s.free = s.free[:n-1]
		return place
	}
	place := s.next
	if s.next++; s.next == len(s.owner) {
		s.next = s.resident()
	}
	s.where[s.owner[place]].Store(0)
	s.owner[place] = vacant
	return place
}

func (s *blockCache) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.file.Load().Close()
}
