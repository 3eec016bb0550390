package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// CopyCheckpoint copies a checkpoint from the other end of a connection, with the shared bases that the store in dir lacks, verifies
// it, and returns its path. An interrupted copy resumes.
func CopyCheckpoint(ctx context.Context, from *pipe.Conn, dir string, run [32]byte, version uint64, show func(Transfer)) (string, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return "", err
	}
	path := store.Path(run, version)
	if files.Exists(path) && store.Verify(path) == nil {
		return path, nil
	}
	names, err := list(ctx, from, "")
	if err != nil {
		return "", err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, "base-") || files.Exists(filepath.Join(dir, name))
	})
	for _, name := range append(names, checkpoint.Name(run, version)) {
		if err := copyDir(ctx, from, filepath.ToSlash(name), filepath.Join(dir, name), show); err != nil {
			return "", err
		}
	}
	if err := store.Verify(path); err != nil {
		return "", errors.Join(err, files.RemoveAll(path))
	}
	return path, nil
}

// list returns the entries of a directory in the remote checkpoint store. dir is "", or ends in a slash.
func list(ctx context.Context, from *pipe.Conn, dir string) ([]string, error) {
	text, err := from.Call(ctx, pipe.Request{Name: pull.Checkpoints.Join(dir).Name})
	names := strings.Fields(string(text))
	if i := slices.IndexFunc(names, func(name string) bool { return !filepath.IsLocal(name) }); i >= 0 {
		return nil, fmt.Errorf("%q is not part of a checkpoint", names[i])
	}
	return names, err
}

// copyDir replaces target by a copy of a directory in the remote checkpoint store. The incomplete copy has a name that
// stores ignore.
func copyDir(ctx context.Context, from *pipe.Conn, dir, target string, show func(Transfer)) error {
	names, err := list(ctx, from, dir+"/")
	if err != nil {
		return err
	}
	partial := filepath.Join(filepath.Dir(target), ".copy-"+filepath.Base(target))
	if err := os.MkdirAll(partial, 0o777); err != nil {
		return err
	}
	for _, name := range names {
		progress := func(done, total int64) { show(Transfer{name, done, total}) }
		if err := CopyFile(ctx, from, pull.Checkpoints.Join(dir+"/"+name).Name, filepath.Join(partial, name), progress); err != nil {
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

const (
	partBytes     = 1 << 20
	partsInFlight = 8 // enough for a link with high latency
)

// CopyFile downloads a file that the other end serves as in pull.ReadPart. It resumes after the bytes that path already
// has.
func CopyFile(ctx context.Context, from *pipe.Conn, name, path string, progress func(done, total int64)) (err error) {
	text, err := from.Call(ctx, pipe.Request{Name: name})
	if err != nil {
		return err
	}
	size, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		return fmt.Errorf("the size of %s: %w", name, err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Sync(), f.Close()) }()
	done, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var pending []func() ([]byte, error)
	for asked := done; done < size; pending = pending[1:] {
		for ; asked < size && len(pending) < partsInFlight; asked += partBytes {
			r := pipe.Request{Name: name, Offset: asked, Length: int(min(partBytes, size-asked))}
			part := sync.OnceValues(func() ([]byte, error) { return from.Call(ctx, r) })
			go part()
			pending = append(pending, part)
		}
		part, err := pending[0]()
		if err == nil && int64(len(part)) != min(partBytes, size-done) {
			err = fmt.Errorf("%s has changed while it was copied", name)
		}
		if err == nil {
			_, err = f.Write(part)
		}
		if err != nil {
			return err
		}
		done += int64(len(part))
		progress(done, size)
	}
	return nil
}

// newestVersion returns the state version of the newest checkpoint of a run, or 0.
func newestVersion(dir string, run [32]byte) (uint64, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return 0, err
	}
	versions, err := store.Versions(run)
	return slices.Max(append(versions, 0)), err
}
