package tabular

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"path/filepath"
	"slices"
	"strings"

	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/cachefs"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Source describes the files of a table and how to split them.
type Source struct {
	Path, Test string // as in [FindFiles]; Test may be empty
	Format     reader.Options
	Shuffle    uint64  // seed for the order of the rows; 0 keeps the file order
	TestSplit  float64 // fraction of the training rows, from the end, for the test set
	Skip       bool    // skip invalid rows instead of failing
	TempDir    string
}

// files returns the files to read. Test and TestSplit take precedence over the test files at Path.
func (s Source) files() (Files, error) {
	f, err := FindFiles(s.Path)
	if err != nil {
		return f, err
	}
	if f.Train == nil {
		return f, fmt.Errorf("%s has validation and test files, but no training files (set path to one file, or to a pattern such as test-*)", s.Path)
	}
	if s.Test != "" || s.TestSplit > 0 {
		f.Unused, f.Test = append(f.Unused, f.Test...), nil
	}
	if s.Test != "" {
		other, err := FindFiles(s.Test)
		for _, paths := range [][]string{other.Train, other.Validation, other.Test} { // the last that exists
			if paths != nil {
				f.Test = paths
			}
		}
		f.Unused = slices.DeleteFunc(f.Unused, func(path string) bool { return slices.Contains(f.Test, path) })
		return f, err
	}
	return f, nil
}

