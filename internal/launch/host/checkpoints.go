package host

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// CopyCheckpoint copies a checkpoint from the other end of a connection, with the shared bases that the store in dir lacks, verifies
// it, and returns its path. An interrupted copy resumes.
func CopyCheckpoint(ctx context.Context, from Peer, dir string, run [32]byte, version uint64, show func(Transfer)) (string, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return "", err
	}
	path := store.Path(run, version)
	if files.Exists(path) && store.Verify(path) == nil {
		return path, nil
	}
	if err := removeOtherPartials(path); err != nil {
		return "", err
	}
	bases, err := List(ctx, from, pull.Checkpoints.Join("").Name)
	if err != nil {
		return "", err
	}
	bases = slices.DeleteFunc(bases, func(name string) bool { return !strings.HasPrefix(name, "base-") })
	names := slices.DeleteFunc(slices.Clone(bases), func(name string) bool { return files.Exists(filepath.Join(dir, name)) })
	names = append(names, checkpoint.Name(run, version))
	for range 2 { // the parts that an earlier attempt has left may be corrupt
		for _, name := range names {
			if err := copyDir(ctx, from, filepath.ToSlash(name), filepath.Join(dir, name), show); err != nil {
				return "", err
			}
		}
		if err = store.Verify(path); err == nil {
			return path, nil
		}
		if damage, ok := errors.AsType[*checkpoint.Damage](err); ok {
			if base := filepath.Base(damage.Path); slices.Contains(bases, base) && !slices.Contains(names, base) {
				names = slices.Insert(names, 0, base)
			}
		}
	}
	for _, name := range names {
		err = errors.Join(err, files.RemoveAll(filepath.Join(dir, name)))
	}
	return "", err
}

// removeOtherPartials deletes what interrupted copies of a run's other checkpoints have left beside path.
func removeOtherPartials(path string) error {
	entries, err := os.ReadDir(filepath.Dir(path))
	for _, e := range entries {
		if name, partial := strings.CutPrefix(e.Name(), partialPrefix); partial && name != filepath.Base(path) {
			err = errors.Join(err, files.RemoveAll(filepath.Join(filepath.Dir(path), e.Name())))
		}
	}
	return files.IgnoreMissing(err)
}

// copyDir replaces target by a copy of a directory in the remote checkpoint store. The incomplete copy has a name that
// stores ignore.
func copyDir(ctx context.Context, from Peer, dir, target string, show func(Transfer)) error {
	names, err := List(ctx, from, pull.Checkpoints.Join(dir+"/").Name)
	if err != nil {
		return err
	}
	partial := filepath.Join(filepath.Dir(target), partialPrefix+filepath.Base(target))
	if err := os.MkdirAll(partial, 0o777); err != nil {
		return err
	}
	for _, name := range names {
		if err := extend(ctx, from, pull.Checkpoints.Join(dir+"/"+name).Name, filepath.Join(partial, name), show); err != nil {
			return err
		}
	}
	if err := cmp.Or(files.SyncDir(partial), files.RemoveAll(target)); err != nil {
		return err
	}
	if err := files.Rename(partial, target); err != nil {
		return err
	}
	return files.SyncDir(filepath.Dir(target))
}

// An openCheckpoint keeps the files of the checkpoint that a client is copying open. A running node may delete the
// checkpoint long before a slow copy ends.
type openCheckpoint struct {
	mu    sync.Mutex
	files map[string]*os.File // by path in the store
}

// answer is like pull.Answer. Listing a directory opens its files, and closes the files of the previous listing.
func (c *openCheckpoint) answer(store, name string, r pipe.Request) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.files[name]; f != nil {
		return pull.ReadPartOf(f, r.Offset, r.Length)
	}
	text, err := pull.Answer(store, name, r.Offset, r.Length)
	if !isListing(name) || err != nil {
		return text, err
	}
	c.closeFiles()
	if isCheckpoint := strings.Count(name, "/") == 2; isCheckpoint {
		for entry := range strings.FieldsSeq(string(text)) {
			f, err := files.OpenStored(filepath.Join(store, name, entry))
			if err != nil {
				return nil, err
			}
			c.files[name+entry] = f
		}
	}
	return text, nil
}

func (c *openCheckpoint) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeFiles()
}

func (c *openCheckpoint) closeFiles() {
	for _, f := range c.files {
		_ = f.Close() // it was only read
	}
	c.files = map[string]*os.File{}
}
