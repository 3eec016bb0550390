package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/account"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/internal/data/source"
)

// Guess is the result of detecting the format of a file or folder.
type Guess struct {
	Spec    Spec     // reads the data
	Notes   []string // assumptions for the user to check
	Columns []string // for a table, the name and inferred type of each column
	// Photos is the number of images, if they are large enough to be downscaled, and 0 otherwise. Spec then has a default size; a
	// smaller one trains faster, and a larger one may be more accurate.
	Photos int
	// ChatLengths holds the numbers of tokens in a sample of the chats, in ascending order. It requires [Hints.Model].
	ChatLengths []int

	records int               // of chats or documents, valid or not
	losses  map[string]string // Env.Targets of a job for the data, as far as the targets would otherwise be read differently
}

// Hints tell [GuessSpec] what is already known about the data.
type Hints struct {
	Target   string // name of the target array or column, or of several columns separated by commas; guessed if empty
	Encoding string // of texts and tables that are not Unicode; detected if empty
	Input    string // what a published model takes: "text", "pair" (of texts) or "image", so that the other features of a table are not used, or "language" for chats and documents
	Prompt   string // for chats, the column of the user's message, or several columns separated by commas; guessed if empty
	Where    string // selects the rows of a table, as in [Table]
	Task     string // as in dlnode init --task, for data that can be read in several ways; guessed if empty

	Embeds bool     // the model was published as an embedding model
	Model  *Windows // the preprocessing of a published language model, or nil
}

// GuessSpec detects the format of a folder, archive, table, text or set of NumPy arrays, and returns a spec that reads it. A table
// may consist of several files, which path may select by a pattern. For a kind of data that is recognized but not supported, such as
// audio, the error names the kind.
func GuessSpec(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	if _, err := account.ParseFilter(known.Where); err != nil {
		return nil, fmt.Errorf("dataset: where: %w", err)
	}
	g, notes := guessTagged(ctx, path, known, env)
	if g != nil && known.Input == "" {
		return nil, fmt.Errorf("dataset: %s has texts with entities, which need a published encoder (add --from, with a model such as sentence-transformers/all-MiniLM-L6-v2, "+
			"or name another column with --target)", path)
	}
	if g == nil {
		var err error
		if g, err = guessPath(ctx, path, known, env); err != nil {
			return nil, fmt.Errorf("dataset: %w", err)
		}
		g.Notes = append(g.Notes, notes...)
	}
	if known.Encoding != "" {
		encoding := traitsOf(g.Spec).encoding
		if encoding == nil {
			return nil, fmt.Errorf("dataset: encoding: %s contains no text", path)
		}
		*encoding = known.Encoding
	}
	if Describe(g.Spec).Where != known.Where {
		return nil, fmt.Errorf("dataset: where selects labeled rows or chats, but %s is read as %s", path, g.Spec.Kind())
	}
	if kind := g.Spec.Kind(); known.Prompt != "" && kind != "chats" && kind != "pairs" {
		return nil, fmt.Errorf("dataset: prompt: %s is not read as chats for a published language model", path)
	}
	return g, nil
}

func guessPath(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	info, err := os.Stat(env.at(path))
	switch table := source.TableIn(env.at(path)); {
	case err != nil: // a pattern, or the reader reports the error
		return guessTable(ctx, path, known, env)
	case table != "":
		return guessTableIn(ctx, path, table, known, env)
	case source.IsArrays(env.at(path)):
		return guessNPZ(ctx, path, known.Target, env)
	case known.Input == languageInput && source.HasRecords(path):
		return guessTable(ctx, path, known, env)
	case !source.IsTable(path) && (!info.Mode().IsRegular() || source.IsArchive(path)):
		return guessFolder(ctx, path, known, env)
	}
	if info.Mode().IsRegular() {
		if err := guess.CheckFile(env.at(path), path); err != nil {
			return nil, err
		}
	}
	if known.Input == languageInput && isProse(path, nil) {
		return guessCorpus(path), nil
	}
	g, err := guessTable(ctx, path, known, env)
	mayBeCorpus := known.Target == "" && ctx.Err() == nil && !errors.Is(err, guess.ErrUnsupported)
	if mayBeCorpus && isProse(path, g) {
		return guessCorpus(path), nil
	}
	return g, err
}

const (
	guessedTestSplit = 0.2 // fraction for the test set, if the data has none
	guessedSequence  = 64  // context length of a language model, in characters
)

