package swarm

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Cache is a directory that keeps pieces for later runs, each in a file that is named after its SHA-256. A file is verified when it is
// read, so it needs neither an atomic write nor a lock. The zero value keeps nothing.
type Cache struct {
	Dir   string
	Limit int64 // bytes; the least recently used pieces are deleted first, and a larger state is not kept
}

func (c Cache) path(p piece) string { return filepath.Join(c.Dir, p.sum.String()) }

// loadCached fills the pieces that the cache has, counts the missing bytes, and makes room for them.
func (c *copier) loadCached() {
	var size int64
	for i, p := range c.pieces {
		size += p.size()
		if c.have.Bit(i) == 0 && !c.Cache.load(p) {
			c.total += p.size()
			continue
		}
		c.mu.Lock()
		c.have.SetBit(&c.have, i, 1)
		c.claimed.SetBit(&c.claimed, i, 1)
		c.mu.Unlock()
	}
	if c.Cache.Dir == "" {
		return
	}
	err := errors.New("it is larger than --data-cache")
	if size <= c.Cache.Limit {
		err = c.Cache.shrink(c.Cache.Limit - c.total)
	}
	if err != nil {
		c.Log.Warn("cannot keep the model for the next run", "dir", c.Cache.Dir, "error", err)
		c.Cache = Cache{}
	}
}

// load fills a piece if the cache has it, and marks it as used.
func (c Cache) load(p piece) bool {
	if c.Dir == "" {
		return false
	}
	b, err := os.ReadFile(c.path(p))
	return err == nil && p.fill(b) && os.Chtimes(c.path(p), time.Time{}, time.Now()) == nil
}

// shrink deletes the least recently used pieces until at most size bytes are left.
func (c Cache) shrink(size int64) error {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return err
	}
	_ = os.Chmod(c.Dir, 0o700) // earlier releases let everyone read it; some file systems have no permissions
	entries, err := os.ReadDir(c.Dir)
	var cached []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil { // otherwise another node has just deleted it
			cached = append(cached, info)
		}
	}
	slices.SortFunc(cached, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, f := range cached {
		if size -= f.Size(); size < 0 {
			err = errors.Join(err, files.RemoveAll(filepath.Join(c.Dir, f.Name())))
		}
	}
	return err
}

// keep adds a piece to the cache.
func (c *copier) keep(p piece, b []byte) {
	if c.Cache.Dir == "" {
		return
	}
	if err := os.WriteFile(c.Cache.path(p), b, 0o600); err != nil {
		c.warnOnce.Do(func() { c.Log.Warn("cannot keep the model for the next run", "dir", c.Cache.Dir, "error", err) })
	}
}
