package source

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// Table is the [Source] of the rows of one or more files with the same columns.
type Table struct {
	Path, Test   string // as in [FindFiles]; Test may be empty
	Format       reader.Options
	Shuffle      uint64        // seed for the order of the rows; 0 keeps the file order
	TestSplit    float64       // fraction of the training rows, from the end, for the test set
	Skip         bool          // skip invalid rows instead of failing
	AnyKeys      bool          // the files may have different columns; a field that a file lacks is empty
	Partitions   bool          // the directories key=value are columns
	SplitColumns []string      // the columns that may name the split of each row
	Filter       schema.Filter // selects the rows; a Conversion applies it itself
	Needs        Needs         // of a trained model
	TempDir      string
	Conversion   *Conversion // may be nil
	Kept         *Kept       // may be nil

	// Announce, if set, is told the estimated size of the temporary files before they are written.
	Announce func(dir string, bytes int64)

	// Extra, if set, adds to the digest what else the samples depend on.
	Extra func(h hash.Hash) error
}

// Close does nothing, since the files are open only during [Table.With].
func (s *Table) Close() error { return nil }

// files returns the files to read. Test and TestSplit take precedence over the test files at Path.
func (s *Table) files() (Files, error) {
	f, err := s.Conversion.findFiles(s.Path, s.Format.Numerics)
	if err != nil {
		return f, err
	}
	if f.Train == nil {
		return f, fmt.Errorf("%s has validation and test files, but no training files (set path to one file, or to a pattern such as test-*)", s.Path)
	}
	if s.Test != "" || s.TestSplit > 0 {
		f.replaced, f.Test = f.Test, nil
	}
	if s.Test != "" {
		other, err := s.Conversion.findFiles(s.Test, s.Format.Numerics)
		for _, paths := range [][]string{other.Train, other.Validation, other.Test} { // the last that exists
			if paths != nil {
				f.Test = paths
			}
		}
		for _, n := range other.Notes {
			if !slices.Contains(f.Notes, n) {
				f.Notes = append(f.Notes, n)
			}
		}
		maps.Copy(f.byPath, other.byPath)
		used := func(path string) bool { return slices.Contains(f.Test, path) }
		f.Unused, f.replaced = slices.DeleteFunc(f.Unused, used), slices.DeleteFunc(f.replaced, used)
		return f, err
	}
	return f, nil
}

// Digest implements [Source].
func (s *Table) Digest(ctx context.Context, read Versions) ([sha256.Size]byte, error) {
	h := sha256.New()
	err := s.hash(ctx, h, read)
	if err == nil && s.Extra != nil {
		err = s.Extra(h)
	}
	return [sha256.Size]byte(h.Sum(nil)), err
}

