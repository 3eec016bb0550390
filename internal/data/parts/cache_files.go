package parts

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A small batch reads single records from many row groups, so a cache keeps its files open. It closes all of them once
// in each touchInterval, since an open file keeps its space even if another process has evicted it.

// mostOpenFiles is far below the limit of any system.
const mostOpenFiles = 256

// A rowFile is an open file of a cache.
type rowFile struct {
	file    *os.File
	digest  record.Key // of the row group
	entry   *entry
	holders atomic.Int32 // its readers, and the entry
}

// release ends a use of the file.
func (f *rowFile) release() {
	if f.holders.Add(-1) == 0 {
		_ = f.file.Close() // only read from
	}
}

// read fills dst with the records from a byte on.
func (f *rowFile) read(off int64, dst []byte) error {
	f.entry.read.Add(int64(len(dst)))
	_, err := f.file.ReadAt(dst, digestSize+off)
	return err
}

// readRest returns what follows some bytes of records.
func (f *rowFile) readRest(off int64) ([]byte, error) {
	const mostBytes = 64 << 20
	return io.ReadAll(io.NewSectionReader(f.file, digestSize+off, mostBytes))
}

// open returns a file of the cache, which the caller releases.
func (c *cache) open(name string) (*rowFile, error) {
	now, path := time.Now(), filepath.Join(c.dir, name)
	f, e, removals := c.reuse(name, now)
	if f != nil {
		return f, nil
	}
	file, err := files.Open(path)
	if err != nil {
		return nil, err
	}
	var digest [digestSize]byte
	if _, err := file.ReadAt(digest[:], 0); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	f = &rowFile{file: file, digest: record.Key(binary.LittleEndian.Uint64(digest[:])), entry: e}
	f.holders.Store(1)
	if c.keepOpen(f, removals, now) {
		decoded.Touch(path, now)
	}
	return f, nil
}

// reuse returns the open file of a name, or else its entry and how often that was removed so far.
func (c *cache) reuse(name string, now time.Time) (_ *rowFile, _ *entry, removals int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastUse = now
	e := c.use(name)
	if e.file != nil {
		e.file.holders.Add(1)
	}
	return e.file, e, e.removals
}

// keepOpen gives a file to its entry, unless that was removed meanwhile. It reports whether to record the file's use.
func (c *cache) keepOpen(f *rowFile, removals int, now time.Time) (touch bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := f.entry
	if files.RemovesOpenFiles && !c.isClosed && e.file == nil && e.removals == removals {
		if len(c.opened) == mostOpenFiles {
			c.opened[0].closeFile()
			c.opened = c.opened[1:]
		}
		f.holders.Add(1)
		e.file, c.opened = f, append(c.opened, e)
	}
	if touch = now.Sub(e.touched) >= touchInterval; touch {
		e.touched = now
	}
	return touch
}

// closeFile closes the entry's file as soon as it has no readers. The caller holds cache.mu.
func (e *entry) closeFile() {
	if e.file != nil {
		e.file.release()
		e.file = nil
	}
}

// closeFiles calls closeFile for all entries. The caller holds c.mu.
func (c *cache) closeFiles() {
	for _, e := range c.opened {
		e.closeFile()
	}
	c.opened = nil
}
