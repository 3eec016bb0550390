package parts

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// The caches of all tables and processes on a disk share one budget without talking to each other. Each takes the free
// space, its own files and all unused decoded data together, and evicts until a fifth of that is free.

const (
	freeShare  = 5  // one part in so many stays free, for checkpoints and other files
	batchShare = 64 // one part in so many is evicted in addition, so that few writes need a survey

	// A process records its use of a file in the file's time, and others do not evict the file soon after.
	touchInterval = 10 * time.Second
	inUseFor      = 6 * touchInterval

	// userName is the name for which each process that has the cache open holds a temporary name.
	userName = "user"
)

// space is what a cache knows of its disk. Its fields are guarded by cache.changing.
type space struct {
	root   string                                     // the directory of all decoded data; may be ""
	freeIn func(dir string) (bytes int64, known bool) // disk.Free, except in tests

	free     int64 // as of the last survey
	keptFree int64 // likewise
	promised int64 // the least keptFree, since a checkpoint has needed so much
	unused   int64 // the bytes of other tables that could be evicted, as of the last survey
}

// survey returns what the cache may evict, and updates what it knows of its disk.
func (c *cache) survey(free int64) ([]decoded.Item, error) {
	own, err := c.ownItems()
	unused := decoded.Unused(c.root, c.dir)
	c.free, c.unused = free, decoded.Size(unused)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeFiles() // they may hold the space of files that another process has evicted
	c.keptFree = max(c.promised, (free+c.unused+c.size)/freeShare)
	c.setBudget(free)
	return append(unused, own...), err
}

// setBudget updates the bytes that the disk allows the cache. The caller holds both locks.
func (c *cache) setBudget(free int64) { c.budget.Store(max(0, free+c.unused+c.size-c.keptFree)) }

// ownItems returns the files in the directory that neither this process nor another needs at the moment. It also
// brings the entries up to date.
func (c *cache) ownItems() (items []decoded.Item, err error) {
	swept := files.SweepDir(c.dir)
	listed, err := os.ReadDir(c.dir)
	if err := files.IgnoreMissing(errors.Join(err, swept)); err != nil {
		return nil, err
	}
	found, users := map[string]fs.FileInfo{}, 0
	for _, f := range listed {
		if strings.HasPrefix(f.Name(), "."+userName+".") {
			users++
		} else if info, gone := f.Info(); gone == nil && decoded.IsRowFile(f.Name()) {
			found[f.Name()] = info
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, e := range c.entries {
		if found[name] == nil {
			c.resize(e, 0)
		}
	}
	var names []string
	for name, info := range found {
		e := c.entry(name)
		c.resize(e, info.Size())
		isUsedByOthers := users > 1 && info.ModTime().After(e.touched) && time.Since(info.ModTime()) < inUseFor
		if e.pins == 0 && !isUsedByOthers && !c.isOnlyCopy {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(c.rank(a), c.rank(b)) })
	for _, name := range names {
		item := decoded.Item{Size: found[name].Size(), Used: found[name].ModTime()}
		item.Evict = func() bool { return c.doom(name) && c.unlink(name) == nil }
		if e := c.entries[name]; e.used > 0 { // it is newer than all that this process has not used
			item.Used = c.lastUse.Add(touchInterval)
		}
		items = append(items, item)
	}
	return items, nil
}

// keepBudget evicts what the disk has no room for. The caller holds c.changing.
func (c *cache) keepBudget() error {
	free, known := c.freeIn(c.dir)
	if !known {
		return nil
	}
	c.mu.Lock()
	c.setBudget(free)
	writing := c.writing
	c.mu.Unlock()
	if free-writing >= c.keptFree {
		return nil
	}
	items, err := c.survey(free)
	if missing := c.keptFree + writing - free; missing > 0 {
		decoded.Evict(items, missing+c.budget.Load()/batchShare)
	}
	return err
}

// measure is survey with the current free space, which is unlimited if the system does not tell it.
func (c *cache) measure() (items []decoded.Item, free int64, err error) {
	free, known := c.freeIn(c.dir)
	if !known {
		free = unlimited
	}
	items, err = c.survey(free)
	return items, free, err
}

// refresh closes the open files. It also follows the free space, which a cache that stores nothing would not notice.
func (c *cache) refresh() {
	const littleChange = 8 // one part in so many of keptFree
	c.changing.Lock()
	defer c.changing.Unlock()
	if free, known := c.freeIn(c.dir); known && max(free-c.free, c.free-free) > c.keptFree/littleChange {
		_, _ = c.survey(free) // the next write reports a directory that cannot be read
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeFiles()
}

// roomForCopy returns the bytes that the cache may have if its files never give way.
func (c *cache) roomForCopy() (int64, error) {
	c.changing.Lock()
	defer c.changing.Unlock()
	_, free, err := c.measure()
	c.mu.Lock()
	defer c.mu.Unlock()
	available := free + c.unused
	return min(c.limit, c.size+available-available/freeShare), err
}

// evict frees some bytes on the cache's disk, and reports whether it has freed any.
func (c *cache) evict(bytes int64) (bool, error) {
	c.changing.Lock()
	defer c.changing.Unlock()
	items, _, err := c.measure()
	return decoded.Evict(items, bytes) > 0, err
}

// giveWay is like evict for a file of some size in a directory, unless that is on another disk or cannot fit. From then
// on, the cache leaves so many bytes free.
func (c *cache) giveWay(dir string, bytes int64) (bool, error) {
	c.changing.Lock()
	defer c.changing.Unlock()
	items, free, err := c.measure()
	if !disk.Same(c.dir, dir) || free+decoded.Size(items) < bytes {
		return false, err
	}
	c.promised = max(c.promised, bytes)
	c.keptFree = max(c.keptFree, bytes)
	if free < bytes { // otherwise the size or the free space is not all that counts
		bytes -= free
	}
	return decoded.Evict(items, bytes) > 0, err
}
