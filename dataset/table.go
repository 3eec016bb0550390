package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/dataset/column"
	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// Table has the fields of the kinds that read a sample from each row of a table: a file of text with a separator between
// the fields, plain or .gz, an Excel workbook (.xlsx) or a Parquet file. What the fields leave open is found out from the file and printed before the first step, such
// as titles above the names of the columns, a row of units or of totals, which are skipped.
//
// The id of a sample is the number of its row, not counting the header, training rows
// first.
type Table struct {
	Path      string  `yaml:"path" json:"-"`                            // the file
	Test      string  `yaml:"test" json:"-"`                            // the file of the test set
	Delimiter string  `yaml:"delimiter" json:"delimiter"`               // what separates the fields: "comma", "semicolon", "tab", "bar", "blank" for any number of blanks, or "auto" for what the file shows
	Encoding  string  `yaml:"encoding,later" json:"encoding,omitempty"` // of the text, such as "windows-1252", "utf-16" or "shift_jis"; by default what the file shows
	Sheet     string  `yaml:"sheet,later" json:"sheet,omitempty"`       // name of the sheet of an Excel workbook; by default the first
	Header    bool    `yaml:"header" json:"header"`                     // whether the first row has the names of the columns; else they are 1, 2, 3, …
	Shuffle   uint64  `yaml:"shuffle,omitempty" json:"shuffle"`         // number that the order of the samples is derived from, before any split; 0 stands for 1 (keep_order keeps the order of the rows)
	TestSplit float64 `yaml:"test_split" json:"test_split"`             // share of the samples, from the end, that becomes the test set
	OnBroken  string  `yaml:"on_broken" json:"on_broken"`               // what a row that can't be used does: "fail", or "skip" the row
}

func tableDefaults() Table { return Table{Delimiter: "auto", Header: true, OnBroken: "fail"} }

func (t *Table) check() error {
	return errors.Join(
		field.Given("path", t.Path, "the path of a CSV or TSV file"),
		field.OneOf("delimiter", t.Delimiter, "auto", "comma", "semicolon", "tab", "bar", reader.Blank),
		checkEncoding(t.Encoding),
		checkSplit(t.TestSplit),
		field.Check(t.TestSplit == 0 || t.Test == "", "test_split", t.TestSplit, "0, as test names a file"),
		checkBroken(t.OnBroken))
}

// table has the rows of an open Table.
type table struct {
	header      []string
	places      map[string]int // of the names in header
	train, test []int          // rows in the order of the samples; those of the second file are numbered after the first
	files       []*tableFile
	bad         failures
}

// row is a row of a file.
type row struct {
	file *tableFile
	at   int // its number in the file
}

// row returns a row by its number in all files.
func (t *table) row(i int) row {
	if n := t.files[0].Len(); i >= n {
		return row{t.files[1], i - n}
	}
	return row{t.files[0], i}
}

// tableFile is one file of rows.
type tableFile struct {
	*reader.Table
	path    string
	firstID uint64 // that of its first row, broken or not
}

// decode opens the files, unless their samples are in the cache, and calls fill to pack them.
func (t *Table) decode(ctx context.Context, env Env, spec Spec, fill func(context.Context, *setWriter, *table) error) (train, test Dataset, err error) {
	return t.decodeWith(ctx, env, spec, nil, fill)
}

// decodeWith is decode for samples that depend on other files, too. more adds their content to h, and may write to the
// directory tmp; nil if there are none.
func (t *Table) decodeWith(ctx context.Context, env Env, spec Spec, more func(tmp string, h hash.Hash) error, fill func(context.Context, *setWriter, *table) error) (train, test Dataset, err error) {
	h := sha256.New()
	for _, path := range []string{t.Path, t.Test} {
		if path == "" {
			continue
		}
		if numerics.Of(env.Numerics) != numerics.Released {
			if err := errors.Join(reader.CheckFile(env.at(path), t.options(env.Numerics)), checkSize(env.at(path))); err != nil {
				return nil, nil, err
			}
		}
		src, err := archive.Open(env.at(path))
		if err != nil {
			return nil, nil, err
		}
		digest, err := src.Digest(ctx)
		if err = errors.Join(err, src.Close()); err != nil {
			return nil, nil, err
		}
		h.Write(digest[:])
	}
	cache, err := env.cache()
	if err == nil && more != nil {
		err = more(filepath.Join(cache, "decoded"), h)
	}
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(ctx, env, spec, [sha256.Size]byte(h.Sum(nil)), func(ctx context.Context, w *setWriter) error {
		if w.numerics != numerics.Released {
			if err := checkMemory(env.at(t.Path), memlimit.Bytes()); err != nil {
				return err
			}
		}
		return t.with(ctx, env, filepath.Join(cache, "decoded"), func(rows *table) error {
			for _, f := range rows.files {
				for _, n := range f.Notes() {
					w.set.Notes = append(w.set.Notes, Note{Warning: n.Warning, Text: filepath.Base(f.path) + ": " + n.Text, Skipped: n.Skipped})
				}
			}
			return fill(ctx, w, rows)
		})
	})
}

