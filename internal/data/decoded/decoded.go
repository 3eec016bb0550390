// Package decoded keeps the directory of decoded data from filling its disk. That directory has one entry for each
// dataset, and all of them can be decoded again. A process holds a shared lock on the entries that it uses. The others
// may be evicted, those that were used least recently first.
package decoded

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Dir returns the directory of decoded data in a cache directory.
func Dir(cache string) string { return filepath.Join(cache, dirName) }

const dirName = "decoded"

// entryName matches the kind of data and the hash that name an entry. Nothing with another name is evicted.
var entryName = regexp.MustCompile(`^[a-z0-9_]+-[0-9a-f]{24}$`)

// SourcesName is the file in an entry that lists its sources. It carries the lock, and the time of the last use.
const SourcesName = "sources.json"

// The files of a table that is read in place, which are evicted one by one.
const (
	RowsSuffix = ".rows"
	HeldSuffix = ".held"
)

// IsRowFile reports whether a file has the records of a row group.
func IsRowFile(name string) bool {
	return strings.HasSuffix(name, RowsSuffix) || strings.HasSuffix(name, HeldSuffix)
}

// Touch records the use of a file. A failure only changes the order of evictions; the file may be another user's.
func Touch(path string, now time.Time) { _ = os.Chtimes(path, now, now) }

// RemoveUnused removes an entry atomically, if a lock proves that no process uses it.
func RemoveUnused(dir string) error {
	trash, remove, err := files.Temp(dir)
	if err != nil {
		return err
	}
	lock, unproven := files.LockTemp(filepath.Join(dir, SourcesName))
	if unproven == nil && hasNoReaders(dir) {
		err = files.IgnoreMissing(files.RenameLocked(lock, dir, trash))
	}
	return errors.Join(files.IgnoreBusy(err), lock.Close(), remove())
}

// An Item is something that can be evicted.
type Item struct {
	Size  int64
	Used  time.Time
	Evict func() bool // reports whether the item is gone
}

// Unused returns the items that no process uses, if root is a [Dir] that shares its disk with another directory. It
// leaves out what it cannot read or lock, such as the entries of other users.
func Unused(root, beside string) (all []Item) {
	if filepath.Base(root) != dirName || !disk.Same(root, beside) {
		return nil
	}
	entries, _ := os.ReadDir(root) // it may not exist
	for _, e := range entries {
		if dir := filepath.Join(root, e.Name()); e.IsDir() && entryName.MatchString(e.Name()) && dir != beside {
			all = append(all, itemsOf(dir)...)
		}
	}
	return all
}

// itemsOf returns the row files of an entry that no process uses, and then the rest of it.
func itemsOf(dir string) (all []Item) {
	if !isUnused(dir) {
		return nil
	}
	rest := Item{Evict: func() bool { return RemoveUnused(dir) == nil && !files.Exists(dir) }}
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		if info.ModTime().After(rest.Used) {
			rest.Used = info.ModTime()
		}
		if IsRowFile(path) {
			all = append(all, Item{info.Size(), info.ModTime(), func() bool { return files.Remove(path) == nil }})
		} else {
			rest.Size += info.Size()
		}
		return nil
	})
	if err != nil { // another process is removing it
		return nil
	}
	return append(all, rest)
}

// Size returns the bytes of some items.
func Size(items []Item) (size int64) {
	for _, item := range items {
		size += item.Size
	}
	return size
}

// Evict evicts items until it has freed so many bytes, and returns how many it has freed. It begins with the item that
// was used least recently, or else with the first.
func Evict(items []Item, bytes int64) (freed int64) {
	slices.SortStableFunc(items, func(a, b Item) int { return a.Used.Compare(b.Used) })
	for i := 0; i < len(items) && freed < bytes; i++ {
		if items[i].Evict() {
			freed += items[i].Size
		}
	}
	return freed
}

// MakeRoom is like [disk.Free], but first evicts unused items if that makes room for so many bytes in a directory.
func MakeRoom(root, dir string, bytes int64) (free int64, known bool) {
	if free, known = disk.Free(dir); !known || free >= bytes {
		return free, known
	}
	unused := Unused(root, dir)
	if free+Size(unused) < bytes {
		return free, true
	}
	Evict(unused, bytes-free)
	return disk.Free(dir)
}
