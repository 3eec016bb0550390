package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/deltalog"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// listBucket is [OpenCatalog] for a bucket.
func (at Location) listBucket(ctx context.Context) (*Catalog, error) {
	r, err := at.Root()
	if err != nil {
		return nil, err
	}
	listed, err := r.list(ctx)
	if err != nil {
		return nil, err
	}
	if len(listed) == 0 {
		return nil, fmt.Errorf("%s has no files: %w", at.Path, fs.ErrNotExist)
	}
	var notes diag.Log
	l, below, err := at.withLog(ctx, r, entriesOf(slices.Collect(maps.Values(listed))), &notes)
	if err != nil {
		return nil, err
	}
	l.relist = func() (entries []Entry, _ error) {
		again, err := r.list(ctx)
		for name, o := range again {
			listed[name], entries = o, append(entries, Entry{below + name, o.Size})
		}
		return entries, err
	}
	c, err := at.account(ctx, l)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at.Path, err)
	}
	c.Store, c.remote, c.Notes = r.Store, true, append(c.Notes, notes...)
	for _, f := range c.Parts {
		f.Name = strings.TrimPrefix(f.Name, below)
		f.Path, f.Version = r.Store.String()+"/"+f.Name, listed[f.Name].Version
	}
	return c, nil
}

// withLog returns the listing of the files at a root. They may be a part of a table whose log lies above the root. The
// listing then begins there, and has them in the directory below, which is empty or ends with a slash.
func (at Location) withLog(
	ctx context.Context, r *Root, entries []Entry, notes *diag.Log,
) (l Listing, below string, err error) {
	storeAt := func(n int) (objects.Store, error) { return at.Bucket(urls.BucketScheme + path.Join(r.dirs[:n]...)) }
	l = Listing{Pattern: r.pattern, Entries: entries, Numerics: at.Numerics}
	denied := ""
	l, n, err := l.WidenToLog(r.dirs, func(n int, prefix string) ([]Entry, error) {
		store, err := storeAt(n)
		if err != nil {
			return nil, err
		}
		found, err := WithRetries(ctx, func() ([]objects.Object, error) { return store.Objects(ctx, prefix) })
		if errors.Is(err, fs.ErrPermission) { // credentials may be limited to the prefix of the data
			// A mere directory named data further above is no reason to warn, nor is a name of two characters.
			if prefix == deltalog.Dir+"/" && !slices.ContainsFunc(r.dirs[n:], deltaPrefix.MatchString) {
				denied = store.String()
			}
			return nil, nil
		}
		return entriesOf(found), err
	})
	if err != nil {
		return l, "", err
	}
	if denied != "" && n == len(r.dirs) && !r.isFolder { // a folder of Spark is no partition
		const text = "%s cannot be listed; if it is a Delta, Hudi or Iceberg table, its deleted and outdated rows " +
			"are read too (allow listing it, so that dlnode finds its log)"
		notes.Warn(text, denied)
	}
	store, err := storeAt(n)
	l.Open = opener(ctx, store, l.Entries)
	if n < len(r.dirs) {
		below = path.Join(r.dirs[n:]...) + "/"
	}
	return l, below, err
}

func entriesOf(all []objects.Object) (entries []Entry) {
	for _, o := range all {
		entries = append(entries, Entry{Name: o.Name, Size: o.Size})
	}
	return entries
}

// opener returns the function [Listing.Open] for some files of a store.
func opener(ctx context.Context, store objects.Store, entries []Entry) func(string) (io.ReadCloser, error) {
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	return func(name string) (io.ReadCloser, error) {
		return &objectReader{ctx: ctx, store: store, name: name, end: sizes[name]}, nil
	}
}
