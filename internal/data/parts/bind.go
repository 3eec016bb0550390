package parts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// bind takes the parts and the columns of the catalog.
func (t *Table) bind(ctx context.Context) error {
	catalog, err := t.openCatalog(ctx, func(*Part) bool { return false })
	if err != nil {
		return err
	}
	files, err := t.takeParts(catalog)
	if err != nil {
		return err
	}
	return t.bindFiles(ctx, files)
}

// openCatalog lists the table. isKnown reports, by its name and size, whether an earlier night has read a part, which
// is then not opened. It is called concurrently. An unreadable part is an error only once its footer is needed.
func (t *Table) openCatalog(ctx context.Context, isKnown func(*Part) bool) (*source.Catalog, error) {
	at := t.options.location()
	at.IsLog = t.options.Cut != nil
	at.IsKnown = func(e source.Entry) bool { return isKnown(&Part{Name: e.Name, Size: e.Size}) }
	c, err := source.OpenCatalog(ctx, at)
	if err != nil {
		return nil, err
	}
	c.Parts = slices.DeleteFunc(c.Parts, func(f *source.File) bool {
		return f.Unreadable != nil && t.options.Partitions && !t.maySelect(f.Partition)
	})
	var known []string
	t.unreadable = map[string]error{}
	for _, f := range c.Parts {
		if f.Unreadable == nil {
			continue
		}
		t.unreadable[f.Name] = PartError{Err: fmt.Errorf("%s: %w", at.Path, f.Unreadable)}
		if at.IsKnown(f.Entry) {
			known = append(known, f.Name)
		}
	}
	if known != nil {
		const text = "the model keeps all rows that it has learned from parts which now have deletion vectors, or " +
			"are gone: %s (to update the table, run REORG TABLE NAME APPLY (PURGE) or FSCK REPAIR TABLE NAME)"
		c.Notes.Warn(text, diag.List(known))
	}
	return c, nil
}

// bindFiles reads the footers of the parts, which have the given files, and sets the columns.
func (t *Table) bindFiles(ctx context.Context, files []*source.File) error {
	stored, needs := make([][]string, len(files)), t.options.Needs
	err := t.readFooters(ctx, func(i int, f *footer) {
		stored[i] = source.Visible(f.Columns(), files[i].Schema)
		needs = needs.Beyond(stored[i])
		t.setPartition(&t.Parts[i], files[i], stored[i], source.Needs{}) // for the statistics
	})
	if err != nil {
		return err
	}
	layouts := make([]*source.Layout, len(files))
	for i, f := range files {
		keys := t.setPartition(&t.Parts[i], f, stored[i], needs)
		layouts[i] = &source.Layout{Path: f.Path, Keys: keys, Stored: stored[i], HasNulls: true}
		layouts[i].LacksValue = func(name string) bool { return t.statistics.hasGaps(f.Name, name) }
	}
	join := t.join
	if numerics.SeparateCatalogs.In(t.options.Format.Numerics) {
		join = t.joinSeparately
	}
	if err := join(layouts); err != nil {
		return err
	}
	if !t.options.Partitions && !t.options.Format.Lenient {
		source.WarnOfUnreadPartitions(t.Partitions, t.Columns, &t.Notes)
	}
	return t.dropUnselected()
}

// takeParts sets the parts, and returns their files.
func (t *Table) takeParts(c *source.Catalog) (taken []*source.File, _ error) {
	t.store, t.Notes, t.Partitions = c.Store, c.Notes, c.Partitions
	var unused []string
	inBucket := urls.IsBucket(t.options.Path)
	for _, f := range c.Parts {
		switch {
		case f.Split == split.None:
			unused = append(unused, f.Name)
		case f.Size == 0:
		case f.Size == source.NotRegular:
			_, err := os.Stat(f.Path)
			return nil, cmp.Or(err, fmt.Errorf("%s: %w", f.Path, ErrNotParquet))
		case c.Store == nil, inBucket && !f.Parquet: // the footer of a local file tells
			return nil, fmt.Errorf("%s: %w", f.Path, ErrNotParquet)
		default:
			taken = append(taken, f)
		}
	}
	if !inBucket { // the fingerprint of a run covers this order
		slices.SortStableFunc(taken, func(a, b *source.File) int { return cmp.Compare(a.Split, b.Split) })
	}
	for _, f := range taken {
		t.Parts = append(t.Parts, Part{Name: f.Name, Size: f.Size, Split: f.Split})
		t.versions[f.Name] = f.Version
	}
	if unused != nil {
		t.Notes.Warn("files that are not used because they are not named after a split: %s", diag.List(unused))
	}
	return taken, nil
}

