package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/paging"
)

// shards stores all blocks in the shard files of a pack. Blocks that have not been downloaded yet are holes in the files.
type shards struct {
	r     *Reader
	index *Index
	files []*os.File
	seen  []atomic.Uint32 // one bit per verified block

	mapped  mapping
	trusted bool // see Reader.Trust
}

func newShards(r *Reader) *shards {
	return &shards{r: r, index: r.index, seen: make([]atomic.Uint32, len(r.index.Blocks)/32+1)}
}

// open opens the files with the flags of [os.OpenFile], and calls prepare for each.
func (s *shards) open(flag int, prepare func(x *Index, shard int, f *os.File) error) error {
	for n := range s.index.shards() {
		f, err := openShard(filepath.Join(s.r.dir, shardName(n)), flag)
		if err != nil {
			return err
		}
		s.files = append(s.files, f)
		paging.ReadsAtRandom(f)
		if err := prepare(s.index, n, f); err != nil {
			return err
		}
	}
	return nil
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

func (s *shards) checked(b int) bool { return s.seen[b/32].Load()&(1<<(b%32)) != 0 }

func (s *shards) mark(b int) { s.seen[b/32].Or(1 << (b % 32)) }

// readAt fills dst with the bytes starting at record i.
func (s *shards) readAt(i int, dst []byte) error {
	n, off := s.index.place(i)
	got, err := s.files[n].ReadAt(dst, off)
	if got == len(dst) {
		return nil // io.EOF may come with the last byte
	}
	return fmt.Errorf("%s: offset %d: record %d: %w", s.files[n].Name(), off, i, err)
}

func (s *shards) record(i int, rec []byte) (here bool, err error) {
	if !s.checked(i / s.index.PerBlock) {
		return false, nil
	}
	if s.mapped.read(s.index, i, rec) {
		return true, nil
	}
	return true, s.readAt(i, rec)
}

func (s *shards) block(b int, dst []byte) error {
	first := b * s.index.PerBlock
	if err := s.readAt(first, dst); err != nil {
		return err
	}
	if !s.trusted && s.index.check(b, dst) != nil {
		n, off := s.index.place(first)
		return fmt.Errorf("%s: offset %d: block %d (records %d to %d) is corrupt: its SHA-256 does not match the index",
			s.files[n].Name(), off, b, first, first+s.index.blockRecords(b)-1)
	}
	s.mark(b)
	return nil
}

// wants checks the first id of the block, which does not match in a hole.
func (s *shards) wants(b int) bool {
	if s.checked(b) {
		return false
	}
	var id [idSize]byte
	first := b * s.index.PerBlock
	return s.readAt(first, id[:]) != nil || binary.LittleEndian.Uint64(id[:]) != s.r.ID(first)
}

func (s *shards) keep(b int, block []byte) error {
	n, off := s.index.place(b * s.index.PerBlock)
	if _, err := s.files[n].WriteAt(block, off); err != nil {
		return err
	}
	s.mark(b)
	return nil
}

func (s *shards) prefetch(i int) {
	first, length := i, s.index.span(i, 1)
	if b := i / s.index.PerBlock; !s.checked(b) { // the whole block will be read
		first, length = b*s.index.PerBlock, int64(s.index.blockBytes(b))
	} else if s.mapped.prefetch(s.index, i) {
		return
	}
	n, off := s.index.place(first)
	paging.WillNeed(s.files[n], off, length)
}

func (s *shards) close() error {
	errs := []error{s.mapped.close()}
	for _, f := range s.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}
