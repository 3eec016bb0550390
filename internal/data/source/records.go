// Package source finds the files that a path names, classifies them and reads them. Training, evaluation, inference and dlnode init
// share it, and it knows nothing of models:
//
//	CSV, workbook, Parquet, JSON, JSON Lines;    ─► Table ──┐
//	a directory, zip file or pattern of those               ├─► Records: a header, and fields by split
//	a directory or archive of class folders      ─► Folder ─┘
//	text files; a directory, archive or pattern  ─► Texts ────► chunks of one long text
//
// Package internal/data/table parses the files of a table, and package folder assigns folders to classes and splits.
package source

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"sort"
	"sync"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/schema"
)

// Source is a set of files that hold records.
type Source interface {
	// Digest returns a hash of the files, from which cache keys are derived, and adds their versions to read. It fails early for
	// files of another kind.
	Digest(ctx context.Context, read Versions) ([sha256.Size]byte, error)
	// With reads the files and calls use with their records, which are valid only during the call.
	With(ctx context.Context, use func(*Records) error) error
	// Close releases the files.
	Close() error
}

// Records are the rows of a table or the files of a folder. Each has one field per column of the header. They are numbered from 0 in
// the order of their files: first those of the training files, then the validation files, then the test files.
type Records struct {
	Header       []string
	Train, Test  []int          // rows in sample order; Train ends with the rows of the validation files; Test is nil if there is no test set
	ValidationID uint64         // ID of the first row of the validation files; 0 if there are none
	Failures     *diag.Failures // rows that cannot be parsed or encoded
	Notes        diag.Log       // how the files were chosen and parsed
	Unused       []diag.Unused  // files of a folder, or rows, that are not records
	Usage        *schema.Usage  // what the columns of a table are used as; nil for a folder

	Commas  bool     // the fields of a table are separated by commas, which suggests decimal points
	Path    string   // of a folder
	Classes []string // names of its class folders, in the order of their class IDs
	Deep    []int    // its rows that may be 16-bit grayscale images

	Order       Order
	Scheme      record.Scheme // of Keys
	Keys        []record.Key  // by ID; nil until the records are identified
	Kin         record.Kin    // by ID
	Series      []record.Key  // the time series of each row, by ID; nil unless the table holds several
	Times       []record.Key  // as in record.List
	Instants    map[int]bool  // the columns in which the time zone of a date does not affect its key
	Omitted     int           // valid rows that are not records
	Divided     int           // rows whose groups are too large to stay on one side of a split
	Repeats     int           // rows with the inputs of an earlier one
	Evaluated   []int         // if not nil, the only rows to identify, so that a copy of a training row has the key of that row
	SplitColumn string        // the column that named the splits, and is hidden; "" if there is none

	// Clean, if set, replaces each field before it is returned. It must be safe for concurrent use.
	Clean func(column int, field []byte) []byte
	// CleanNumbers, if set, does in place to the numbers of a batch what Clean does to their text.
	CleanNumbers func(column int, numbers []float64)
	// Dereference, if set, returns the text by which [Records.IdentifyBy] finds copies of a field that names a file, and any other
	// field as it is. It must be safe for concurrent use.
	Dereference func(row, column int, field []byte) []byte
	// ListColumns marks the columns that [Records.IdentifyBy] compares as lists of IDs.
	ListColumns map[int]bool

	parts   []part
	ids     []uint64 // by row, if a column has changed them
	filter  schema.Filter
	omitted []bool       // by row; nil if all are records
	groups  []record.Key // by ID; see Group
	inputs  []int        // the columns from which Keys were computed
	several bool         // the path of a table matched several files

	types        map[int]columnar.Type // by column; see SetType
	spread       []spreadColumn
	spreadParts  int        // their number of parts
	batchReaders *sync.Pool // nil for a folder
}

// part is a run of consecutive rows: a file of a table, or a whole folder.
type part struct {
	rowReader
	firstID  uint64 // ID of its first row, valid or not
	firstRow int    // number of its first valid row
	order    []int  // for each column of the header, its index in this part or -1; nil if the order is the same

	renumber map[int]func(field []byte) []byte // by column; see [Records.NumberClasses]
}

