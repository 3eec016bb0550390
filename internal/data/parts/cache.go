package parts

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A cache keeps the records of row groups in a directory, which processes may share. A file has the digest of a row
// group, its records by position, and its [review]. The held-out records also have a small file of their own, which
// stays when the other is evicted.
//
// Files are not flushed to the disk, since each record has a checksum.
type cache struct {
	dir   string
	limit int64

	// changing is held while a file is removed or gets its name, until its entry is up to date. It is locked before mu,
	// and readers don't wait for it.
	changing sync.Mutex

	mu      sync.Mutex
	entries map[string]*entry // by file name
	size    int64
	writing int64  // bytes that are reserved for the files being written
	clock   uint64 // counts the uses of entries
	wasted  int    // evicted files of which little was read
}

type entry struct {
	size int64 // 0 while the file is not known to be there
	used uint64
	read int64 // bytes
	pins int   // readers that wait for the file

	doomed bool // the file is being evicted, so it counts as absent
}

const (
	digestSize = 8
	allSuffix  = ".rows"
	heldSuffix = ".held"
)

// openCache opens the cache in a directory. It takes at most limit bytes unless that is 0, and not all free space.
func openCache(dir string, limit int64) (*cache, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	found, err := os.ReadDir(dir)
	if err := errors.Join(err, files.SweepDir(dir)); err != nil {
		return nil, err
	}
	c := &cache{dir: dir, limit: cmp.Or(limit, 1<<62), entries: map[string]*entry{}}
	for _, f := range found {
		if ext := filepath.Ext(f.Name()); ext == allSuffix || ext == heldSuffix {
			c.has(f.Name())
		}
	}
	if free, known := disk.Free(dir); known {
		c.limit = min(c.limit, c.size+free/5*4) // the rest is for checkpoints
	}
	return c, nil
}

// entryOf marks a file as just used. The caller holds the lock.
func (c *cache) entryOf(name string) *entry {
	e := c.entries[name]
	if e == nil {
		e = &entry{}
		c.entries[name] = e
	}
	c.clock++
	e.used = c.clock
	return e
}

// resize records the size of a file. The caller holds the lock.
func (c *cache) resize(e *entry, size int64) { c.size, e.size = c.size+size-e.size, size }

// has reports whether a file is there, which another process may have written.
func (c *cache) has(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryOf(name)
	if e.doomed {
		return false
	}
	if e.size == 0 {
		if info, err := os.Stat(filepath.Join(c.dir, name)); err == nil {
			c.resize(e, info.Size())
		}
	}
	return e.size > 0
}

// pin keeps a file from being evicted, until unpin is called.
func (c *cache) pin(name string) (unpin func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryOf(name)
	e.pins++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		e.pins--
	}
}

// read fills dst with the records of a file from a byte on, and returns the digest of their row group.
func (c *cache) read(name string, off int64, dst []byte) (record.Key, error) {
	f, err := files.Open(filepath.Join(c.dir, name))
	if err != nil {
		return 0, err
	}
	defer f.Close() // only read from
	var digest [digestSize]byte
	if _, err = f.ReadAt(digest[:], 0); err == nil {
		_, err = f.ReadAt(dst, digestSize+off)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entryOf(name).read += int64(len(dst))
	return record.Key(binary.LittleEndian.Uint64(digest[:])), err
}

// readRest returns what follows some bytes of records in a file.
func (c *cache) readRest(name string, off int64) ([]byte, error) {
	const mostBytes = 64 << 20
	f, err := files.Open(filepath.Join(c.dir, name))
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	return io.ReadAll(io.NewSectionReader(f, digestSize+off, mostBytes))
}

// put stores a file, and evicts others to stay within the limit.
func (c *cache) put(name string, digest record.Key, records []byte) (err error) {
	size := digestSize + int64(len(records))
	unreserve := c.reserve(size)
	defer unreserve()
	if err := c.makeRoom(); err != nil {
		return err
	}
	if err := os.MkdirAll(c.dir, 0o777); err != nil { // the user may have cleared the cache
		return err
	}
	path := filepath.Join(c.dir, name)
	temp, release, err := files.Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := os.Create(temp)
	if err != nil {
		return err
	}
	if _, err = f.Write(binary.LittleEndian.AppendUint64(nil, uint64(digest))); err == nil {
		_, err = f.Write(records)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("caching a row group: %w", err)
	}
	c.changing.Lock()
	defer c.changing.Unlock()
	if err := files.Rename(temp, path); err != nil {
		return err
	}
	unreserve()
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryOf(name)
	e.read = 0
	c.resize(e, size)
	return nil
}

// reserve counts some bytes against the limit, until the first call of unreserve.
func (c *cache) reserve(size int64) (unreserve func()) {
	add := func(bytes int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.writing += bytes
	}
	add(size)
	return sync.OnceFunc(func() { add(-size) })
}

// hasRoom reports whether a file of some size fits without evicting another.
func (c *cache) hasRoom(size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.size+c.writing+digestSize+size <= c.limit
}

// makeRoom evicts the files that were not used for the longest time, and those of held-out records last.
func (c *cache) makeRoom() error {
	c.changing.Lock()
	defer c.changing.Unlock()
	for {
		name := c.victim()
		if name == "" {
			return nil
		}
		if err := c.unlink(name); err != nil {
			return err
		}
	}
}

// victim returns the next file to evict, and marks it as doomed. It returns "" if the files being written have room, or
// if all files are pinned.
func (c *cache) victim() (victim string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size+c.writing <= c.limit {
		return ""
	}
	least := ^uint64(0)
	for name, e := range c.entries {
		rank := e.used
		if strings.HasSuffix(name, heldSuffix) && rank > uint64(len(c.entries)) { // and used by this process
			rank += c.clock
		}
		if e.size > 0 && e.pins == 0 && rank < least {
			victim, least = name, rank
		}
	}
	if e := c.entries[victim]; e != nil {
		e.doomed = true
		if e.read > 0 && e.read < e.size/8 {
			c.wasted++
		}
	}
	return victim
}

// isThrashing reports whether many files were evicted long before all their records were read.
func (c *cache) isThrashing() bool {
	const many = 100
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wasted >= many
}

func (c *cache) remove(name string) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	return c.unlink(name)
}

// unlink removes a file. The caller holds c.changing.
func (c *cache) unlink(name string) error {
	err := files.Remove(filepath.Join(c.dir, name))
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entryOf(name)
	e.doomed = false
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("freeing space in the cache: %w", err)
	}
	c.resize(e, 0)
	return nil
}
