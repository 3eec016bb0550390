package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// guessedTestSplit is the fraction for the test set, if the data has none.
const guessedTestSplit = guess.UsualTestSplit

// A probe holds what detection has read of a path. The kinds share its listing of the path and its surveys of a table. Only tagged texts
// and pairs survey a table on their own.
type probe struct {
	Hints
	env        Env
	path, file string      // as the user has given it, and resolved
	info       fs.FileInfo // nil for a pattern, and for a path whose error the reader of tables will report

	// list sets one of these fields, unless it fails.
	rows      *Table           // the path has a table
	images    *guess.ImageSize // it has class folders of images
	texts     *text.Options    // it has class folders of texts
	oneFolder bool             // it has texts without classes

	// Each of these functions reads the table at its first call.
	labeled func() (*labeledRows, error)     // nil, nil if the path has no table, or if the table is for a language model
	records func() (*languageRecords, error) // requires rows

	notes      []string // appended to the notes of the guess
	alsoFailed string   // appended to the error of the detection
}

func newProbe(ctx context.Context, path string, known Hints, env Env) *probe {
	p := &probe{Hints: known, env: env, path: path, file: env.at(path)}
	p.info, _ = os.Stat(p.file)
	p.labeled = sync.OnceValues(func() (*labeledRows, error) { return p.surveyLabeled(ctx) })
	p.records = sync.OnceValues(func() (*languageRecords, error) { return surveyRecords(ctx, *p.rows, known, env) })
	return p
}

// note inserts a note before the earlier notes, which are less relevant to the guess.
func (p *probe) note(format string, args ...any) {
	p.notes = slices.Insert(p.notes, 0, fmt.Sprintf(format, args...))
}

func (p *probe) isFile() bool { return p.info != nil && p.info.Mode().IsRegular() }

func (p *probe) isTextFile() bool {
	return p.isFile() && slices.Contains(source.CorpusExtensions, strings.ToLower(filepath.Ext(p.path)))
}

// list finds out whether the path has a table or folders of samples. It fails for data that is recognized, but not supported.
func (p *probe) list(ctx context.Context) error {
	switch table := source.TableIn(p.file); {
	case table != "":
		return p.useTableIn(table)
	case p.info == nil, p.Input == languageInput && source.HasRecords(p.path), source.IsTable(p.path) && !p.isFile():
		return p.useTable(p.path)
	case !p.isFile() || source.IsArchive(p.path):
		return p.listFolder(ctx)
	}
	err := guess.CheckFile(p.file, p.path)
	if err == nil || source.HasRecords(p.path) { // a language model would not reject these records
		err = cmp.Or(err, p.useTable(p.path))
	}
	return err
}

func (p *probe) useTable(path string) error {
	if err := guess.CheckTables(p.env.at(path), path); err != nil {
		return err
	}
	p.rows = new(tableDefaults())
	p.rows.Path, p.rows.Encoding, p.rows.Where = path, p.Encoding, p.Where
	files, err := source.FindFiles(p.env.at(path))
	p.rows.Partitions = len(files.Partitions) > 0
	if isForeign(err, 0) { // the reader reports other errors
		return err
	}
	return nil
}

// useTableIn selects the table that [source.TableIn] found in the probed directory, and notes the files that are not read.
func (p *probe) useTableIn(table string) error {
	if err := p.useTable(filepath.Join(p.path, table)); err != nil || table == "." { // the reader names the unused files of a directory
		return err
	}
	files, err := source.FindFiles(p.file)
	others := slices.DeleteFunc(mapped(slices.Concat(files.All(), files.Unused), filepath.Base), func(name string) bool { return name == table })
	if len(others) > 0 {
		p.note("Only %s is read, and not %s", table, diag.List(others))
	}
	for _, n := range files.Notes {
		p.note("%s has %s", p.path, n.Text)
	}
	return err
}

func (p *probe) listFolder(ctx context.Context) error {
	src, err := p.env.openArchive(p.path, numerics.Newest)
	if err != nil {
		return err
	}
	defer src.Close() // only read from
	return src.WithFiles(ctx, func(files *archive.Files) error {
		if err := guess.CheckFolder(p.path, files.Members); err != nil {
			return err
		}
		images, imagesErr := folder.Images.Samples(ctx, files, p.env.Numerics)
		texts, textsErr := folder.Texts.Samples(ctx, files, p.env.Numerics)
		switch tables, findErr := source.FindFiles(p.file); {
		case isForeign(findErr, len(images)+len(texts)):
			return findErr
		case findErr == nil && len(tables.All()) > len(images)+len(texts) && tables.All()[0] != p.file:
			return p.useTable(p.path)
		case imagesErr != nil && textsErr != nil:
			return errors.Join(imagesErr, textsErr)
		case len(texts) <= len(images):
			p.images = new(guess.Images(len(images), func(i int) ([]byte, error) { return files.Read(images[i], folder.Images.MaxBytes) }))
		case guess.InOneFolder(texts):
			p.oneFolder = true
		default:
			p.texts = new(guess.Texts(len(texts), func(i int) string {
				file, _ := files.Read(texts[i], folder.Texts.MaxBytes) // errors are reported when the data is loaded
				decoded, _ := source.DecodeText(file, cmp.Or(p.Encoding, "windows-1252"))
				return decoded
			}))
		}
		return nil
	})
}