// rowReader reads the rows of a part, as a table of package internal/data/table does. The line of a row that is a whole file is 0.
type rowReader interface {
	Len() int
	Row(i int, dst [][]byte) ([][]byte, error)
	Number(i int) int
	Line(i int) int
	// file returns the path of the file of a row, and a short name that distinguishes it from the other files.
	file(i int) (path, name string)
}

// Len returns the number of rows in all splits.
func (r *Records) Len() int {
	last := &r.parts[len(r.parts)-1]
	return last.firstRow + last.Len()
}

// locate returns the part of a row and the row's index in it.
func (r *Records) locate(row int) (*part, int) {
	p := &r.parts[sort.Search(len(r.parts)-1, func(i int) bool { return r.parts[i+1].firstRow > row })]
	return p, row - p.firstRow
}

// Rows returns the rows of the split "train", "validation" or "test". The validation rows stand in for a missing test set, and the
// training rows for a missing validation set.
func (r *Records) Rows(part string) []int {
	held := slices.IndexFunc(r.Train, func(row int) bool { return r.ValidationID > 0 && r.ID(row) >= r.ValidationID })
	switch {
	case part == "test" && len(r.Test) > 0:
		return r.Test
	case held < 0:
		return r.Train
	case part == "train":
		return r.Train[:held]
	}
	return r.Train[held:]
}

// Select makes the rows of a split, as in [Records.Rows], the only ones. It prepares an evaluation, from which nothing is held out.
func (r *Records) Select(part string) { r.Train, r.Test, r.ValidationID = r.Rows(part), nil, 0 }

// Fields returns the fields of a row, reusing dst. They are valid until the next call with dst. An error includes the row's origin.
func (r *Records) Fields(row int, dst [][]byte) ([][]byte, error) {
	all, err := r.rawFields(row, dst)
	for i := 0; r.Clean != nil && i < len(all); i++ {
		all[i] = r.Clean(i, all[i])
	}
	return all, err
}

// rawFields is Fields without Clean.
func (r *Records) rawFields(row int, dst [][]byte) ([][]byte, error) {
	p, at := r.locate(row)
	all, err := p.Row(at, dst)
	if p.order != nil && err == nil {
		n := len(all)
		for _, i := range p.order {
			all = append(all, nil)
			if i >= 0 {
				all[len(all)-1] = all[i]
			}
		}
		all = append(all[:0], all[n:]...)
	}
	for err == nil && len(all) < r.OwnColumns() { // the keys of later files
		all = append(all, nil)
	}
	if err == nil {
		for at, renumber := range p.renumber {
			all[at] = renumber(all[at])
		}
	}
	if err == nil && r.filter.Prunes() {
		r.filter.Apply(all)
	}
	for i := 0; err == nil && i < len(r.spread); i++ {
		all = r.spread[i].Append(all, all[r.spread[i].at])
	}
	return all, err
}

// Nested returns an error if the table is one nested JSON object. The parser itself rejects such a file only for plain fields.
func (r *Records) Nested() error {
	if r.Failures.Total != 1 || r.Len() != 1 {
		return nil
	}
	fields, err := r.Fields(0, nil)
	if err != nil {
		return err
	}
	if err := diag.Nested(r.Header, fields); err != nil {
		return r.Errorf(0, "%w", err)
	}
	return nil
}

// Each calls use with the fields of each row, which are valid only during the call. It stops at the first error.
func (r *Records) Each(ctx context.Context, rows []int, use func(row int, fields [][]byte) error) (err error) {
	var fields [][]byte
	for i, row := range rows {
		if i%16 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if fields, err = r.Fields(row, fields); err != nil {
			return err
		}
		if err := use(row, fields); err != nil {
			return err
		}
	}
	return nil
}

