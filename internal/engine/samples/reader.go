// Package samples reads unlabeled samples for inference from files, directories and standard input, and preprocesses them as
// the model's training data were. Its messages refer to the API of package infer.
package samples

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/artifact"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/feed"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// maxFile is the size limit, in bytes, of an image, and of a file of lines that must be converted to UTF-8.
const maxFile = 256 << 20

// A Sample is an input that has been found but not yet decoded, so that a batch can be decoded in parallel. A record or a file that
// can't be read and a blank line have no Decode function. They keep their place among the samples.
type Sample struct {
	File  string   // "" if the sample is not from a file
	Index int      // in the file, from 0
	Line  int      // where the sample starts, from 1; 0 if the file has no lines
	Whole bool     // the whole file is this sample
	Kept  []string // the fields of the columns Reader.Keep
	Shape []int

	Decode Decode
	Text   func() (string, error) // returns the whole text that Decode would tokenize; nil for other samples
	Prompt []int32                // in place of Shape and Decode, the tokens that a language model is to continue
	Err    error                  // why the record or the file can't be read; includes its origin
}

// A Decode function writes the model's input to x. It is called once, from any goroutine.
type Decode func(x []float32, warn func(column.Warning)) error

// Prefix returns the origin of the sample, as the start of a message.
func (s Sample) Prefix() string {
	switch {
	case s.File == "":
		return ""
	case s.Whole:
		return s.File + ": "
	case s.Line > 0:
		return fmt.Sprintf("%s: line %d: ", s.File, s.Line)
	}
	return fmt.Sprintf("%s: sample %d: ", s.File, s.Index)
}

// failed returns s as a record that can't be read.
func (s Sample) failed(err error) Sample {
	s.Err = fmt.Errorf("%s%w", s.Prefix(), err)
	return s
}

// Values returns a Decode function for an array of numbers. Only a model that was trained on NumPy arrays preprocesses
// it. m may be nil.
func Values(m *dataset.Preprocessing, values []float64) Decode {
	return func(x []float32, warn func(column.Warning)) error { return m.Numbers64(values, x, warn) }
}

// A Reader finds the samples for a model in files.
type Reader struct {
	ModelName     string                 // for messages
	Job           *job.Maths             // of the checkpoint
	Preprocessing *dataset.Preprocessing // nil if the checkpoint has none

	Kind        string    // of all files; "" detects it for each
	Column      string    // the text column of tables; "" is that of the job
	Decimal     string    // decimal separator in tables: "point", "comma" or "auto"
	DateOrder   string    // of dates such as 1/2/2024: "day" or "month"; any other value detects it
	ImageDir    string    // base directory of image paths in tables; "" tries the table's directory, then JobImageDir
	JobImageDir string    // the base directory in the job file, if any
	Stdin       io.Reader // is read for the path "-"; if nil, "-" is an ordinary file name
	Keep        []string  // columns of tables whose fields are copied to Sample.Kept
	BlankLines  bool      // pass the lines that hold no record to Use

	Chat       dataset.ChatOptions   // for the prompts of a language model
	encodeText dataset.PromptEncoder // of textPrompt; nil before its first call

	Use  func(Sample) error      // receives each sample, and each record or file that can't be read; an error stops reading
	Note func(file, text string) // receives notes on how a table was parsed

	// Flush, if set, answers the samples that Use has received. It is called when the writer of a pipe may be
	// waiting for those answers.
	Flush func() error

	// Process, if set, takes the place of Use for the rows of a table that the model was trained on. It is called
	// concurrently. Its results are called in the order of the rows, which are valid until then.
	Process func(context.Context, *Rows) (deliver func() error, err error)
	Buckets func(address string) (dataset.Source, error) // may be nil

	catalogs map[string]*source.Catalog // by path; see Plan
	packing  *Plan                      // see Pack
	drift    tabular.Drift
}

// Read reads the samples of a file, of a directory tree, or of standard input. It returns the first error of Use, or an error
// that matches inference.ErrIncompatible for a kind of file that the model doesn't accept.
func (r *Reader) Read(ctx context.Context, path string) error {
	if r.isStdin(path) {
		return r.file(ctx, path)
	}
	if urls.IsBucket(path) {
		return r.bucket(ctx, path)
	}
	switch info, err := os.Stat(path); {
	case err == nil && info.IsDir():
		return r.directory(ctx, path)
	case r.takesTables() && (strings.EqualFold(filepath.Ext(path), ".zip") || err != nil && selectsParts(path)):
		return r.table(ctx, path, bySplit)
	case err != nil:
		return r.skip(path, err)
	}
	return r.file(ctx, path)
}

