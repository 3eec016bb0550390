package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// This file finds the store that a path lies in, and repeats the requests that fail there.

// A Root is a folder or a prefix of a bucket, and the rest of a path, which selects files in it.
type Root struct {
	Store objects.Store

	pattern  string   // as in Listing; it may be the name of one file
	numerics int      // as in Listing
	isFolder bool     // the pattern is known to be the name of a folder
	dirs     []string // the bucket and the directories that lead to the store; nil for a local folder
}

// Root returns the root to which the names of the parts are relative. It lists nothing.
func (at Location) Root() (*Root, error) {
	if !urls.IsBucket(at.Path) {
		return localRoot(at.Path, at.Numerics)
	}
	if at.Bucket == nil {
		return nil, fmt.Errorf("%s: cannot read from object storage because Env.Buckets is nil", at.Path)
	}
	r := &Root{numerics: at.Numerics}
	elements := strings.Split(strings.TrimRight(at.Path[len(urls.BucketScheme):], "/"), "/")
	n := slices.IndexFunc(elements, func(e string) bool { return strings.ContainsAny(e, wildcards) })
	if n < 0 {
		n = len(elements)
	}
	if n == len(elements) && n > 1 && HasRecords(elements[n-1]) { // a file, or a folder of Spark
		n, r.isFolder = n-1, strings.HasSuffix(at.Path, "/")
	}
	var err error
	r.dirs, r.pattern = elements[:n], strings.Join(elements[n:], "/")
	r.Store, err = at.Bucket(urls.BucketScheme + strings.Join(r.dirs, "/"))
	return r, err
}

// localRoot returns the longest prefix of a path that is a directory, and the rest.
func localRoot(name string, version int) (*Root, error) {
	if _, err := os.Stat(name); err != nil && !files.IsPattern(name) {
		return nil, err
	}
	dir, pattern := filepath.Clean(name), ""
	for {
		if info, err := os.Stat(dir); err == nil && info.IsDir() || dir == filepath.Dir(dir) {
			return &Root{Store: directory(dir), pattern: pattern, numerics: version}, nil
		}
		dir, pattern = filepath.Dir(dir), path.Join(filepath.Base(dir), pattern)
	}
}

// list returns the files that the pattern may select, by name.
func (r *Root) list(ctx context.Context) (map[string]objects.Object, error) {
	prefix := r.pattern
	if i := strings.IndexAny(prefix, wildcards); i >= 0 {
		prefix = prefix[:i]
	} else if r.isFolder {
		prefix += "/"
	}
	all, err := WithRetries(ctx, func() ([]objects.Object, error) { return r.Store.Objects(ctx, prefix) })
	if errors.Is(err, fs.ErrPermission) && prefix == r.pattern && prefix != "" { // the credentials may be for the folder
		r.isFolder = true
		return r.list(ctx)
	}
	listed := map[string]objects.Object{}
	for _, o := range all {
		listed[o.Name] = o
	}
	return listed, err
}

// Find returns those of the named files that exist, and the names of the other Parquet files that the path selects.
func (r *Root) Find(ctx context.Context, names []string) (found map[string]objects.Object, others []string, _ error) {
	listed, err := r.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	found = map[string]objects.Object{}
	for _, name := range names {
		o, exists := listed[name]
		if dir, isLocal := r.Store.(directory); isLocal && !exists { // a pattern may have led through a link
			o, exists = objectAt(filepath.Join(string(dir), filepath.FromSlash(name)))
		}
		if exists {
			found[name] = o
		}
		delete(listed, name)
	}
	l := Listing{Pattern: r.pattern, Numerics: r.numerics}
	return found, slices.DeleteFunc(slices.Sorted(maps.Keys(listed)), func(name string) bool {
		return !l.Selects(name) || path.Ext(name) != ".parquet" || slices.ContainsFunc(strings.Split(name, "/"), isHidden)
	}), nil
}

// A PartError reports a part that has changed, is gone or is corrupt. Reading it again would not help.
type PartError struct{ Err error }

func (e PartError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e PartError) Unwrap() error { return e.Err }

// Is reports whether target is [supply.ErrBroken].
func (PartError) Is(target error) bool { return target == supply.ErrBroken }

// IsFinal reports whether repeating a request would give the same error.
func IsFinal(err error) bool {
	return errors.As(err, new(PartError)) || buffer.IsShortage(err) || !retry.IsTransient(retry.Classify(err))
}

// WithRetries repeats a request a few times after transient failures, and then as [retry.Await] does.
// It does not await a disk, whose failure may last until the process restarts or moves to another machine.
func WithRetries[T any](ctx context.Context, request func() (T, error)) (result T, err error) {
	attempt := func() (err error) {
		result, err = request()
		isBadPath := isOfDisk(err) && !disk.IsTransient(err)
		if IsFinal(err) || isBadPath {
			return err
		}
		return retry.Transient(err)
	}
	var diskErr error
	err = retry.Await(ctx, "data", func() error {
		err := retry.Briefly(500*time.Millisecond).Do(ctx, attempt)
		if isOfDisk(err) {
			diskErr = err
			return nil
		}
		return err
	})
	return result, cmp.Or(diskErr, err)
}

func isOfDisk(err error) bool { return errors.As(err, new(*fs.PathError)) }

// An objectReader reads a range of one version of a file. If an answer is cut off, it requests the rest.
type objectReader struct {
	ctx      context.Context
	store    objects.Store
	name     string
	version  string // "" takes that of the first answer
	off, end int64
	body     io.ReadCloser // nil between two requests
}

func (r *objectReader) Read(dst []byte) (int, error) {
	if r.off >= r.end {
		return 0, io.EOF
	}
	return WithRetries(r.ctx, func() (int, error) {
		isNewAnswer := r.body == nil
		if err := r.request(); err != nil {
			return 0, err
		}
		n, err := r.body.Read(dst[:min(int64(len(dst)), r.end-r.off)])
		r.off += int64(n)
		switch {
		case n > 0 || err == nil: // an error recurs in the next call
			return n, nil
		case isNewAnswer && err == io.EOF: // the file is shorter than in the listing
			err = errModified
		case !isOfDisk(err): // the cause is not wrapped, so that no parser takes it for the end of the file
			err = fmt.Errorf("the answer for %s was cut off: %v", r.name, err)
		}
		return 0, errors.Join(err, r.Close())
	})
}

// request sets the body, unless there is one.
func (r *objectReader) request() error {
	if r.body != nil {
		return nil
	}
	body, version, err := r.store.Range(r.ctx, r.name, r.off, r.end-r.off)
	if err != nil {
		return err
	}
	if r.version = cmp.Or(r.version, version); version != r.version {
		return errors.Join(errModified, body.Close())
	}
	r.body = body
	return nil
}

var errModified = PartError{errors.New("it was modified while it was being read (try again once it is complete)")}

func (r *objectReader) Close() (err error) {
	if r.body != nil {
		err = r.body.Close()
	}
	r.body = nil
	return err
}
