package parts

import (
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

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A location is a folder, and the part of a path that selects files in it.
type location struct {
	store   objects.Store
	pattern string   // as in source.Listing; it may be the name of one file
	dirs    []string // the bucket and the directories that lead to the store; nil for a local folder
}

func locate(o Options) (location, error) {
	if !urls.IsBucket(o.Path) {
		return locateFolder(o.Path)
	}
	if o.Bucket == nil {
		return location{}, fmt.Errorf("%s: cannot read from object storage because Env.Buckets is nil", o.Path)
	}
	elements := strings.Split(strings.TrimRight(o.Path[len(urls.BucketScheme):], "/"), "/")
	folders := slices.IndexFunc(elements, func(e string) bool { return strings.ContainsAny(e, "*?[") })
	if folders < 0 {
		folders = len(elements)
	}
	if folders == len(elements) && folders > 1 && source.HasRecords(elements[folders-1]) { // a file, or a folder of Spark
		folders--
	}
	store, err := o.Bucket(urls.BucketScheme + strings.Join(elements[:folders], "/"))
	return location{store, strings.Join(elements[folders:], "/"), elements[:folders]}, err
}

// locateFolder returns the longest prefix of a path that is a directory, and the rest.
func locateFolder(name string) (location, error) {
	if _, err := os.Stat(name); err != nil && !files.IsPattern(name) {
		return location{}, err
	}
	dir, pattern := filepath.Clean(name), ""
	for {
		if info, err := os.Stat(dir); err == nil && info.IsDir() || dir == filepath.Dir(dir) {
			return location{store: folder(dir), pattern: pattern}, nil
		}
		dir, pattern = filepath.Dir(dir), path.Join(filepath.Base(dir), pattern)
	}
}

// list returns the files that the pattern may select, by name.
func (at location) list(ctx context.Context) (map[string]objects.Object, error) {
	prefix := at.pattern
	if i := strings.IndexAny(prefix, "*?["); i >= 0 {
		prefix = prefix[:i]
	}
	all, err := withRetries(ctx, func() ([]objects.Object, error) { return at.store.Objects(ctx, prefix) })
	listed := map[string]objects.Object{}
	for _, o := range all {
		listed[o.Name] = o
	}
	return listed, err
}

// mayBePart reports whether a file looks like a part that the pattern selects.
func (at location) mayBePart(name string) bool {
	elements := strings.Split(name, "/")
	isHidden := func(element string) bool { return strings.HasPrefix(element, "_") || strings.HasPrefix(element, ".") }
	if !strings.HasSuffix(name, ".parquet") || slices.ContainsFunc(elements, isHidden) {
		return false
	}
	depth := min(len(elements), strings.Count(at.pattern, "/")+1)
	matches, err := path.Match(at.pattern, strings.Join(elements[:depth], "/"))
	return at.pattern == "" || matches && err == nil
}

// find sets the parts to those that are at a location.
func (t *Table) find(ctx context.Context, at location) error {
	listed, err := at.list(ctx)
	if err != nil {
		return err
	}
	if len(listed) == 0 {
		return fmt.Errorf("%s has no files: %w", t.options.Path, fs.ErrNotExist)
	}
	var inventory *source.Inventory
	if dir, isLocal := at.store.(folder); isLocal {
		inventory, err = dir.account(t.options.Path)
	} else {
		inventory, err = at.account(ctx, t.options, listed)
	}
	if err != nil {
		return err
	}
	t.Notes, t.Partitions = inventory.Notes, inventory.Partitions
	var unused []string
	for _, p := range inventory.Parts {
		o, isListed := listed[p.Name]
		switch {
		case p.Split == split.None:
			unused = append(unused, p.Name)
		case isListed && o.Size == 0:
		case !p.Parquet || !isListed:
			return fmt.Errorf("%s/%s: %w", at.store, p.Name, ErrNotParquet)
		default:
			t.Parts = append(t.Parts, Part{Name: p.Name, Size: o.Size, Split: p.Split, Partition: p.Partition})
			t.versions[p.Name] = o.Version
		}
	}
	if unused != nil {
		t.Notes.Warn("files that are not used because they are not named after a split: %s", diag.List(unused))
	}
	return nil
}

// account returns what the listed files of a bucket are. They may be a part of a table with a log, which lies above.
func (at location) account(
	ctx context.Context, o Options, listed map[string]objects.Object,
) (*source.Inventory, error) {
	storeAt := func(n int) (objects.Store, error) { return o.Bucket(urls.BucketScheme + path.Join(at.dirs[:n]...)) }
	l := source.Listing{Pattern: at.pattern, Entries: entriesOf(slices.Collect(maps.Values(listed)))}
	denied := ""
	l, n, err := l.WidenToLog(at.dirs, func(n int, prefix string) ([]source.Entry, error) {
		store, err := storeAt(n)
		if err != nil {
			return nil, err
		}
		found, err := withRetries(ctx, func() ([]objects.Object, error) { return store.Objects(ctx, prefix) })
		if errors.Is(err, fs.ErrPermission) { // credentials may be limited to the prefix of the data
			denied = store.String()
			return nil, nil
		}
		return entriesOf(found), err
	})
	if err != nil {
		return nil, err
	}
	root, err := storeAt(n)
	if err != nil {
		return nil, err
	}
	l.Open = opener(ctx, root, l.Entries)
	inventory, err := source.Account(ctx, l)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Path, err)
	}
	if denied != "" && n == len(at.dirs) {
		const text = "%s cannot be listed; if it is a Delta, Hudi or Iceberg table, its deleted and outdated rows " +
			"are read too (allow listing it, so that dlnode finds its log)"
		inventory.Notes.Warn(text, denied)
	}
	for i, p := range inventory.Parts {
		inventory.Parts[i].Name = strings.TrimPrefix(p.Name, path.Join(at.dirs[n:]...)+"/")
	}
	return inventory, nil
}

