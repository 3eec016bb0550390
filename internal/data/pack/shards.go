package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// shards stores all blocks in the shard files of a pack. Blocks that have not been downloaded yet are holes in the files.
type shards struct {
	r     *Reader
	index *Index
	files []atomic.Pointer[shardFile]

	flag    int                                         // of os.OpenFile
	prepare func(x *Index, shard int, f *os.File) error // is called for each file that is opened

	mapped  mapping
	trusted bool // see Reader.Trust

	mu     sync.Mutex // guards closed, and the replacement of files
	closed bool
}

// shardFile is an open file of a shard, with what is known about its content.
type shardFile struct {
	*os.File
	seen     []atomic.Uint32 // one bit per verified block
	reopened bool            // it follows a failed read, and is neither trusted nor mapped
}

func newShards(r *Reader) *shards { return &shards{r: r, index: r.index} }

// open opens the files with the flags of [os.OpenFile], and calls prepare for each.
func (s *shards) open(flag int, prepare func(x *Index, shard int, f *os.File) error) error {
	s.flag, s.prepare = flag, prepare
	for n := range s.index.shards() {
		f, err := s.openFile(n)
		if err != nil {
			return err
		}
		s.files = append(s.files, atomic.Pointer[shardFile]{})
		s.files[n].Store(s.newFile(n, f, false))
	}
	return nil
}

func (s *shards) openFile(n int) (*os.File, error) {
	f, err := openShard(filepath.Join(s.r.dir, shardName(n)), s.flag)
	if err != nil {
		return nil, err
	}
	paging.ReadsAtRandom(f)
	if err := s.prepare(s.index, n, f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (s *shards) newFile(n int, f *os.File, reopened bool) *shardFile {
	blocks := s.index.shardRecords(n)/s.index.PerBlock + 1
	return &shardFile{f, make([]atomic.Uint32, blocks/32+1), reopened}
}

// reopen replaces the file of shard n after an error, since its server may have restarted, or the file may have been
// copied again. All its blocks must then be verified again. The garbage collector closes the old descriptor, which
// other goroutines may still use.
func (s *shards) reopen(n int, failed *shardFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.files[n].Load() != failed {
		return
	}
	f, err := s.openFile(n)
	if err != nil { // the next read reports the outage
		f = failed.File
	}
	s.files[n].Store(s.newFile(n, f, true))
}

// openShard opens a file of packed data, which may be a link like any data, or of a cache, which is written.
func openShard(path string, flag int) (*os.File, error) {
	if flag == os.O_RDONLY {
		return files.OpenRegular(path)
	}
	return files.OpenStoredFile(path, flag, 0o666)
}

// checkShard checks the length and the header of the file of shard s.
func checkShard(x *Index, s int, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if want := x.shardBytes(s); info.Size() != want {
		return fmt.Errorf("%s: %d bytes, want %d", f.Name(), info.Size(), want)
	}
	head := make([]byte, headerSize)
	if _, err := f.ReadAt(head, 0); err != nil {
		return fmt.Errorf("%s: offset 0: %w", f.Name(), err)
	}
	for i, want := range x.header(s) {
		if head[i] != want {
			return fmt.Errorf("%s: offset %d: shard header byte is 0x%02x, want 0x%02x", f.Name(), i, head[i], want)
		}
	}
	return nil
}

// formatShard prepares the file of shard s for downloaded blocks.
func formatShard(x *Index, s int, f *os.File) error {
	if _, err := f.WriteAt(x.header(s), 0); err != nil {
		return err
	}
	return f.Truncate(x.shardBytes(s))
}

// fileOf returns the file that has block b, and the number of the block within it.
func (s *shards) fileOf(b int) (f *shardFile, within int) {
	perShard := s.index.PerShard / s.index.PerBlock
	return s.files[b/perShard].Load(), b % perShard
}

func (f *shardFile) checked(b int) bool { return f.seen[b/32].Load()&(1<<(b%32)) != 0 }

func (f *shardFile) mark(b int) { f.seen[b/32].Or(1 << (b % 32)) }

// readAt fills dst with the bytes of f starting at record i. After an error, the shard has another shardFile.
func (s *shards) readAt(f *shardFile, i int, dst []byte) error {
	n, off := s.index.place(i)
	got, err := f.ReadAt(dst, off)
	if got == len(dst) {
		return nil // io.EOF may come with the last byte
	}
	s.reopen(n, f)
	return fmt.Errorf("%s: offset %d: record %d: %w", f.Name(), off, i, err)
}

func (s *shards) record(i int, rec []byte) (here bool) {
	f, within := s.fileOf(i / s.index.PerBlock)
	return f.checked(within) && (!f.reopened && s.mapped.read(s.index, i, rec) || s.readAt(f, i, rec) == nil)
}

func (s *shards) block(b int, dst []byte) error {
	first := b * s.index.PerBlock
	f, within := s.fileOf(b)
	if s.readAt(f, first, dst) != nil {
		f, _ = s.fileOf(b)
		if err := s.readAt(f, first, dst); err != nil {
			return err
		}
	}
	if trusted := s.trusted && !f.reopened; !trusted && s.index.check(b, dst) != nil {
		_, off := s.index.place(first)
		return fmt.Errorf("%s: offset %d: block %d (records %d to %d) is corrupt: its SHA-256 does not match the index",
			f.Name(), off, b, first, first+s.index.blockRecords(b)-1)
	}
	f.mark(within)
	return nil
}

// wants checks the first id of the block, which does not match in a hole.
func (s *shards) wants(b int) bool {
	f, within := s.fileOf(b)
	if f.checked(within) {
		return false
	}
	var id [idSize]byte
	first := b * s.index.PerBlock
	return s.readAt(f, first, id[:]) != nil || binary.LittleEndian.Uint64(id[:]) != s.r.ID(first)
}

func (s *shards) keep(b int, block []byte) error {
	f, within := s.fileOf(b)
	_, off := s.index.place(b * s.index.PerBlock)
	if _, err := f.WriteAt(block, off); err != nil {
		return err
	}
	f.mark(within)
	return nil
}

func (s *shards) prefetch(i int) {
	b := i / s.index.PerBlock
	f, within := s.fileOf(b)
	first, length := i, s.index.span(i, 1)
	if !f.checked(within) { // the whole block will be read
		first, length = b*s.index.PerBlock, int64(s.index.blockBytes(b))
	} else if !f.reopened && s.mapped.prefetch(s.index, i) {
		return
	}
	_, off := s.index.place(first)
	paging.WillNeed(f.File, off, length)
}

func (s *shards) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	errs := []error{s.mapped.close()}
	for n := range s.files {
		errs = append(errs, s.files[n].Load().Close())
	}
	return errors.Join(errs...)
}