// isForeign reports whether err is about a dataset in another format. A few samples beside it only describe it, as a
// list of its classes does.
func isForeign(err error, samples int) bool {
	const mostDescriptions = 20
	foreign, ok := errors.AsType[*source.FormatError](err)
	return ok && (foreign.Whole || samples <= mostDescriptions)
}

// labeledRows describes a table with target columns.
type labeledRows struct {
	rows Table
	*guess.Task

	keepOrder   bool // as in RowOrder
	opened      bool // the table could be opened in this form
	equalFields bool // it has no header, and two fields of its first row are equal
}

// missingHeaderHint completes the error for a header with equal names.
const missingHeaderHint = "if this row is a sample, add a header line above it, or set header: false in a job"

func (t *labeledRows) roles() RowRoles {
	return RowRoles{
		SplitByTime: t.SplitByTime, SplitByGroup: t.SplitByGroup, SampleWeight: t.SampleWeight, MultiLabel: t.MultiLabel,
	}
}

func (t *labeledRows) guess(spec Spec) *Guess {
	g := &Guess{Spec: spec, Notes: t.Notes, Columns: t.Columns, Photos: t.Size.Downscaled}
	g.loss, g.losses = t.Loss, t.Losses
	return g
}

// surveyLabeled tries the forms of a table from the most common to the least. Without a header, the columns are named 1, 2, 3, …
func (p *probe) surveyLabeled(ctx context.Context) (_ *labeledRows, first error) {
	if p.rows == nil || p.Input == languageInput {
		return nil, nil
	}
	rows := *p.rows
	for _, rows.Delimiter = range []string{rows.Delimiter, reader.Blank} {
		opened := false // with a header
		for _, rows.Header = range []bool{true, false} {
			switch t, err := p.surveyRows(ctx, rows); {
			case err == nil && rows.Delimiter == reader.Blank && len(t.Columns) < 2: // whole lines, which would hide the first error
			case err == nil:
				return t, nil
			case ctx.Err() != nil || errors.Is(err, guess.ErrUnsupported):
				return nil, err
			case buffer.IsShortage(err):
				return nil, cmp.Or(first, err)
			case t.equalFields && !opened && rows.Delimiter == p.rows.Delimiter:
				return nil, fmt.Errorf("%w (%s)", first, missingHeaderHint)
			default:
				first, opened = cmp.Or(first, err), t.opened
			}
		}
	}
	return nil, first
}

func (p *probe) surveyRows(ctx context.Context, rows Table) (*labeledRows, error) {
	t := &labeledRows{rows: rows}
	src, err := rows.source(p.env)
	if err != nil {
		return t, err
	}
	return t, src.With(ctx, func(table *source.Records) (err error) {
		t.opened = true
		if !rows.Header && table.Len() > 0 {
			fields, err := table.Fields(0, nil)
			t.equalFields = err == nil && hasEqualFields(fields) // guess.Table reports a malformed row
		}
		if p.Target == "" {
			if err := guess.CheckColumns(table.Header, rows.Path); err != nil {
				return err
			}
		}
		known := guess.Known{Header: rows.Header, Target: p.Target, IDs: p.IDs, Input: p.Input, Task: p.Task}
		known.DateOrder, known.Frame, t.keepOrder = p.DateOrder, p.Frame, p.Frame
		known.NAValues = p.NAValues
		t.Task, err = guess.Table(ctx, table, rows.Path, known)
		if len(table.Test) == 0 && !p.Frame {
			t.rows.TestSplit = guess.TestSplit(len(table.Train))
		}
		return err
	})
}

// hasEqualFields reports whether two fields of a row have the same text, and are not empty.
func hasEqualFields(fields [][]byte) bool {
	seen := map[string]bool{}
	for _, field := range fields {
		text := strings.TrimSpace(string(field))
		if seen[text] {
			return true
		}
		seen[text] = text != ""
	}
	return false
}