// hash adds the contents of the files to h. It fails early for a file that is not a table or has too many rows.
func (s *Table) hash(ctx context.Context, h hash.Hash, read Versions) error {
	f, err := s.files()
	if err != nil {
		return err
	}
	if err := read.add("tables at", s.Path, f.listing); err != nil {
		return err
	}
	if f.Unused != nil || f.replaced != nil { // the notes name them
		h.Write(f.listing[:])
	}
	for _, path := range f.Others { // likewise
		fmt.Fprintf(h, "%q\n", filepath.Base(path))
	}
	for _, n := range f.Notes {
		fmt.Fprintf(h, "%q\n", n.Text)
	}
	hashed := map[string]bool{}
	for _, path := range f.All() {
		zipFile, _, zipped := inZip(path)
		if path != s.Path && path != s.Test || zipped { // the names determine the splits and the members
			fmt.Fprintf(h, "%q %d %d\n", strings.TrimPrefix(path, filepath.Dir(s.Path)), len(f.Train), len(f.Validation))
		}
		if schema := f.byPath[path].Schema; schema != nil {
			fmt.Fprintf(h, "%q\n", schema)
		}
		for _, p := range s.partitionsIn(f, path, s.Needs) {
			fmt.Fprintf(h, "%q=%q\n", p.key, p.value)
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
		digest, err := read.Digest(ctx, path)
		if err != nil {
			return err
		}
		h.Write(digest[:])
	}
	return nil
}

// With implements [Source]. It fails at once if the table would exhaust the memory, and later if a file has changed.
func (s *Table) With(ctx context.Context, use func(*Records) error) (err error) {
	if !s.Format.Released {
		if err := s.CheckMemory(memlimit.Bytes()); err != nil {
			return err
		}
	}
	g := &openTable{Records: Records{Failures: &diag.Failures{Skip: s.Skip}, Usage: &schema.Usage{}}}
	g.columns = Columns{AnyKeys: s.AnyKeys, Numerics: s.Format.Numerics}
	g.batchReaders = newBatchReaders()
	defer func() {
		for _, f := range g.files {
			err = errors.Join(err, s.Kept.put(f.path, f.keptFile))
		}
	}()
	if err := g.open(ctx, s); err != nil {
		return err
	}
	err = reader.Guard(func() error { return use(&g.Records) })
	for _, f := range g.files {
		if changed := f.Unchanged(); changed != nil {
			return changed
		}
	}
	return err
}

// Of returns the rows of a single open file, in file order.
func Of(t *reader.Table) *Records {
	return &Records{
		Header: t.Columns(), Train: split.Permutation(0, 0, t.Len()), Commas: t.Separator() == ',',
		parts: []part{{rowReader: &tableFile{keptFile: keptFile{Table: t}}}}, batchReaders: newBatchReaders(),
	}
}

// openTable collects the records of the files of a table.
type openTable struct {
	Records
	files   []*tableFile
	columns Columns
}

// open opens the files and divides their rows into splits.
func (g *openTable) open(ctx context.Context, s *Table) error {
	files, err := s.files()
	if err != nil {
		return err
	}
	s.announce(files.All())
	g.several = len(files.All()) > 2 || len(files.All()) == 2 && s.Test == ""
	if g.Train, err = g.addSplit(ctx, s, files, split.Train); err != nil {
		return err
	}
	if files.Validation != nil {
		g.ValidationID = uint64(g.Failures.Total)
	}
	held, err := g.addSplit(ctx, s, files, split.Validation)
	if err != nil {
		return err
	}
	if g.Test, err = g.addSplit(ctx, s, files, split.Test); errors.Is(err, ErrOtherColumns) && s.Test == "" {
		g.Notes.Warn("the test files are not used: %v", err) // those of competitions have no labels
		files.Test = nil
	} else if err != nil {
		return err
	}
	for _, f := range g.files {
		f.name = g.shortName(f.path)
	}
	if !s.byExtension() {
		g.Header = g.columns.Header(s.Needs.Optional, g.shortName, &g.Notes)
	}
	g.alignParts(s.Format)
	if s.Conversion == nil {
		g.Usage.List(g.Header...)
	}
	if held, err = g.obeySplitColumn(ctx, slices.DeleteFunc(slices.Clone(s.SplitColumns), s.Filter.Names), held); err != nil {
		return err
	}
	g.Usage.Assign("split", g.SplitColumn)
	if err := g.selectRecords(ctx, s, &g.Train, &held, &g.Test); err != nil {
		return err
	}
	if held == nil {
		g.ValidationID = 0
	}
	if g.Failures.Count > 0 && !g.Failures.Skip && !s.Format.Released {
		return g.Failures.Err(0)
	}
	testSplit := s.TestSplit
	if testSplit > 0 && g.Test != nil {
		g.Notes.Note("test_split is ignored because column %s names the test rows", g.SplitColumn)
		testSplit = 0
	}
	g.Order = Order{Seed: s.Shuffle, CutTest: testSplit > 0}
	cut, err := split.TrainSize(len(g.Train), testSplit)
	if err != nil {
		return err
	}
	if cut < len(g.Train) {
		g.Train, g.Test = g.Train[:cut:cut], g.Train[cut:]
	}
	g.Train = append(g.Train, held...)
	g.noteFiles(s, files)
	g.noteParsing()
	return nil
}

// announce calls Announce for the files that are not open yet.
func (s *Table) announce(paths []string) {
	if s.Announce == nil {
		return
	}
	var bytes int64
	for _, path := range paths {
		if s.Kept == nil || s.Kept.files[path].Table == nil {
			bytes += estimate(path).Disk()
		}
	}
	s.Announce(s.TempDir, bytes)
}

// byExtension reports whether the rule numerics.FilesByExtension applies.
func (s *Table) byExtension() bool { return numerics.FilesByExtension.In(s.Format.Numerics) }

// addSplit opens the files of a split, which are among all, and returns its rows in sample order.
func (g *openTable) addSplit(ctx context.Context, s *Table, all Files, which split.Split) ([]int, error) {
	paths := [...][]string{split.Train: all.Train, split.Validation: all.Validation, split.Test: all.Test}[which]
	if paths == nil {
		return nil, nil
	}
	files, err := s.openFiles(ctx, all, paths, &g.Records)
	if err == nil {
		err = g.addPartitions(s, all, files)
	}
	switch {
	case err != nil, len(withRows(files)) == 0:
	case s.byExtension():
		err = g.joinEqualColumns(files)
	default:
		err = g.joinColumns(which, files)
	}
	if err != nil {
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
		return nil, err
	}
	first, n := g.Failures.Total-g.Failures.Count, 0
	for _, f := range files {
		g.add(f)
		n += f.Len()
	}
	if n == 0 {
		return nil, errors.Join(fmt.Errorf("%s: no rows", paths[0]), g.Failures.Err(0))
	}
	return split.Permutation(s.Shuffle, first, n), nil
}

// addPartitions adds the partitions to the columns of the files of a split.
func (g *openTable) addPartitions(s *Table, all Files, files []*tableFile) error {
	needs := s.Needs
	for _, f := range slices.Concat(g.files, files) {
		needs = needs.Beyond(f.Table.Columns())
	}
	for _, f := range files {
		for _, p := range s.partitionsIn(all, f.path, needs) {
			if err := f.addPartition(p.key, p.value, s.Format.JSONFields); err != nil {
				return err
			}
		}
	}
	return nil
}

// openFiles opens files, except those without any content. After an error, it returns the files that are open.
func (s *Table) openFiles(ctx context.Context, all Files, paths []string, r *Records) ([]*tableFile, error) {
	var files []*tableFile
	var empty []string
	for _, path := range paths {
		if len(paths) > 1 && !s.byExtension() && IsEmpty(path) {
			empty = append(empty, filepath.Base(path))
			continue
		}
		open, err := s.openFile(ctx, path, r)
		if err != nil {
			return files, err
		}
		files = append(files, &tableFile{keptFile: open, path: path, schema: all.byPath[path].Schema})
	}
	if empty != nil {
		r.Notes.Note("empty files: %s", listFiles(empty))
	}
	return files, nil
}

// IsEmpty reports whether a file holds nothing but whitespace or an empty JSON array, once it is decompressed. Any
// error is left to the parser.
func IsEmpty(path string) bool {
	const mostBytes = 64
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	f, err := OpenFile(path)
	if err != nil {
		return false
	}
	defer f.Close() // only read from
	in, err := compressed.NewReader(bufio.NewReader(f))
	if err != nil {
		return false
	}
	head, err := in.Peek(mostBytes)
	content := strings.Join(strings.Fields(strings.TrimPrefix(string(head), "\ufeff")), "")
	return err == io.EOF && (content == "" || content == "[]")
}

// partitionsIn returns the partitions that are columns of one of the files.
func (s *Table) partitionsIn(all Files, path string, needs Needs) (columns []partition) {
	var keys []string
	f, needed := all.byPath[path], needs.Columns
	values := f.Values()
	if s.Partitions {
		keys = all.Partitions
	}
	for key := range values { // a model of another kind does not name its columns
		if s.Partitions && s.Format.Lenient && match.Column(s.SplitColumns, key) < 0 {
			needed = append(slices.Clip(needed), key)
		}
	}
	for _, key := range f.Keys(keys, needed) {
		if value, ok := values[key]; ok || slices.Contains(all.Train, path) {
			columns = append(columns, partition{key, value})
		}
	}
	return columns
}

func (s *Table) openFile(ctx context.Context, path string, r *Records) (keptFile, error) {
	if s.Conversion != nil {
		t, err := s.openConverted(ctx, path, r)
		return keptFile{Table: t}, err
	}
	return s.Kept.take(path, s.Format, func() (*reader.Table, error) { return s.parseFile(ctx, path) })
}

func (s *Table) parseFile(ctx context.Context, path string) (*reader.Table, error) {
	if _, _, zipped := inZip(path); !zipped {
		return reader.Open(ctx, path, s.TempDir, s.Format)
	}
	in, err := OpenFile(path)
	if err != nil {
		return nil, err
	}
	defer in.Close() // only read from
	text, err := compressed.NewReader(bufio.NewReader(in))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return reader.Read(ctx, text, path, s.TempDir, s.Format)
}

// add appends the rows of a file.
func (g *openTable) add(f *tableFile) {
	p := part{rowReader: f, firstID: uint64(g.Failures.Total), firstRow: g.Failures.Total - g.Failures.Count}
	g.files, g.parts = append(g.files, f), append(g.parts, p)
	listed, broken := f.Broken()
	for _, b := range listed {
		g.Failures.Add(fmt.Errorf("%s:%d: %w", f.path, b.Line, b.Err))
	}
	g.Failures.Count += broken - len(listed)
	g.Failures.Total += f.Len() + broken
}

// noteFiles reports which files were chosen for each split.
func (g *openTable) noteFiles(s *Table, f Files) {
	g.Notes = append(g.Notes, f.Notes...)
	if !s.Partitions && !s.Format.Lenient {
		WarnOfUnreadPartitions(f.Partitions, g.Header, &g.Notes)
	}
	if !g.several && f.Unused == nil && f.replaced == nil && f.Others == nil {
		return
	}
	for i, paths := range [][]string{f.Train, f.Validation, f.Test, slices.Concat(f.replaced, f.Others)} {
		if len(paths) > 0 {
			g.Notes.Note("%s files: %s", []string{"training", "validation", "test", "unused"}[i], g.shortNames(paths))
		}
	}
	if len(f.Unused) > 0 {
		g.Notes.Warn("files that are not used because they are not named after a split: %s (to train on one, give it a name such as train-%s)",
			g.shortNames(f.Unused), filepath.Base(f.Unused[0]))
	}
	dir := filepath.Base(filepath.Dir(f.Train[0]))
	if s.byExtension() && strings.Contains(dir, "=") && !strings.Contains(s.Path, dir) {
		g.Notes.Warn("partition directories such as %s are not read as columns (a new run can read them)", dir)
	}
}

// noteParsing adds the notes of the parser, each prefixed with the name of its file. What was detected in several files is reported
// once.
func (g *openTable) noteParsing() {
	seen := map[string]bool{}
	for _, f := range g.files {
		for _, n := range f.Notes() {
			if !g.several || !seen[n.Text] || n.Warning || n.Skipped > 0 {
				g.Notes = append(g.Notes, diag.Note{Warning: n.Warning, Text: f.name + ": " + n.Text, Skipped: n.Skipped, Topic: diag.OnReading})
			}
			seen[n.Text] = true
		}
	}
}

// shortNames lists the short names of files.
func (g *openTable) shortNames(paths []string) string {
	var names []string
	for _, path := range paths {
		names = append(names, g.shortName(path))
	}
	return diag.List(names)
}

// shortName returns the name of a file, with its directory if that distinguishes it from other files of the table.
func (g *openTable) shortName(path string) string {
	if g.several && filepath.Dir(g.files[0].path) != filepath.Dir(g.files[len(g.files)-1].path) {
		return filepath.Join(filepath.Base(filepath.Dir(path)), filepath.Base(path))
	}
	return filepath.Base(path)
}

// estimate estimates the size of one of the [Files]. It is zero if the file cannot be read, which is reported when it is opened.
func estimate(path string) reader.Size {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would block
		return reader.Size{}
	}
	f, err := OpenFile(path)
	if err != nil {
		return reader.Size{}
	}
	defer f.Close() // only read from
	size, _ := reader.EstimateFile(f)
	return size
}

// BufferShare is the inverse of the share of the memory limit that may hold encoded samples.
const BufferShare = 4

// CheckMemory returns an error if reading the table would need more than limit bytes of memory, so that the process is not killed
// halfway through.
func (s *Table) CheckMemory(limit int64) error {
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
	if need := (all.Memory() + texts) / (BufferShare - 1) * BufferShare; need > limit {
		return fmt.Errorf("%s: reading about %d rows and %d columns needs %d MB of memory, but the process is limited to %d MB (run dlnode data pack on a machine with more memory, and use the packed data)",
			s.Path, all.Rows, all.Columns, need>>20, limit>>20)
	}
	return nil
}