func entriesOf(all []objects.Object) (entries []source.Entry) {
	for _, o := range all {
		entries = append(entries, source.Entry{Name: o.Name, Size: o.Size})
	}
	return entries
}

// opener returns the function [source.Listing.Open] for some files of a store.
func opener(ctx context.Context, store objects.Store, entries []source.Entry) func(string) (io.ReadCloser, error) {
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[e.Name] = e.Size
	}
	return func(name string) (io.ReadCloser, error) {
		if sizes[name] == 0 {
			return io.NopCloser(strings.NewReader("")), nil
		}
		return withRetries(ctx, func() (io.ReadCloser, error) {
			content, _, err := store.Range(ctx, name, 0, sizes[name])
			return content, err
		})
	}
}

// A folder is a directory as an [objects.Store]. The version of a file is the time of its last change.
type folder string

func (f folder) String() string { return filepath.ToSlash(string(f)) }

func isLocal(name string) bool { return filepath.IsLocal(filepath.FromSlash(name)) }

func versionOf(info fs.FileInfo) string {
	return fmt.Sprint(info.Size(), " ", info.ModTime().UnixNano())
}

// account finds the files of the table at a path in the folder, as the reader of whole tables does.
func (f folder) account(whole string) (*source.Inventory, error) {
	found, err := source.FindFiles(whole)
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(string(f))
	if err != nil {
		return nil, err
	}
	inventory := &source.Inventory{Notes: found.Notes, Partitions: found.Partitions}
	bySplit := [...][]string{
		split.None: found.Unused, split.Train: found.Train, split.Validation: found.Validation, split.Test: found.Test,
	}
	for s, names := range bySplit {
		for _, name := range names {
			p := source.Part{Split: split.Split(s), Parquet: true, Partition: map[string]string{}} // its footer tells
			for key, value := range found.PartitionsOf(name) {
				if slices.Contains(found.Partitions, key) {
					p.Partition[key] = value
				}
			}
			if name, err = filepath.Abs(name); err == nil {
				name, err = filepath.Rel(root, name)
			}
			if err != nil {
				return nil, err
			}
			p.Name = filepath.ToSlash(name)
			inventory.Parts = append(inventory.Parts, p)
		}
	}
	return inventory, nil
}

// Objects implements [objects.Store]. It follows links to files. It leaves out what it cannot read, which is an error
// only if that is a part.
func (f folder) Objects(ctx context.Context, prefix string) (all []objects.Object, err error) {
	tree := os.DirFS(string(f))
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case name == "." || ctx.Err() != nil:
			return errors.Join(err, ctx.Err())
		case d.IsDir() && (err != nil || !strings.HasPrefix(name, prefix) && !strings.HasPrefix(prefix, name+"/")):
			return fs.SkipDir
		case d.IsDir() || !strings.HasPrefix(name, prefix):
			return nil
		}
		if info, unreadable := fs.Stat(tree, name); unreadable == nil && info.Mode().IsRegular() {
			all = append(all, objects.Object{Name: name, Size: info.Size(), Version: versionOf(info)})
		}
		return nil
	})
	return all, err
}

// Range implements [objects.Store].
func (f folder) Range(_ context.Context, name string, off, n int64) (io.ReadCloser, string, error) {
	file, err := files.Open(filepath.Join(string(f), filepath.FromSlash(name)))
	if err != nil {
		return nil, "", err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, "", errors.Join(err, file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(file, off, n), file}, versionOf(info), nil
}

// AreAt reports whether a local path names a table of Parquet files.
func AreAt(path string) bool {
	_, err := Open(context.Background(), Options{Path: path})
	return err == nil
}
