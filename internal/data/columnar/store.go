package columnar

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Store collects the blocks of a table. It moves a large table to a temporary file and maps that into memory, so that
// the table may be larger than the memory.
type Store struct {
	Dir       string // of the temporary file, as for [files.Scratch]
	HeapBytes int    // the size from which the table is moved there

	freeSpace func(dir string) (bytes int64, known bool) // replaces [disk.Free] in tests

	blocks  []Block
	lengths []int  // of the index, the offsets, the text and the numbers of each chunk
	pending []byte // what follows the content of file
	file    *os.File
	written int
	unmap   func() error
}

// Bytes returns the size of the blocks.
func (s *Store) Bytes() int { return s.written + len(s.pending) }

// Rows returns the number of rows in the blocks.
func (s *Store) Rows() int {
	if len(s.blocks) == 0 {
		return 0
	}
	last := &s.blocks[len(s.blocks)-1]
	return last.First + last.Rows
}

// Reserve fails with [disk.ErrNoSpace] if so many more bytes would not fit in the temporary file.
func (s *Store) Reserve(bytes int64) error {
	if int64(s.Bytes())+bytes < int64(s.HeapBytes) {
		return nil
	}
	dir, need := cmp.Or(s.Dir, os.TempDir()), int64(len(s.pending))+bytes
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return fmt.Errorf("writing the decoded columns to a temporary file: %w", err)
	}
	freeIn := func(dir string) (int64, bool) { return decoded.MakeRoom(s.Dir, dir, need) }
	if s.freeSpace != nil {
		freeIn = s.freeSpace
	}
	if free, known := freeIn(dir); known && need > free {
		const text = "%w: the decoded columns need at least %.0f MB, but %s has room for %.0f MB " +
			"(free some space, or set DLNODE_DATA to a directory on a larger disk)"
		written := float64(s.written)
		return fmt.Errorf(text, disk.ErrNoSpace, (written+float64(need))/1e6, dir, (written+float64(free))/1e6)
	}
	return nil
}

// Add copies a block, given its columns. It ignores a block without rows.
func (s *Store) Add(columns []*Builder) (err error) {
	rows := len(columns[0].index) / 2
	if rows == 0 {
		return nil
	}
	var size int64
	for _, c := range columns {
		size += int64(len(c.index) + len(c.offsets) + len(c.text) + len(c.numbers))
	}
	if err := s.Reserve(size); err != nil {
		return err
	}
	s.blocks = append(s.blocks, Block{First: s.Rows(), Rows: rows, Chunks: make([]Chunk, len(columns))})
	for _, c := range columns {
		for _, part := range [...][]byte{c.index, c.offsets, c.text, c.numbers} {
			s.lengths = append(s.lengths, len(part))
			if err := s.write(part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *Store) write(b []byte) (err error) {
	const writeBytes = 256 << 10 // so much stays in the processor's cache
	if len(b) >= writeBytes/4 && s.Bytes()+len(b) >= s.HeapBytes {
		return s.flush(b)
	}
	if s.pending, err = buffer.Grow(s.pending, len(b)); err != nil {
		return err
	}
	s.pending = append(s.pending, b...)
	if s.Bytes() < s.HeapBytes || s.file != nil && len(s.pending) < writeBytes {
		return nil
	}
	return s.flush(nil)
}

// flush moves the pending bytes and some more to the file, whose directory Reserve has created.
func (s *Store) flush(more []byte) (err error) {
	if s.file == nil {
		s.file, err = files.Scratch(s.Dir)
	}
	for _, b := range [...][]byte{s.pending, more} {
		if err == nil && len(b) > 0 {
			_, err = s.file.Write(b)
		}
	}
	if err != nil {
		return fmt.Errorf("writing the decoded columns to a temporary file: %w", err)
	}
	s.written, s.pending = s.Bytes()+len(more), s.pending[:0]
	return nil
}

// Blocks completes the store. The blocks are valid until Close.
func (s *Store) Blocks() (_ []Block, err error) {
	content := s.pending
	if s.file != nil {
		if err := s.flush(nil); err != nil {
			return nil, err
		}
		content, s.unmap, err = buffer.Map(s.file, s.written)
		err = errors.Join(err, s.file.Close()) // a table may have more files than a process can open
		s.file, s.pending = nil, nil
	}
	if err != nil {
		return nil, err
	}
	next := func() (part []byte) {
		part, content, s.lengths = content[:s.lengths[0]], content[s.lengths[0]:], s.lengths[1:]
		return part
	}
	for _, b := range s.blocks {
		for i := range b.Chunks {
			b.Chunks[i] = Chunk{index: next(), offsets: next(), text: next(), numbers: next()}
		}
	}
	return s.blocks, nil
}

// Close removes the temporary file, if there is one.
func (s *Store) Close() (err error) {
	if s.unmap != nil {
		err = s.unmap()
	}
	if s.file != nil {
		err = errors.Join(err, s.file.Close())
	}
	s.unmap, s.file = nil, nil
	return err
}
