package files

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/disk"
)

// ErrDangling is the [Refusal] of a link to nothing, where a missing file would lead to a wrong conclusion.
const ErrDangling = Refusal("the target of the symbolic link is missing " +
	"(restore it, as with git annex get or dvc pull)")

// keptFree is the number of bytes that the copy of a linked file must leave free on its disk.
const keptFree = 128 << 20

// detach prepares a file for writing. If the file is a link that the root would read, detach replaces the link with a
// copy of its target. perm is that of the copy, or 0 for the default. Every other link is a [Refusal].
func (r Root) detach(name string, perm fs.FileMode) (err error) {
	if !filepath.IsLocal(name) || r.hasLink(filepath.Dir(name)) || !IsLink(r.path(name)) {
		return nil // locate rejects the first two
	}
	source, err := r.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrDangling
	} else if err != nil {
		return WithoutPath(err)
	}
	defer source.Close() // only read from

	// Two processes must not both replace the link, or each would lock or append to a file of its own.
	path := r.path(name)
	dir, base := filepath.Split(path)
	guard := dir + "." + base + ".detach"
	lock, err := awaitLock(guard)
	if err != nil {
		return fmt.Errorf("replacing the link with a copy: %s: %w", guard, WithoutPath(err))
	}
	if IsLink(path) {
		err = replaceWithCopy(path, source, cmp.Or(perm, 0o666))
	}
	if err = errors.Join(err, lock.Close()); err != nil {
		return fmt.Errorf("replacing the link with a copy: %w", err) // the guard stays, since others may wait for it
	}
	return IgnoreBusy(IgnoreMissing(Remove(guard)))
}

// replaceWithCopy replaces path atomically. It checks the disk first, since a foreign file may be huge and sparse.
func replaceWithCopy(path string, source *os.File, perm fs.FileMode) error {
	info, err := source.Stat()
	if err != nil {
		return err
	}
	if free, known := disk.Free(filepath.Dir(path)); known && info.Size() > free-keptFree {
		const text = "its %d bytes would leave less than %d MiB free on the disk (free some space, or remove the link)"
		return Refusal(fmt.Sprintf(text, info.Size(), keptFree>>20))
	}
	return replace(path, perm, writing(source))
}