func guessFolder(ctx context.Context, path string, known Hints, env Env) (g *Guess, err error) {
	src, err := env.openArchive(path, numerics.Newest)
	if err != nil {
		return nil, err
	}
	defer src.Close() // only read from
	err = src.WithFiles(ctx, func(files *archive.Files) error {
		if err := guess.CheckFolder(path, files.Members); err != nil {
			return err
		}
		images, imagesErr := folder.Images.Samples(ctx, files, env.Numerics)
		texts, textsErr := folder.Texts.Samples(ctx, files, env.Numerics)
		switch tables, findErr := source.FindFiles(env.at(path)); {
		case findErr == nil && len(tables.All()) > len(images)+len(texts) && tables.All()[0] != env.at(path):
			g, err = guessTable(ctx, path, known, env)
			return err
		case imagesErr != nil && textsErr != nil:
			return errors.Join(imagesErr, textsErr)
		case len(texts) <= len(images):
			size := guess.Images(len(images), func(i int) ([]byte, error) { return files.Read(images[i], folder.Images.MaxBytes) })
			spec := newImageFolder(size.Side, size.Side)
			spec.Path, spec.Color, spec.TestSplit = path, size.Color, guessedTestSplit
			g = &Guess{Spec: &spec, Photos: size.Downscaled}
		case guess.InOneFolder(texts):
			g = guessCorpus(path)
		default:
			spec := newTextFolder()
			spec.Path, spec.TestSplit = path, guessedTestSplit
			spec.Options = guess.Texts(len(texts), func(i int) string {
				file, _ := files.Read(texts[i], folder.Texts.MaxBytes) // errors are reported when the data is loaded
				decoded, _ := DecodeText(file, cmp.Or(known.Encoding, "windows-1252"))
				return decoded
			})
			g = &Guess{Spec: &spec}
		}
		return nil
	})
	return g, err
}

// guessCorpus returns the guess for unlabeled text: a language-modeling corpus.
func guessCorpus(path string) *Guess {
	spec := newCorpus()
	spec.Path, spec.SequenceLength = path, guessedSequence
	return &Guess{Spec: spec}
}

// isProse reports whether a file has a text extension and, read as a table, has fewer than two columns.
func isProse(path string, table *Guess) bool {
	noColumns := table == nil || len(table.Columns) < 2 && table.Spec.Kind() != "pairs"
	return noColumns && slices.Contains(source.CorpusExtensions, strings.ToLower(filepath.Ext(path)))
}

// guessTableIn is guessTable for a result of [source.TableIn].
func guessTableIn(ctx context.Context, dir, table string, known Hints, env Env) (*Guess, error) {
	g, err := guessTable(ctx, filepath.Join(dir, table), known, env)
	if err != nil || table == "." { // the reader names the unused files of a directory
		return g, err
	}
	files, err := source.FindFiles(env.at(dir))
	others := slices.DeleteFunc(mapped(slices.Concat(files.All(), files.Unused, files.Others), filepath.Base), func(name string) bool { return name == table })
	if len(others) > 0 {
		g.Notes = append(g.Notes, fmt.Sprintf("Only %s is read, and not %s", table, diag.List(others)))
	}
	return g, err
}

// guessTable returns the guess for records of any kind.
func guessTable(ctx context.Context, path string, known Hints, env Env) (*Guess, error) {
	if err := guess.CheckTables(env.at(path), path); err != nil {
		return nil, err
	}
	rows := tableDefaults()
	rows.Path, rows.Encoding, rows.Where = path, known.Encoding, known.Where
	if known.Input == languageInput {
		return guessRecords(ctx, rows, known, env)
	}
	return guessPairsOrLabeled(ctx, rows, known, env)
}

// guessLabeled tries the forms of a table from the most common to the least. Without a header, the columns are named 1, 2, 3, …
func guessLabeled(ctx context.Context, rows Table, known Hints, env Env) (*Guess, error) {
	var first error
	for _, delimiter := range []string{rows.Delimiter, reader.Blank} {
		for _, header := range []bool{true, false} {
			rows.Delimiter, rows.Header = delimiter, header
			g, err := guessRows(ctx, rows, known, env)
			if err == nil && delimiter == reader.Blank && len(g.Columns) < 2 { // whole lines, which would hide the first error
				continue
			}
			if err == nil || ctx.Err() != nil || errors.Is(err, guess.ErrUnsupported) {
				return g, err
			}
			if first == nil {
				first = err
			}
		}
	}
	return nil, first
}