// Map calls produce concurrently for the fields of the rows, and use for each result in order. A task takes perTask rows of a table,
// or one file of a folder. If a row cannot be read or produce fails, use gets the error, prefixed with the row's origin.
func Map[T any](ctx context.Context, r *Records, rows []int, perTask int, produce func(row int, fields [][]byte) (T, error), use func(row int, v T, err error) error) error {
	type result struct {
		row int
		v   T
		err error
	}
	if _, files := r.parts[0].rowReader.(*members); files {
		perTask = 1
	}
	return parallel.Chunks(ctx, rows, perTask, func(rows []int) ([]result, error) {
		results := make([]result, len(rows))
		var fields [][]byte
		for i, row := range rows {
			one := &results[i]
			one.row = row
			if fields, one.err = r.Fields(row, fields); one.err != nil {
				continue
			}
			if one.v, one.err = produce(row, fields); one.err != nil {
				one.err = r.Errorf(row, "%w", one.err)
			}
		}
		return results, ctx.Err()
	}, func(results []result) error {
		for _, one := range results {
			if err := use(one.row, one.v, one.err); err != nil {
				return err
			}
		}
		return nil
	})
}

// InFileOrder returns the rows in file order, in which they are read several times as fast.
func InFileOrder(rows []int) []int {
	if slices.IsSorted(rows) {
		return rows
	}
	there := make([]bool, slices.Max(rows)+1)
	for _, row := range rows {
		there[row] = true
	}
	sorted := make([]int, 0, len(rows))
	for row, t := range there {
		if t {
			sorted = append(sorted, row)
		}
	}
	return sorted
}

// Column returns the index of a column that a job field refers to.
func (r *Records) Column(field, name string) (int, error) {
	if i := match.Column(r.Header, name); i >= 0 {
		return i, nil
	}
	hint := ""
	if slices.ContainsFunc(r.Header, func(h string) bool { _, ok := column.Parse([]byte(h)); return ok }) {
		hint = "; if these are values, set header: false and refer to the columns as 1, 2, 3"
	}
	return 0, fmt.Errorf("%s: there is no column %q (expected one of %s%s)", field, name, diag.List(r.Header), hint)
}

// ID returns the sample ID of a row.
func (r *Records) ID(row int) uint64 {
	if r.ids != nil {
		return r.ids[row]
	}
	p, at := r.locate(row)
	return p.firstID + uint64(p.Number(at))
}

// Dir returns the directory of the file of a row.
func (r *Records) Dir(row int) string {
	p, at := r.locate(row)
	path, _ := p.file(at)
	return filepath.Dir(path)
}

// InFirstFile reports whether a row is in the first file of a table.
func (r *Records) InFirstFile(row int) bool { return len(r.parts) == 1 || row < r.parts[1].firstRow }

// Where returns the line of a table's row for a message, and its file if the path of the table matched several.
func (r *Records) Where(row int) string {
	p, at := r.locate(row)
	_, name := p.file(at)
	if r.several {
		return fmt.Sprintf("line %d of %s", p.Line(at), name)
	}
	return fmt.Sprintf("line %d", p.Line(at))
}

// Origin returns the short name of a row, as in train.csv:12 or cats/1.jpg.
func (r *Records) Origin(row int) string {
	p, at := r.locate(row)
	_, name := p.file(at)
	return withLine(name, p.Line(at))
}

// Position is like Origin with the whole path of the file.
func (r *Records) Position(row int) string {
	p, at := r.locate(row)
	path, _ := p.file(at)
	return withLine(path, p.Line(at))
}

func withLine(file string, line int) string {
	if line == 0 {
		return file
	}
	return fmt.Sprintf("%s:%d", file, line)
}

// Errorf returns an error prefixed with the position of a row.
func (r *Records) Errorf(row int, format string, args ...any) error {
	return fmt.Errorf("%s: %w", r.Position(row), fmt.Errorf(format, args...))
}

// Filter returns the rows that pass a test, in the given order. Each task of perTask rows calls newTest for a test of its own.
func (r *Records) Filter(ctx context.Context, rows []int, perTask int, newTest func() func(row int, fields [][]byte) bool) ([]int, error) {
	all := make([]int, 0, len(rows))
	err := parallel.Chunks(ctx, rows, perTask, func(rows []int) (some []int, err error) {
		passes := newTest()
		err = r.Each(ctx, rows, func(row int, fields [][]byte) error {
			if passes(row, fields) {
				some = append(some, row)
			}
			return nil
		})
		return some, cmp.Or(err, ctx.Err())
	}, func(some []int) error {
		all = append(all, some...)
		return nil
	})
	return all, err
}