// checkSize returns an error if a table has too many rows. It reads only the first ones.
func checkSize(path string) error {
	size, err := reader.Estimate(path)
	if err != nil {
		return nil // whoever opens it next says why it can't be read
	}
	if err := size.Check(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// checkMemory returns an error if reading a table takes more than limit bytes of memory. Without it, the system would end the
// process after a while.
func checkMemory(path string, limit int64) error {
	size, err := reader.Estimate(path)
	if err != nil {
		return err
	}
	if need := size.Memory() / (recordsShare - 1) * recordsShare; need > limit {
		return fmt.Errorf("%s: about %d rows and %d columns take %d MB of memory to read, but the process may use %d MB (read it where there is more, and share it by dlnode data pack)",
			path, size.Rows, size.Columns, need>>20, limit>>20)
	}
	return nil
}

// with calls use with the rows of both files.
func (t *Table) with(ctx context.Context, env Env, tmp string, use func(*table) error) (err error) {
	all := &table{bad: failures{skip: t.OnBroken == "skip"}}
	defer func() {
		for _, f := range all.files {
			err = errors.Join(err, f.Close())
		}
	}()
	id, n := uint64(0), 0
	for i, path := range []string{t.Path, t.Test} {
		if path == "" {
			continue
		}
		f, err := t.openFile(ctx, env, path, tmp)
		if err != nil {
			return err
		}
		all.files = append(all.files, f)
		f.firstID = id
		listed, broken := f.Broken()
		for _, b := range listed {
			all.bad.note(fmt.Errorf("%s:%d: %w", f.path, b.Line, b.Err))
		}
		all.bad.n += broken - len(listed)
		all.bad.total = int(id) + f.Len() + broken
		if f.Len() == 0 {
			return errors.Join(fmt.Errorf("%s: no rows", f.path), all.bad.err(0))
		}
		if header := f.Columns(); all.header == nil {
			all.header, all.places = header, placesOf(header)
		} else if !slices.Equal(header, all.header) {
			return fmt.Errorf("%s:1: columns are %s, but those of %s are %s", path, someOf(header), t.Path, someOf(all.header))
		}
		*[]*[]int{&all.train, &all.test}[i] = shuffledRows(t.Shuffle, n, f.Len())
		n += f.Len()
		id = uint64(all.bad.total)
	}
	if all.bad.n > 0 && !all.bad.skip && numerics.Of(env.Numerics) != numerics.Released {
		return all.bad.err(0)
	}
	cut, err := cutAt(len(all.train), t.TestSplit)
	if err != nil {
		return err
	}
	if cut < len(all.train) {
		all.train, all.test = all.train[:cut], all.train[cut:]
	}
	err = reader.Guard(func() error { return use(all) })
	for _, f := range all.files {
		if changed := f.Unchanged(); changed != nil {
			return changed
		}
	}
	return err
}

// shuffledRows returns n numbers from first on, shuffled by a key.
func shuffledRows(key uint64, first, n int) []int {
	order := make([]int32, n) // a table of fewer bytes is shuffled faster
	for i := range order {
		order[i] = int32(i)
	}
	permute(key, order)
	rows := make([]int, n)
	for i, k := range order {
		rows[i] = first + int(k)
	}
	return rows
}

// openFile opens a file by the rules of the run.
func (t *Table) openFile(ctx context.Context, env Env, path, tmp string) (*tableFile, error) {
	o := t.options(env.Numerics)
	o.Lenient = env.lenient
	f, err := reader.Open(ctx, env.at(path), tmp, o)
	if err != nil {
		return nil, err
	}
	return &tableFile{Table: f, path: env.at(path)}, nil
}

// options returns how a file is read by a numerics version.
func (t *Table) options(version int) reader.Options {
	return reader.Options{
		Delimiter: t.Delimiter, Encoding: t.Encoding, Sheet: t.Sheet, NoHeader: !t.Header,
		Released: numerics.Of(version) == numerics.Released,
	}
}

// bytes returns the fields of the row in dst, if that is long enough.
func (r row) bytes(dst [][]byte) ([][]byte, error) { return r.file.Row(r.at, dst) }

// fields returns the fields of the row as texts.
func (r row) fields() ([]string, error) {
	all, err := r.bytes(nil)
	if err != nil {
		return nil, err
	}
	texts := make([]string, len(all))
	for i, f := range all {
		texts[i] = string(f)
	}
	return texts, nil
}

// line returns the line of the file that the row begins in.
func (r row) line() int { return r.file.Line(r.at) }

// id returns the id of the sample.
func (r row) id() uint64 { return r.file.firstID + uint64(r.file.Number(r.at)) }

// errorf returns an error that begins with the file and the line of the row.
func (r row) errorf(format string, args ...any) error {
	return fmt.Errorf("%s:%d: %w", r.file.path, r.line(), fmt.Errorf(format, args...))
}

// column returns the index of the column that a field of the spec names.
func (t *table) column(field, name string) (int, error) {
	if i := ColumnNamed(t.header, name); i >= 0 {
		return i, nil
	}
	return 0, noColumn(field, name, t.header)
}

// noColumn is the error of a field of the spec that names a column that is not there.
func noColumn(field, name string, header []string) error {
	hint := ""
	if slices.ContainsFunc(header, func(h string) bool { _, ok := column.Parse([]byte(h)); return ok }) {
		hint = "; if these are values, set header: false and call the columns 1, 2, 3"
	}
	return fmt.Errorf("%s: there is no column %q (want one of %s%s)", field, name, someOf(header), hint)
}

// maxClasses is the limit of classes in a column.
const maxClasses = 1 << 16

// classNames sorts distinct names, as numbers if all are whole numbers.
func classNames(seen map[string]bool) []string {
	names := make([]string, 0, len(seen))
	whole := true
	for name := range seen {
		_, err := strconv.ParseInt(name, 10, 64)
		whole = whole && err == nil
		names = append(names, name)
	}
	slices.SortFunc(names, func(a, b string) int {
		if whole {
			x, _ := strconv.ParseInt(a, 10, 64)
			y, _ := strconv.ParseInt(b, 10, 64)
			return cmp.Or(cmp.Compare(x, y), strings.Compare(a, b))
		}
		return strings.Compare(a, b)
	})
	return names
}