func guessRows(ctx context.Context, rows Table, known Hints, env Env) (*Guess, error) {
	src, err := rows.source(env)
	if err != nil {
		return nil, err
	}
	var t *guess.Task
	err = src.With(ctx, func(table *source.Records) (err error) {
		if known.Target == "" {
			if err := guess.CheckColumns(table.Header, rows.Path); err != nil {
				return err
			}
		}
		t, err = guess.Table(ctx, table, rows.Path, rows.Header, known.Target, known.Input)
		if len(table.Test) == 0 {
			rows.TestSplit = guessedTestSplit
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	g := &Guess{Notes: t.Notes, Columns: t.Columns, Photos: t.Size.Downscaled, losses: t.Losses}
	roles := RowRoles{SplitByTime: t.SplitByTime, SplitByGroup: t.SplitByGroup, MultiLabel: t.MultiLabel}
	if t.OnlyText {
		g.Spec = &TextCSV{Table: rows, RowRoles: roles, Text: t.Texts[0], Label: t.Targets[0], Options: t.TextOptions}
		return g, nil
	}
	spec := newCSV()
	spec.Table, spec.RowRoles, spec.Targets, spec.Ignore, spec.Pictures = rows, roles, t.Targets, t.Ignore, t.Images
	if len(t.Targets) == 1 {
		spec.Target, spec.Targets = t.Targets[0], nil
	}
	if t.Texts != nil {
		spec.Texts, spec.TextOptions = t.Texts, &t.TextOptions
	}
	if t.Impute {
		spec.Missing = "median"
	}
	if t.Dates {
		spec.Dates = "parts"
	}
	if t.Images != nil {
		spec.Size, spec.Color = []int{t.Size.Side, t.Size.Side}, t.Size.Color
	}
	g.Spec = spec
	return g, nil
}

// Open opens the guessed dataset. On failure it retries without a test split, since the data may have its own test set, and then
// with invalid samples skipped. It updates g.Spec accordingly. It fails for pairs and tagged texts with an unused field whose values look
// like a verdict, unless [Hints.Where] names that field.
func (g *Guess) Open(ctx context.Context, env Env) (train, test Dataset, err error) {
	train, test, err = g.open(ctx, env)
	if _, chats := g.Spec.(*Chats); err != nil || chats { // chats often have such fields for other purposes, so they only get a warning
		return train, test, err
	}
	if err := manifestOf(train).checkVerdicts(); err != nil {
		return nil, nil, errors.Join(err, Close(train, test))
	}
	return train, test, nil
}

func (g *Guess) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	t := traitsOf(g.Spec)
	if t.testSplit == nil || t.PathOptional {
		return Open(ctx, g.Spec, env)
	}
	switch s := g.Spec.(type) {
	case *CSV:
		if len(g.losses) > 0 {
			env.Targets = g.losses
		}
	case *TextCSV:
		env.Target = g.losses[s.Label]
	}
	if train, test, err = Open(ctx, g.Spec, env); err == nil || ctx.Err() != nil {
		return train, test, err
	}
	split, was := t.testSplit, *t.testSplit
	*split = 0
	if was > 0 {
		if train, test, retryErr := Open(ctx, g.Spec, env); retryErr == nil {
			return train, test, nil
		}
	}
	*t.onBroken = "skip"
	for _, *split = range slices.Compact([]float64{was, 0}) {
		if train, test, retryErr := Open(ctx, g.Spec, env); retryErr == nil {
			return train, test, nil
		}
	}
	return nil, nil, err
}

// LeftOut returns the number of records that gave no sample in the results of [Guess.Open], and the number of all records.
func (g *Guess) LeftOut(train, test Dataset) (n, total int) {
	samples := train.Len()
	if test != nil {
		samples += test.Len()
	}
	if _, chats := g.Spec.(*Chats); chats { // a valid chat may lack an answer to train on
		return g.records - samples, g.records
	}
	n = manifestOf(train).SkippedCount
	return n, cmp.Or(g.records, samples+n)
}

// guessNPZ returns the guess for an .npz file or a directory of .npy files.
func guessNPZ(ctx context.Context, path, target string, env Env) (*Guess, error) {
	a, err := guess.Arrays(ctx, env.at(path), path, target)
	if err != nil {
		return nil, err
	}
	return &Guess{
		Spec:  &NPZ{Path: path, X: a.X, Y: a.Y, XTest: a.XTest, YTest: a.YTest, Classes: a.Classes, Scale: a.Scale},
		Notes: []string{fmt.Sprintf("Array %s is assumed to be the input, and %s the target", a.X, a.Y)},
	}, nil
}
