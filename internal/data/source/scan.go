package source

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/feed"
	"github.com/dlnode/dlnode/internal/data/parallel"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// This file reads the rows of a catalog once and in order, with little memory.

// A Query says what a scan reads.
type Query struct {
	Needs  // without Columns, all stored columns are read
	Format reader.Options

	Kept       []string // further columns, which the caller copies
	DecodeKept bool     // Block.Table has them in Parquet too

	// Flush, if set, ends a block of text where its writer pauses, and is called before the scan waits for more.
	Flush func() error
}

// A Block holds consecutive rows of a part. It is valid during the call that receives it.
type Block struct {
	Path  string
	First bool  // of its part
	Err   error // why the rest of the part cannot be read; the fields below are then zero

	*Records               // the valid rows, with at least the columns of the query
	Table    *reader.Table // their lines, the malformed rows and the notes of the parser
	Kept     []KeptColumn
	IsArray  bool // the part is an array of JSON, so its lines are not its rows

	Footer *reader.Footer // nil unless the part is Parquet
	Group  int            // the row group
}

// A scan is a call of [Catalog.Scan].
type scan struct {
	Query
	catalog *Catalog
	use     func(*Block) error

	stopped error                      // the result of use that has ended the scan
	headers func() ([][]string, error) // see readHeaders
	absent  map[string]bool            // the optional columns that have been reported
}

func (c *Catalog) newScan(ctx context.Context, q Query, use func(*Block) error) *scan {
	q.Columns = distinct(q.Columns)
	q.Format.Lenient, q.Format.Select = true, &columnar.Selection{Keys: slices.Concat(q.Columns, q.Kept), AllRows: true}
	s := &scan{Query: q, catalog: c, use: use, absent: map[string]bool{}}
	s.headers = sync.OnceValues(func() ([][]string, error) { return s.readHeaders(ctx) })
	return s
}

func distinct(names []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(names), func(name string) (repeated bool) {
		repeated, seen[name] = seen[name], true
		return repeated
	})
}

// Scan calls use with the blocks of all parts, and returns its first error. A part that cannot be read ends with a
// block that has Err, and the scan continues.
func (c *Catalog) Scan(ctx context.Context, q Query, use func(*Block) error) error {
	s := c.newScan(ctx, q, use)
	return s.eachPart(ctx, true, func(p *openPart) error {
		if len(c.Parts) > 1 && (p.Size == 0 && c.remote || !c.remote && IsEmpty(p.Path)) {
			return nil
		}
		return s.finish(ctx, p, s.read(ctx, p))
	})
}

// ScanReader is [Catalog.Scan] for one file that can be read only once.
func ScanReader(ctx context.Context, name string, in io.Reader, q Query, use func(*Block) error) error {
	s, p := new(Catalog).newScan(ctx, q, use), &openPart{File: &File{Path: name}}
	return s.finish(ctx, p, s.readStream(ctx, p, in))
}

// An openPart is a part with what a scan has read of it.
type openPart struct {
	*File
	footer  *reader.Footer       // nil for a part that is read as a stream
	first   []reader.GroupColumn // its first row group, if that was downloaded
	err     error
	isArray bool     // as in Block
	started bool     // a block has been passed on
	notes   diag.Log // for that block
}

// eachPart calls use for each part. It reads the footers of the next parts meanwhile, and with withRows also the first
// row groups of the small ones in a bucket.
func (s *scan) eachPart(ctx context.Context, withRows bool, use func(*openPart) error) error {
	const requests, smallPart = 8, 8 << 20
	return parallel.Ahead(ctx, len(s.catalog.Parts), requests, func(i int) (*openPart, error) {
		p := &openPart{File: s.catalog.Parts[i]}
		p.footer, p.err = s.catalog.Footer(ctx, p.File, s.Format)
		if withRows && s.catalog.remote && p.footer != nil && len(p.footer.Rows()) > 0 && p.Size <= smallPart {
			p.first, p.err = s.download(ctx, p, 0)
		}
		return p, nil
	}, func(_ int, p *openPart) error { return use(p) })
}

// Footer returns the footer of a part. It returns nil, nil unless that is a Parquet file which can be read by ranges.
func (c *Catalog) Footer(ctx context.Context, f *File, format reader.Options) (*reader.Footer, error) {
	if c.Store == nil || format.Released {
		return nil, nil
	}
	footer, err := parseFooter(c.rangesOf(ctx, f), f.Path, f.Size, format)
	if errors.Is(err, ErrNoFooter) {
		return nil, nil
	}
	return footer, err
}

func parseFooter(read RangeReader, path string, size int64, format reader.Options) (*reader.Footer, error) {
	_, tail, err := ReadFooter(read, size, 0)
	if err != nil {
		return nil, err
	}
	footer, err := reader.ParseFooter(path, size, tail, format)
	if err != nil {
		return nil, err
	}
	return footer, nil
}

func (c *Catalog) rangesOf(ctx context.Context, f *File) RangeReader {
	return func(dst []byte, off int64) error {
		in := c.openRange(ctx, f, off, int64(len(dst)))
		_, err := io.ReadFull(in, dst)
		return errors.Join(err, in.Close())
	}
}

func (c *Catalog) openRange(ctx context.Context, f *File, off, n int64) io.ReadCloser {
	return &objectReader{ctx: ctx, store: c.Store, name: f.Name, version: f.Version, off: off, end: off + n}
}

func (c *Catalog) open(ctx context.Context, f *File) (io.ReadCloser, error) {
	if c.remote {
		return c.openRange(ctx, f, 0, f.Size), nil
	}
	return OpenFile(f.Path)
}