// Hash adds the contents of the files to h. It fails early for a file that is not a table or has too many rows.
func (s Source) Hash(ctx context.Context, h hash.Hash) error {
	f, err := s.files()
	if err != nil {
		return err
	}
	hashed := map[string]bool{}
	for _, path := range f.All() {
		zipFile, _, zipped := inZip(path)
		if path != s.Path && path != s.Test || zipped { // the names determine the splits and the members
			fmt.Fprintf(h, "%q %d %d\n", strings.TrimPrefix(path, filepath.Dir(s.Path)), len(f.Train), len(f.Validation))
		}
		switch {
		case zipped && hashed[zipFile]:
			continue
		case zipped:
			path, hashed[zipFile] = zipFile, true
		case !s.Format.Released:
			if err := reader.CheckFile(path, s.Format); err != nil {
				return err
			}
			if err := estimate(path).Check(); err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
		digest, err := cachefs.Digest(ctx, path)
		if err != nil {
			return err
		}
		h.Write(digest[:])
	}
	return nil
}

// With opens a table, calls use with it and closes it. It fails if a file changes in the meantime.
func With(ctx context.Context, s Source, use func(*Table) error) (err error) {
	g := &Table{Failures: &diag.Failures{Skip: s.Skip}}
	defer func() {
		for _, f := range g.files {
			err = errors.Join(err, f.Close())
		}
	}()
	if err := g.open(ctx, s); err != nil {
		return err
	}
	err = reader.Guard(func() error { return use(g) })
	for _, f := range g.files {
		if changed := f.Unchanged(); changed != nil {
			return changed
		}
	}
	return err
}

// open opens the files and divides their rows into splits.
func (g *Table) open(ctx context.Context, s Source) error {
	files, err := s.files()
	if err != nil {
		return err
	}
	g.parts = len(files.All()) > 2 || len(files.All()) == 2 && s.Test == ""
	if g.Train, err = g.addSplit(ctx, s, files.Train); err != nil {
		return err
	}
	if files.Validation != nil {
		g.ValidationID = uint64(g.Failures.Total)
	}
	held, err := g.addSplit(ctx, s, files.Validation)
	if err != nil {
		return err
	}
	opened := len(g.files)
	if g.Test, err = g.addSplit(ctx, s, files.Test); errors.Is(err, errOtherColumns) && s.Test == "" && len(g.files) == opened {
		g.notes.Warn("the test files are not used: %v", err) // those of competitions have no labels
		files.Test = nil
	} else if err != nil {
		return err
	}
	if g.Failures.Count > 0 && !g.Failures.Skip && !s.Format.Released {
		return g.Failures.Err(0)
	}
	cut, err := split.TrainSize(len(g.Train), s.TestSplit)
	if err != nil {
		return err
	}
	if cut < len(g.Train) {
		g.Train, g.Test = g.Train[:cut:cut], g.Train[cut:]
	}
	g.Train = append(g.Train, held...)
	g.noteFiles(s, files)
	return nil
}

// addSplit opens the files of a split and returns its rows in sample order.
func (g *Table) addSplit(ctx context.Context, s Source, paths []string) ([]int, error) {
	if paths == nil {
		return nil, nil
	}
	first, n := g.Failures.Total-g.Failures.Count, 0
	for _, path := range paths {
		open, err := s.openFile(ctx, path)
		if err != nil {
			return nil, err
		}
		if err := g.add(&tableFile{Table: open, path: path, firstID: uint64(g.Failures.Total), firstRow: first + n}); err != nil {
			return nil, errors.Join(err, open.Close())
		}
		n += open.Len()
	}
	if n == 0 {
		return nil, errors.Join(fmt.Errorf("%s: no rows", paths[0]), g.Failures.Err(0))
	}
	return split.Permutation(s.Shuffle, first, n), nil
}

func (s Source) openFile(ctx context.Context, path string) (*reader.Table, error) {
	if _, _, zipped := inZip(path); !zipped {
		return reader.Open(ctx, path, s.TempDir, s.Format)
	}
	in, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer in.Close() // only read from
	var text io.Reader = in
	if strings.EqualFold(filepath.Ext(path), ".gz") {
		if text, err = gzip.NewReader(in); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return reader.Read(ctx, text, path, s.TempDir, s.Format)
}

var errOtherColumns = errors.New("all files of a table must have the same columns")

// add appends a file, which must have the columns of the first file in any order.
func (g *Table) add(f *tableFile) error {
	if header := f.Columns(); g.Header == nil {
		g.Header = header
	} else if f.Len() > 0 && !slices.Equal(header, g.Header) {
		for _, name := range g.Header {
			f.order = append(f.order, slices.Index(header, name))
		}
		if len(header) != len(g.Header) || slices.Contains(f.order, -1) {
			return fmt.Errorf("%s:1: the columns are %s, but %s has the columns %s (%w)", f.path, diag.List(header), g.files[0].path, diag.List(g.Header), errOtherColumns)
		}
	}
	g.files = append(g.files, f)
	listed, broken := f.Broken()
	for _, b := range listed {
		g.Failures.Add(fmt.Errorf("%s:%d: %w", f.path, b.Line, b.Err))
	}
	g.Failures.Count += broken - len(listed)
	g.Failures.Total += f.Len() + broken
	return nil
}

// noteFiles reports which files were chosen for each split.
func (g *Table) noteFiles(s Source, f Files) {
	if !g.parts && f.Unused == nil {
		return
	}
	for i, paths := range [][]string{f.Train, f.Validation, f.Test, f.Unused} {
		var names []string
		for _, path := range paths {
			names = append(names, g.shortName(path))
		}
		if names != nil {
			g.notes.Note("%s files: %s", []string{"training", "validation", "test", "unused"}[i], diag.List(names))
		}
	}
	if dir := filepath.Base(filepath.Dir(f.Train[0])); strings.Contains(dir, "=") && !strings.Contains(s.Path, dir) {
		g.notes.Warn("partition directories such as %s are not read as columns (to use such a column, store it in the files)", dir)
	}
}

// estimate estimates the size of one of the [Files]. It is zero if the file cannot be read, which is reported when it is opened.
func estimate(path string) reader.Size {
	f, err := OpenFile(path)
	if err != nil {
		return reader.Size{}
	}
	defer f.Close() // only read from
	size, _ := reader.EstimateFile(f)
	return size
}

// CheckMemory returns an error if reading the table would need more than limit bytes of memory, so that the process is not killed
// halfway through.
func (s Source) CheckMemory(limit int64) error {
	files, err := s.files()
	if err != nil {
		return err
	}
	var all reader.Size
	var texts int64
	for _, file := range files.All() {
		size := estimate(file)
		all.Rows, all.Columns = all.Rows+size.Rows, max(all.Columns, size.Columns)
		size.Rows, size.Columns = 0, 0
		texts += size.Memory()
	}
	if need := (all.Memory() + texts) / (recordsShare - 1) * recordsShare; need > limit {
		return fmt.Errorf("%s: reading about %d rows and %d columns needs %d MB of memory, but the process is limited to %d MB (run dlnode data pack on a machine with more memory, and use the packed data)",
			s.Path, all.Rows, all.Columns, need>>20, limit>>20)
	}
	return nil
}
