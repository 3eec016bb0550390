package parts

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A cache keeps the records of row groups in a directory, which processes may share. A file has the digest of a row
// group, its records by position, and its [review]. The held-out records also have a small file of their own, which
// stays when the other is evicted.
//
// Files are not flushed to the disk, since each record has a checksum.
type cache struct {
	dir     string
	limit   int64        // that the user has set
	budget  atomic.Int64 // that the disk allows: see cache_space.go
	release func() error // ends the presence of this process: see userName

	stopRefreshing func()

	// changing is held while a file is removed or gets its name, until its entry is up to date. It is locked before mu,
	// and readers don't wait for it.
	changing sync.Mutex
	space

	mu      sync.Mutex
	entries map[string]*entry // by file name
	size    int64
	writing int64  // bytes that are reserved for the files being written
	clock   uint64 // counts the uses of entries
	lastUse time.Time
	wasted  int // evicted files of which little was read

	isOnlyCopy bool // the source of the records may be gone, so they do not give way

	opened   []*entry // which may have a file, the oldest first
	isClosed bool
}

type entry struct {
	size    int64        // 0 while the file is not known to be there
	used    uint64       // 0 if this process has not used it
	touched time.Time    // the time that this process has given to the file
	read    atomic.Int64 // bytes
	pins    int          // readers that wait for the file

	file     *rowFile // nil unless it is open
	removals int
	doomed   bool // the file is being evicted, so it counts as absent
}

const (
	digestSize = 8
	allSuffix  = decoded.RowsSuffix
	heldSuffix = decoded.HeldSuffix

	unlimited = 1 << 62
)

// openCache opens the cache in a directory. It takes at most limit bytes unless that is 0, and not all free space. The
// caller closes it.
func openCache(dir string, limit int64, s space) (c *cache, err error) {
	if err := files.MkdirPrivate(dir); err != nil {
		return nil, err
	}
	c = &cache{dir: dir, limit: cmp.Or(limit, unlimited), space: s, entries: map[string]*entry{}}
	if c.release, err = files.Announce(filepath.Join(dir, userName), time.Hour); err != nil {
		c.release = func() error { return nil } // a cache that is complete may be read-only
	}
	c.stopRefreshing = notify.Every(touchInterval, c.refresh)
	if _, err := c.evict(0); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

func (c *cache) close() error {
	c.stopRefreshing()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isClosed = true
	c.closeFiles()
	return c.release()
}

// capacity returns the bytes that the cache may have. What it has already stays until it stores more.
func (c *cache) capacity() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(c.limit, max(c.budget.Load(), c.size))
}

// keepAll keeps the files from giving way to others on the disk.
func (c *cache) keepAll(keep bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isOnlyCopy = keep
}

// entry returns the entry of a file. The caller holds the lock.
func (c *cache) entry(name string) *entry {
	e := c.entries[name]
	if e == nil {
		e = &entry{}
		c.entries[name] = e
	}
	return e
}

// use is like entry, and marks the file as just used.
func (c *cache) use(name string) *entry {
	e := c.entry(name)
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
	e := c.use(name)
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
	e := c.use(name)
	e.pins++
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		e.pins--
	}
}

// put stores a file, and evicts others to stay within the limit and the budget.
func (c *cache) put(name string, digest record.Key, records []byte) error {
	size := digestSize + int64(len(records))
	unreserve := c.reserve(size)
	defer unreserve()
	if err := c.makeRoom(); err != nil {
		return err
	}
	const mostEvictions = 8 // a quota is not in the free space, and another program may have been faster
	for n := 0; ; n++ {
		err := c.write(name, digest, records, unreserve)
		if !disk.NeedsSpace(err) || n == mostEvictions {
			return err
		}
		if freed, failed := c.evict(size); !freed {
			return errors.Join(err, failed)
		}
	}
}

// write writes a file, and calls unreserve when its entry counts its bytes.
func (c *cache) write(name string, digest record.Key, records []byte, unreserve func()) (err error) {
	if err := files.MkdirPrivate(c.dir); err != nil { // the user may have cleared the cache
		return err
	}
	path := filepath.Join(c.dir, name)
	temp, release, err := files.TempUnswept(path) // each survey sweeps the directory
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
	now := time.Now()
	decoded.Touch(temp, now)
	c.changing.Lock()
	defer c.changing.Unlock()
	if err := files.Rename(temp, path); err != nil {
		return err
	}
	unreserve()
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.use(name)
	e.forget()
	e.touched, c.lastUse = now, now
	c.resize(e, digestSize+int64(len(records)))
	return nil
}

// forget is called when the file of an entry was replaced or removed. The caller holds cache.mu.
func (e *entry) forget() {
	e.closeFile()
	e.removals++
	e.read.Store(0)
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
	return c.size+c.writing+digestSize+size <= min(c.limit, c.budget.Load())
}

// makeRoom evicts the files that were not used for the longest time, and those of held-out records last.
func (c *cache) makeRoom() error {
	c.changing.Lock()
	defer c.changing.Unlock()
	for {
		name := c.victim()
		if name == "" {
			return c.keepBudget()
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
		if e.size > 0 && e.pins == 0 && c.rank(name) < least {
			victim, least = name, c.rank(name)
		}
	}
	if victim != "" {
		c.markDoomed(c.entries[victim])
	}
	return victim
}

// rank orders the files for their eviction. The caller holds the lock.
func (c *cache) rank(name string) uint64 {
	used := c.entries[name].used
	if used > 0 && strings.HasSuffix(name, heldSuffix) {
		return used + c.clock
	}
	return used
}

// doom marks a file as doomed unless it is pinned, and reports whether it has.
func (c *cache) doom(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(name)
	if e.pins == 0 {
		c.markDoomed(e)
	}
	return e.doomed
}

// markDoomed begins the eviction of a file. The caller holds the lock.
func (c *cache) markDoomed(e *entry) {
	e.doomed = true
	if read := e.read.Load(); read > 0 && read < e.size/8 {
		c.wasted++
	}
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
	e := c.use(name)
	e.doomed = false
	e.forget()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("freeing space in the cache: %w", err)
	}
	c.resize(e, 0)
	return nil
}