// selectsParts distinguishes a pattern or a path in a zip file from a missing file, and from a text that was passed in
// place of a file, which may well be a question.
func selectsParts(path string) bool {
	path = strings.ToLower(filepath.ToSlash(path))
	isPath := source.HasRecords(path) || !strings.Contains(path, " ")
	return strings.Contains(path, "*") || strings.Contains(path, ".zip/") || isPath && strings.ContainsAny(path, "?[")
}

// bucket reads a table in object storage, in the order that its local copy would have.
func (r *Reader) bucket(ctx context.Context, path string) error {
	switch {
	case !r.takesTables():
		return r.skipf(path, "only tables are read from a bucket (download other files first)")
	case selectsParts(path), trainedOn(r.Preprocessing) != source.CSV:
		return r.table(ctx, path, bySplit)
	}
	return r.table(ctx, path, byPath)
}

func (r *Reader) isStdin(path string) bool { return path == "-" && r.Stdin != nil }

// flushes reports whether Flush applies to a path. It does not to a stored file, however slowly that is read.
func (r *Reader) flushes(path string) bool {
	if r.Flush == nil {
		return false
	}
	info, err := os.Stat(path)
	if r.isStdin(path) {
		file, isFile := r.Stdin.(fs.File)
		if !isFile {
			_, isStored := r.Stdin.(io.Seeker)
			return !isStored
		}
		info, err = file.Stat()
	}
	return err != nil || !info.Mode().IsRegular()
}

// flushing returns a reader of the content of a path that calls Flush, if that applies.
func (r *Reader) flushing(path string, in io.Reader) io.Reader {
	if r.flushes(path) {
		return feed.NewReader(in, r.Flush)
	}
	return in
}

// skip reports a file that can't be read to its end. Reading continues with the next file, unless Use fails.
func (r *Reader) skip(path string, err error) error {
	return r.Use(Sample{File: path, Err: unreadable{err}})
}

// ErrUnreadable is matched by the error of a file that can't be read to its end.
var ErrUnreadable = errors.New("the file cannot be read")

type unreadable struct{ error }

func (e unreadable) Unwrap() error        { return e.error }
func (e unreadable) Is(target error) bool { return target == ErrUnreadable }

// skipf is like skip, and prefixes the error with the path.
func (r *Reader) skipf(path, format string, args ...any) error {
	return r.skip(path, fmt.Errorf("%s: %w", path, fmt.Errorf(format, args...)))
}

// directory reads the files below dir that are of the kind of the training data, in lexical order. Hidden files, artifacts and the
// metadata files of operating systems are ignored. If a text model finds no text file, it reads the tables.
func (r *Reader) directory(ctx context.Context, dir string) error {
	found := 0
	kind := cmp.Or(r.Kind, trainedOn(r.Preprocessing))
	if (kind == source.CSV || kind == source.TSV) && !r.Preprocessing.TakesImages() {
		c, err := r.catalog(ctx, dir)
		if err == nil {
			return r.parts(ctx, dir, c, byPath)
		}
		if _, foreign := errors.AsType[*source.FormatError](err); foreign { // the walk reports other errors, file by file
			return r.skip(dir, err)
		}
	}
	artifacts := artifact.In(os.DirFS(dir))
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return r.skip(path, err)
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		ignored := name != "." && (folder.Ignored(d.Name(), r.Job.Numerics) || artifacts.Is(filepath.ToSlash(name)))
		if d.IsDir() && ignored {
			return fs.SkipDir
		}
		if d.IsDir() || ignored {
			return nil
		}
		if ok, err := r.selects(path, kind); err != nil {
			return r.Use(Sample{File: path, Whole: true}.failed(err))
		} else if !ok {
			return nil
		}
		found++
		if kind == source.Image { // regardless of its extension
			return r.wholeFile(path, kind, func() ([]byte, error) { return readFile(path, readerOf(kind)) })
		}
		return r.file(ctx, path)
	})
	if err != nil || found > 0 {
		return err
	}
	if c, err := r.catalog(ctx, dir); err == nil && r.Kind == "" && (kind == source.Text || isLanguage(r.Preprocessing)) {
		return r.parts(ctx, dir, c, bySplit)
	}
	return r.skipf(dir, "no files that end in %s", strings.Join(directoryExtensions(kind), ", "))
}

// selects reports whether a file in a directory is of the given kind. Images are recognized by their contents, and a model that
// was trained on a table of images also reads the images themselves. An image in an unsupported format is an error.
func (r *Reader) selects(path, kind string) (bool, error) {
	listed := slices.Contains(directoryExtensions(kind), strings.ToLower(filepath.Ext(path)))
	if mayBeImage := kind == source.Image || r.Kind == "" && kind == source.CSV && !listed; !mayBeImage || !r.Preprocessing.TakesImages() {
		return listed, nil
	}
	head, err := readFile(path, func(f io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(f, picture.HeadBytes)) })
	if err != nil {
		return false, err
	}
	ok, unsupported := r.Preprocessing.PredictionFile(path, head)
	if unsupported != "" {
		return false, fmt.Errorf("one of the %s", unsupported)
	}
	return ok, nil
}

