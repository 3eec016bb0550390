package source

import (
	"archive/zip"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// This file lists the parts of a table, for every command and every way of reading:
//
//	a folder, a zip file or a bucket ─► Listing ─► Account ─► Catalog ─► headers or footers ─► Columns

// A Location says where a table is.
type Location struct {
	// Path names a file, a directory, a zip file, a pattern or s3://BUCKET/PREFIX. It may continue inside a zip file, as
	// in data.zip/train-*.csv.
	Path       string
	Bucket     func(address string) (objects.Store, error) // opens a bucket; nil rejects such paths
	Numerics   int                                         // the version of the rules; 0 means the newest
	Conversion *Conversion                                 // may be nil

	// IsKnown is set by a caller that may need only some parts, and that checks [Part.Unreadable] before it reads one.
	// It reports whether a file is known to be a Parquet part. Such a file is not opened, since it
	// may have been archived. IsKnown is called concurrently.
	IsKnown func(Entry) bool
	// IsLog says that the table is learned in periods, so that parts may arrive late, and expire.
	IsLog bool
}

// A File is a part of a [Catalog]. Its Name is relative to the catalog's Store.
type File struct {
	Part
	Path    string // for messages, and for [OpenFile] unless it is in a bucket
	Version string // as in [objects.Object]
}

// A Catalog lists the parts of a table.
type Catalog struct {
	Parts      []*File       // in the order of their rows
	Partitions []string      // as in Inventory
	Notes      diag.Log      // likewise
	Store      objects.Store // nil for a zip file

	remote bool     // Store is a bucket
	single bool     // the path names the only part, so nothing was listed
	others []string // as in Files
}

// OpenCatalog lists the table at a location. If that is one local file, and no log applies to it, only opening the
// part reports its errors.
func OpenCatalog(ctx context.Context, at Location) (*Catalog, error) {
	if urls.IsBucket(at.Path) {
		return at.listBucket(ctx)
	}
	return at.listLocal(ctx)
}

func (at Location) listLocal(ctx context.Context) (*Catalog, error) {
	root, pattern, info, err := cutPath(at.Path)
	if err != nil {
		return nil, err
	}
	switch {
	case isZip(info):
		z, err := zip.OpenReader(root)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", root, err)
		}
		defer z.Close() // only read from
		return at.listTree(ctx, z, root, pattern)
	case !info.IsDir(), pattern != "." && !strings.ContainsAny(pattern, wildcards):
		return at.listFile(ctx, info.Mode().IsRegular() && pattern == ".")
	}
	wide := root
	if !numerics.FilesByExtension.In(at.Numerics) {
		wide, pattern = widenToLog(root, pattern, at.Numerics)
	}
	c, err := at.listTree(ctx, os.DirFS(wide), wide, pattern)
	if err != nil {
		return nil, err
	}
	return c.inFolder(root)
}

const wildcards = "*?["

// listFile returns the catalog of a single file. The log of a Delta, Hudi or Iceberg table applies to it as it does to
// a pattern, which a shell turns into single files.
func (at Location) listFile(ctx context.Context, isRegular bool) (*Catalog, error) {
	only := &File{Path: at.Path, Part: Part{Split: split.Train}}
	c, dir, name := &Catalog{Parts: []*File{only}, single: true}, filepath.Dir(at.Path), filepath.Base(at.Path)
	if !isRegular || filepath.Ext(name) != ".parquet" || numerics.NearbyLogs.In(at.Numerics) {
		return c.inFolder(dir)
	}
	root, pattern := widenToLog(dir, literal.Replace(name), at.Numerics)
	tree := os.DirFS(root)
	if logIn(tree, ".") == "" && !isNamedLikeLogged(name) {
		return c.inFolder(dir)
	}
	at.IsKnown = nil // an unreadable part is an error at once
	table, err := at.listTree(ctx, tree, root, pattern)
	if err != nil {
		return nil, fmt.Errorf("%w; to read the file as it is, copy it out of its table", err)
	}
	part := table.Parts[0]
	only.Partition, only.Schema, only.Types = part.Partition, part.Schema, part.Types
	c.Notes = table.Notes
	return c.inFolder(dir)
}

// listTree lists the parts that a pattern selects in a tree, which is at the path root.
func (at Location) listTree(ctx context.Context, tree fs.FS, root, pattern string) (c *Catalog, err error) {
	if numerics.FilesByExtension.In(at.Numerics) {
		c, err = at.Conversion.findByExtension(tree, root, pattern)
	} else {
		var l Listing
		if l, err = listTree(tree, pattern, at.Numerics); err == nil {
			c, err = at.account(ctx, l)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at.Path, err)
	}
	for _, f := range c.Parts {
		f.Path = filepath.Join(root, filepath.FromSlash(f.Name))
	}
	return c, nil
}

// account returns the parts among the files of a listing.
func (at Location) account(ctx context.Context, l Listing) (*Catalog, error) {
	l.Numerics, l.conversion, l.isKnown, l.isLog = at.Numerics, at.Conversion, at.IsKnown, at.IsLog
	inv, err := Account(ctx, l)
	if err != nil {
		return nil, err
	}
	c := &Catalog{Partitions: inv.Partitions, Notes: inv.Notes}
	for _, p := range inv.Parts {
		c.Parts = append(c.Parts, &File{Part: p})
	}
	return c, nil
}

// inFolder makes a directory the store of the parts, and returns c.
func (c *Catalog) inFolder(dir string) (*Catalog, error) {
	c.Store = directory(filepath.Clean(dir))
	root, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range c.Parts {
		name, err := filepath.Abs(f.Path)
		if err == nil {
			name, err = filepath.Rel(root, name)
		}
		if err != nil {
			return nil, err
		}
		f.Name = filepath.ToSlash(name)
		if f.Unreadable != nil { // it keeps the size that its log gives
			continue
		}
		f.Size = NotRegular
		if o, isFile := objectAt(f.Path); isFile {
			f.Size, f.Version = o.Size, o.Version
		}
	}
	return c, nil
}

// Values returns the values of the partitions in a file. They include those that only the path of the table names, as
// in sales/year=2024.
func (f *File) Values() map[string]string {
	values := map[string]string{}
	for _, p := range partitionsOf(filepath.ToSlash(f.Path)) {
		values[p.key] = p.value
	}
	maps.Copy(values, f.Partition)
	return values
}

// Keys returns the partitions that are columns of a file: those of its table, and any other that is needed. A trained
// model may need one that is the same in the whole table.
func (f *File) Keys(ofTable, needed []string) []string {
	keys := slices.Clip(ofTable)
	for _, key := range without(slices.Sorted(maps.Keys(f.Values())), keys) {
		if match.Column(needed, key) >= 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

// WarnOfUnreadPartitions reports the partitions of a table that are not among its columns.
func WarnOfUnreadPartitions(partitions, columns []string, notes *diag.Log) {
	if unread := without(partitions, columns); len(unread) > 0 {
		notes.Warn("partitions that are not read as columns: %s (set partitions: true to read them)", diag.List(unread))
	}
}