// finish passes on the error with which reading a part has ended, unless that ends the scan.
func (s *scan) finish(ctx context.Context, p *openPart, err error) error {
	if end := cmp.Or(s.stopped, ctx.Err()); end != nil || err == nil {
		return end
	}
	return s.emit(p, &Block{Err: err})
}

func (s *scan) emit(p *openPart, b *Block) error {
	b.Path, b.First, p.started = p.Path, !p.started, true
	if b.Records != nil {
		b.Notes, p.notes = p.notes, nil
	}
	s.stopped = s.use(b)
	return s.stopped
}

func (s *scan) read(ctx context.Context, p *openPart) error {
	if p.err != nil {
		return p.err
	}
	if p.footer != nil && s.catalog.remote {
		return s.readGroups(ctx, p, nil)
	}
	in, err := s.catalog.open(ctx, p.File)
	if err != nil {
		return err
	}
	defer in.Close() // only read from
	file, isFile := in.(*os.File)
	if p.footer == nil || !isFile {
		return s.readStream(ctx, p, in)
	}
	err = s.readGroups(ctx, p, file)
	if info, statErr := file.Stat(); statErr != nil || versionOf(info) != p.Version {
		return cmp.Or[error](statErr, errModified)
	}
	return err
}

// project returns the columns of the query in a part of Parquet, and then the kept ones.
func (s *scan) project(p *openPart) []reader.GroupColumn {
	names := s.Columns
	if names == nil {
		names = Visible(p.footer.Columns(), p.Schema)
	}
	columns := Project(p.footer, names, p.Values())
	for _, name := range s.Kept {
		columns = append(columns, p.locate(p.footer, name))
	}
	return columns
}

func (p *openPart) keys() []string { return slices.Sorted(maps.Keys(p.Values())) }

func (s *scan) download(ctx context.Context, p *openPart, group int) ([]reader.GroupColumn, error) {
	columns := s.project(p)
	return columns, Download(s.catalog.rangesOf(ctx, p.File), p.footer, group, columns, new([]byte))
}

// readGroups reads a part of Parquet page by page from a local file. If that is nil, it downloads the row groups.
func (s *scan) readGroups(ctx context.Context, p *openPart, local io.ReaderAt) error {
	rows := p.footer.Rows()
	if len(s.catalog.Parts) > 1 && !slices.ContainsFunc(rows, func(n int) bool { return n > 0 }) {
		return nil
	}
	if _, err := s.lacking(p, Visible(p.footer.Columns(), p.Schema), true); err != nil {
		return err
	}
	const downloads = 2 // the row group that is being decoded, and the next
	return parallel.Ahead(ctx, len(rows), downloads, func(group int) ([]reader.GroupColumn, error) {
		switch {
		case group == 0 && p.first != nil:
			return p.first, nil
		case local == nil:
			return s.download(ctx, p, group)
		}
		columns := s.project(p)
		for i := range columns {
			columns[i].From = local
		}
		return columns, nil
	}, func(group int, columns []reader.GroupColumn) error {
		if err := s.dropOuterValues(columns[:len(s.Columns)]); err != nil {
			return err
		}
		decoded, kept := s.keptInGroup(p, columns)
		return p.footer.Read(ctx, group, decoded, nil, func(t *reader.Table) error {
			return s.emit(p, &Block{Records: p.recordsOf(t), Table: t, Footer: p.footer, Group: group, Kept: kept})
		})
	})
}

func (p *openPart) recordsOf(t *reader.Table) *Records {
	r := Join([]Named{{Table: t, Path: p.Path, Name: filepath.Base(p.Path)}})
	r.Commas, r.several = t.Separator() == ',', false
	return r
}

var arrayStart = regexp.MustCompile(`^\x{feff}?\s*\[\s*\{`)

// readStream reads a part that has no random access.
func (s *scan) readStream(ctx context.Context, p *openPart, stored io.Reader) (err error) {
	in, err := compressed.NewReader(bufio.NewReader(stored))
	if err != nil {
		return err
	}
	if string(feed.Head(in, len(parquetSignature))) == parquetSignature && !s.Format.Released {
		return s.readCopy(ctx, p, in)
	}
	p.isArray = arrayStart.Match(feed.Head(in, 256))
	text := io.Reader(in)
	if s.Flush != nil {
		text = feed.NewReader(in, s.Flush)
	}
	stream := reader.NewStream(ctx, text, os.TempDir(), s.Format)
	defer func() { err = errors.Join(err, stream.Close()) }()
	for {
		t, err := stream.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = s.emitText(p, t)
		}
		if err != nil {
			return err
		}
	}
}

// readCopy reads a part of Parquet from a temporary copy.
func (s *scan) readCopy(ctx context.Context, p *openPart, in io.Reader) (err error) {
	file, size, err := buffer.Spool(ctx, in, "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	read := func(dst []byte, off int64) error {
		_, err := file.ReadAt(dst, off)
		return err
	}
	if p.footer, err = parseFooter(read, p.Path, size, s.Format); err != nil {
		return err
	}
	return s.readGroups(ctx, p, file)
}

// emitText passes on a block of a text, with its partitions and the columns that it lacks.
func (s *scan) emitText(p *openPart, t *reader.Table) error {
	r, values := p.recordsOf(t), p.Values()
	f := r.parts[0].rowReader.(*tableFile)
	lacking, err := s.lacking(p, t.Columns(), f.hasKeys())
	if err != nil {
		return err
	}
	for _, key := range append(p.keys(), lacking...) {
		if err := f.addPartition(key, values[key], s.Format.JSONFields); err != nil {
			return err
		}
	}
	r.Header = f.Columns()
	return s.emit(p, &Block{Records: r, Table: t, Kept: s.keptInText(p, t), IsArray: p.isArray})
}