func (r *Reader) file(ctx context.Context, path string) error {
	kind, stdin := cmp.Or(r.Kind, source.KindOf(path)), r.isStdin(path)
	own := trait.Of(r.Job.Data).Format
	if r.Kind == "" && slices.Contains(own.Extensions, strings.ToLower(filepath.Ext(path))) {
		kind = own.Name
	}
	if r.Kind == "" && kind == source.Text && trainedOn(r.Preprocessing) == source.CSV { // databases often export tables as .txt
		kind = source.CSV
	}
	if r.Kind == "" && kind == source.Text && isLanguage(r.Preprocessing) {
		kind = linesKind
	}
	if r.Kind == "" && isTagger(r.Preprocessing) && strings.EqualFold(filepath.Ext(path), ".conll") {
		return r.skipf(path, "the model predicts on raw text, without tags (to compare it with the tags, use dlnode eval --on)")
	}
	texts, _ := r.Job.Data.(*dataset.TextCSV)
	if r.Kind == "" && !stdin && texts != nil && (kind == source.Text || kind == "") && texts.IsIn(ctx, path, r.Job.Numerics) {
		kind = source.CSV
	}
	if !stdin && (kind == source.Image || kind == source.Text) { // opened when its batch is decoded
		return r.wholeFile(path, kind, func() ([]byte, error) { return readFile(path, readerOf(kind)) })
	}
	in := r.Stdin
	if !stdin {
		f, err := source.OpenFile(path)
		if err != nil {
			return r.skip(path, err)
		}
		defer f.Close() // only read
		in = f
	}
	b := bufio.NewReaderSize(in, 64<<10)
	if kind == "" {
		kind = r.sniff(b)
	}
	if kind == source.Image || kind == source.Text {
		content, err := readerOf(kind)(b)
		return r.wholeFile(path, kind, func() ([]byte, error) { return content, err })
	}
	if err := r.checkKind(path, kind); err != nil {
		return err
	}
	switch kind {
	case own.Name:
		return r.inFormat(own, path)
	case source.IDX: // its decoder handles gzip
		return r.idx(path, b)
	}
	b, err := compressed.NewReader(b)
	if err != nil {
		return r.skipf(path, "%w", err)
	}
	switch {
	case kind == source.CSV, kind == source.TSV, kind == source.JSON && r.takesTables() && startsWith(b, "{", "[{"):
		return r.tableFile(ctx, path, kind, b)
	case kind == linesKind:
		return r.lines(path, b)
	case len(r.Keep) > 0:
		return noColumns(path, kind)
	}
	return r.json(path, b)
}

// wholeFile reads a file that is a single sample: an image or a text.
func (r *Reader) wholeFile(path, kind string, content func() ([]byte, error)) error {
	if err := r.checkKind(path, kind); err != nil {
		return err
	}
	if isLanguage(r.Preprocessing) {
		text, err := content()
		if err != nil {
			return r.skipf(path, "%w", err)
		}
		return r.Use(r.withText(Sample{File: path, Whole: true}, text))
	}
	var text func() (string, error)
	if kind == source.Text {
		text = func() (string, error) {
			b, err := content()
			if err != nil {
				return "", err
			}
			return verbatim(b)
		}
	}
	return r.Use(Sample{File: path, Whole: true, Shape: r.Preprocessing.Input, Text: text, Decode: func(x []float32, warn func(column.Warning)) error {
		b, err := content()
		switch {
		case err != nil:
			return err
		case kind == source.Image:
			return r.Preprocessing.Image(b, x)
		}
		return r.Preprocessing.EncodeTextFile(b, x, warn)
	}})
}

// verbatim returns the characters of a text file after any byte order mark. It keeps the line endings, since offsets count them.
func verbatim(file []byte) (string, error) {
	encoding, err := charset.Detect(file)
	if err != nil {
		return "", err
	}
	text, _, err := charset.Decode(file, encoding)
	return string(text), err
}

// readFile opens a file and passes it to read. The error of opening it doesn't include the path.
func readFile(path string, read func(io.Reader) ([]byte, error)) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, files.WithoutPath(err)
	}
	defer f.Close() // only read
	return read(f)
}

// readerOf returns the function that reads an image or a text, up to its limit. Its errors don't include the path.
func readerOf(kind string) func(io.Reader) ([]byte, error) {
	limit := int64(maxFile)
	if kind == source.Text {
		limit = folder.Texts.MaxBytes
	}
	return func(r io.Reader) ([]byte, error) {
		b, err := io.ReadAll(io.LimitReader(r, limit+1))
		if err == nil && int64(len(b)) > limit {
			err = fmt.Errorf("the file is larger than the limit of %d MiB", limit>>20)
		}
		return b, files.WithoutPath(err)
	}
}
