package samples

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parquetout"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/objects"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// This file reads tables as training does:
//
//	catalog ─► scan ─► block ─► its rows, with their kept fields ─┬─► tabular.Coder ─► Rows ─► Reader.Process
//	                                                              └─► texts or prompts ─► Reader.Use

// catalog returns the table at a path. After [Reader.Plan], it has the parts that the plan has seen.
func (r *Reader) catalog(ctx context.Context, path string) (*source.Catalog, error) {
	if c := r.catalogs[path]; c != nil {
		return c, nil
	}
	// Older models also get the listing of the last version that read a single file without its table's log.
	version := max(numerics.Of(r.Job.Numerics), numerics.NearbyLogs.Last())
	return source.OpenCatalog(ctx, source.Location{Path: path, Bucket: r.openBucket, Numerics: version})
}

func (r *Reader) openBucket(address string) (objects.Store, error) {
	if r.Buckets == nil {
		return nil, fmt.Errorf("%s: cannot read from object storage because FileOptions.Buckets is nil", address)
	}
	opened, err := r.Buckets(address)
	store, lists := opened.(objects.Store)
	if err == nil && !lists {
		err = fmt.Errorf("%s: the source from FileOptions.Buckets cannot list a bucket", address)
	}
	return store, err
}

// bySplit puts the training parts first, and those of no split last.
func bySplit(a, b *source.File) int {
	order := []split.Split{split.Train, split.Validation, split.Test, split.None}
	return slices.Index(order, a.Split) - slices.Index(order, b.Split)
}

// byPath is the order of [filepath.WalkDir].
func byPath(a, b *source.File) int {
	return slices.Compare(strings.Split(filepath.ToSlash(a.Path), "/"), strings.Split(filepath.ToSlash(b.Path), "/"))
}

// table reads the table in a directory, a zip file or a bucket, or in the files that match a pattern.
func (r *Reader) table(ctx context.Context, path string, order func(a, b *source.File) int) error {
	c, err := r.catalog(ctx, path)
	if err != nil {
		return r.skip(path, err)
	}
	return r.parts(ctx, path, c, order)
}

// parts reads the parts of the table at path.
func (r *Reader) parts(ctx context.Context, path string, c *source.Catalog, order func(a, b *source.File) int) error {
	slices.SortStableFunc(c.Parts, order)
	r.warn(path, c)
	if len(c.Parts) > 0 && (urls.IsBucket(path) || !slices.ContainsFunc(c.Parts, r.mayBeText)) {
		if err := r.checkKind(c.Parts[0].Path, source.CSV); err != nil {
			return err
		}
		return r.scan(ctx, source.KindOf(c.Parts[0].Path), c.Scan)
	}
	for _, part := range c.Parts {
		if len(c.Parts) > 1 && source.IsEmpty(part.Path) {
			continue
		}
		if err := r.file(ctx, part.Path); err != nil {
			return err
		}
	}
	return nil
}

// warn reports the warnings of the catalog of the table at path.
func (r *Reader) warn(path string, c *source.Catalog) {
	for _, n := range c.Notes {
		if n.Warning {
			r.Note(path, n.Text)
		}
	}
}

// mayBeText reports whether a part may have to be read as another kind of file than a table.
func (r *Reader) mayBeText(part *source.File) bool {
	if r.Kind != "" {
		return !slices.Contains(tableKinds, r.Kind)
	}
	return trainedOn(r.Preprocessing) != source.CSV && !part.Parquet && !source.HasRecords(part.Path)
}

// tableFile reads a table of one file, whose content is in.
func (r *Reader) tableFile(ctx context.Context, path, kind string, in io.Reader) error {
	if info, err := os.Stat(path); r.isStdin(path) || err != nil || !info.Mode().IsRegular() {
		return r.scan(ctx, kind, func(ctx context.Context, q source.Query, use func(*source.Block) error) error {
			if r.flushes(path) {
				q.Flush = r.Flush
			}
			return source.ScanReader(ctx, path, in, q, use)
		})
	}
	c, err := r.catalog(ctx, path)
	if err != nil {
		return r.skip(path, err)
	}
	r.warn(path, c)
	return r.scan(ctx, kind, c.Scan)
}