// setPartition sets the values of the partitions that are columns of a part, and returns its [source.Layout.Keys].
func (t *Table) setPartition(p *Part, f *source.File, stored []string, needs source.Needs) (keys []string) {
	var ofTable []string
	if t.options.Partitions {
		ofTable = t.Partitions
	}
	p.Partition = map[string]string{}
	values := f.Values()
	for _, key := range f.Keys(ofTable, needs.Columns) {
		value, has := values[key]
		isStored := match.Column(stored, key) >= 0
		if has && !(isStored && t.options.Filter.Names(key)) { // the stored values decide what is selected
			p.Partition[key] = value
		}
		if !isStored && (has || p.Split == split.Train) {
			keys = append(keys, key)
		}
	}
	return keys
}

// join sets the columns from the layout of each part. It drops the test parts if they don't fit.
func (t *Table) join(layouts []*source.Layout) error {
	bySplit, names := map[split.Split][]*source.Layout{}, map[string]string{}
	for i, p := range t.Parts {
		if p.hasRows() {
			bySplit[p.Split], names[layouts[i].Path] = append(bySplit[p.Split], layouts[i]), p.Name
		}
	}
	if bySplit[split.Train] == nil {
		return nil // validate reports it
	}
	columns := source.Columns{Numerics: t.options.Format.Numerics}
	for _, s := range slices.Sorted(maps.Keys(bySplit)) {
		switch err := columns.Join(s, bySplit[s]); {
		case err != nil && s == split.Test:
			t.Notes.Warn("the test files are not used: %v", err)
			t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return p.Split == split.Test })
		case err != nil:
			return err
		}
	}
	t.Columns = columns.Header(t.options.Needs.Optional, func(path string) string { return names[path] }, &t.Notes)
	return nil
}

// bindAgain takes the parts of Options.Bound, which must all be there unless they have periods. Those of
// a period that is already learned may be gone, so they are checked only when they are read.
func (t *Table) bindAgain(ctx context.Context) error {
	if err := decodeBinding(t.options.Bound, &t.Binding); err != nil {
		return err
	}
	root, err := t.options.location().Root()
	if err != nil {
		return err
	}
	var names []string
	for _, p := range t.Parts {
		names = append(names, p.Name)
	}
	found, others, err := root.Find(ctx, names)
	if err != nil {
		return err
	}
	t.store = root.Store
	if t.Periods != nil {
		for name, o := range found {
			t.versions[name] = o.Version
		}
		return nil
	}
	isUnselected := func(name string) bool { return !t.maySelect((&source.File{Path: name}).Values()) }
	t.Others = slices.DeleteFunc(others, isUnselected)
	for i := range t.Parts {
		p := &t.Parts[i]
		switch o, exists := found[p.Name]; {
		case !exists:
			return t.changed(p, "was removed")
		case o.Size != p.Size:
			return t.changed(p, fmt.Sprintf("has %d bytes instead of %d", o.Size, p.Size))
		default:
			t.versions[p.Name] = o.Version
		}
	}
	return t.readFooters(ctx, func(int, *footer) {})
}

// requests is the number of requests at once, which hides the latency of a bucket.
const requests = 16

// readFooters is like eachFooter, and also notes what the footers say about the values.
func (t *Table) readFooters(ctx context.Context, use func(part int, f *footer)) error {
	return t.eachFooter(ctx, func(i int, f *footer) {
		p := &t.Parts[i]
		use(i, f)
		t.noteBounds(p, f)
		t.statistics.add(p, f, t.maySelect(p.Partition))
		t.noteUnselected(p, f)
	})
}

// eachFooter completes the parts, and calls use with their footers in order. Known parts are only checked.
func (t *Table) eachFooter(ctx context.Context, use func(part int, f *footer)) error {
	return t.inspectFooters(ctx, func(*Part, *footer) error { return nil }, use)
}

// inspectFooters is like eachFooter, and first calls inspect, which may read the part. It does so for several parts at
// once, and again after a transient failure.
func (t *Table) inspectFooters(
	ctx context.Context, inspect func(*Part, *footer) error, use func(part int, f *footer),
) error {
	return parallel.Ahead(ctx, len(t.Parts), requests, func(i int) (*footer, error) {
		p := &t.Parts[i]
		f, err := source.WithRetries(ctx, func() (*footer, error) {
			f, err := t.footerOf(ctx, p)
			if err == nil && t.options.Bound == nil && p.Content == 0 {
				p.Content, err = t.contentOf(ctx, p, f)
			}
			return f, err
		})
		if err != nil {
			return nil, err
		}
		p.Footer, p.Rows = f.digest, f.Rows()
		if rows := slices.Max(append(p.Rows, 0)); rows > maxGroupRows {
			return nil, fmt.Errorf("%s: a row group has %d rows (write at most %d)", t.pathOf(p), rows, maxGroupRows)
		}
		return source.WithRetries(ctx, func() (*footer, error) { return f, inspect(p, f) })
	}, func(i int, f *footer) error {
		use(i, f)
		return nil
	})
}