// format returns the options of the training table, for a kind of file.
func (r *Reader) format(kind string) table.Options {
	t, version := dataset.Table{Header: true}, r.Job.Numerics
	switch spec := r.Job.Data.(type) {
	case *dataset.CSV:
		t = spec.Table
	case *dataset.TextCSV:
		t = spec.Table
	case *dataset.Chats:
		t.Delimiter, t.Encoding, t.Sheet = spec.Delimiter, spec.Encoding, spec.Sheet
	}
	switch {
	case r.Kind == source.TSV:
		t.Delimiter = "tab"
	case cmp.Or(r.Kind, kind) == source.TSV:
		t.Delimiter = dataset.DelimiterOfTSV(version)
	}
	if r.readsJSONFields() {
		version = numerics.Newest
	}
	return table.Options{
		Delimiter: t.Delimiter, Encoding: t.Encoding, Sheet: t.Sheet, NoHeader: !t.Header, Lenient: true,
		Released: numerics.PlainTables.In(version), Numerics: version, JSONFields: r.readsJSONFields(),
	}
}

// readsJSONFields reports whether the model needs the structure and the whitespace of its fields.
func (r *Reader) readsJSONFields() bool {
	return isLanguage(r.Preprocessing) || isTagger(r.Preprocessing)
}

func (r *Reader) query(kind string) source.Query {
	q := source.Query{Format: r.format(kind), Kept: r.Keep, DecodeKept: r.packing == nil || r.packing.needsText}
	switch trainedOn(r.Preprocessing) {
	case source.CSV:
		q.Format.ValueNumerics = r.Preprocessing.Preprocess.Table.ValueNumerics
		q.Needs = tabular.Needs(r.Preprocessing.Preprocess.Table)
	case source.Text:
		q.Columns = []string{r.textColumn()}
	}
	return q
}

// A scanFunc is source.Catalog.Scan.
type scanFunc func(context.Context, source.Query, func(*source.Block) error) error

// scan reads a sample from each row that a scan yields.
func (r *Reader) scan(ctx context.Context, kind string, scan scanFunc) error {
	p := &partReader{Reader: r}
	err := scan(ctx, r.query(kind), func(b *source.Block) error {
		if b.First {
			if err := p.closeCopies(); err != nil {
				return err
			}
			p.partState = partState{}
		}
		return p.read(ctx, b)
	})
	return cmp.Or(err, p.closeCopies())
}

// A partReader reads the blocks of one part after the other.
type partReader struct {
	*Reader
	partState
	rows    []Row        // of the current block
	columns []keptColumn // likewise
}

// partState is what the blocks of a part share.
type partState struct {
	skipped  bool // the rest of the part
	index    int  // of the next sample
	nextLine int  // the first line that belongs to no row so far

	features *tabular.Transform // adapted to the first block
	imageDir string
	prompts  filler

	copies []parquetout.Source // of each kept column in the row group; nil for those that are read as text
	group  int
}

func (p *partReader) read(ctx context.Context, b *source.Block) error {
	if p.skipped {
		return nil
	}
	deliver, err := p.prepare(ctx, b)
	if err != nil {
		p.skipped = true
		return p.skipf(b.Path, "%w", p.explain(err))
	}
	return deliver()
}

// prepare returns a function that delivers the samples of a block, or the reason to skip the rest of its part.
func (p *partReader) prepare(ctx context.Context, b *source.Block) (deliver func() error, err error) {
	if b.Err != nil {
		return nil, b.Err
	}
	for _, n := range b.Notes {
		p.Note(b.Path, n.Text)
	}
	for _, n := range b.Table.Notes() {
		p.Note(b.Path, n.Text)
	}
	if err := p.listRows(b); err != nil {
		return nil, err
	}
	if err := p.keep(ctx, b); err != nil {
		return nil, err
	}
	if trainedOn(p.Preprocessing) == source.CSV {
		coder, err := p.coder(ctx, b)
		return func() error { return p.encodeRows(ctx, b, coder) }, err
	}
	fill, err := p.filler(b)
	return func() error { return p.useRows(b, fill) }, err
}

// explain adds to an error about missing columns the option that has named them.
func (r *Reader) explain(err error) error {
	missing, ok := errors.AsType[*source.MissingColumns](err)
	switch {
	case ok && missing.Kept:
		return fmt.Errorf("FileOptions.Keep: %w", err)
	case ok && trainedOn(r.Preprocessing) == source.Text:
		const text = "the column %q is missing (the table has %s; set FileOptions.Column to the name of the text column)"
		return fmt.Errorf(text, r.textColumn(), diag.List(missing.Found))
	}
	return err
}
