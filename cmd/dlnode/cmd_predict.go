package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/format/field"
)

// predictFlags are the flags of dlnode predict.
type predictFlags struct {
	format string
	pair   []string
	infer.Options
	infer.FileOptions
}

func (m *Main) newPredictCommand() *cobra.Command {
	var f predictFlags
	c := &cobra.Command{
		Use:        "predict CHECKPOINT FILE...",
		SuggestFor: []string{"infer", "classify"},
		Short:      "Run inference on images, texts, tables or numeric arrays",
		Long: "Run inference with the model in a checkpoint, which also stores the preprocessing and the class\n" +
			"names. FILE is a file, a directory, or - for standard input. Kinds of files:\n\n" +
			"  image  one image, EXIF-rotated and resized as in training\n" +
			"  text   one text\n" +
			"  lines  one text per line\n" +
			"  csv    a table with the columns of the training table, or with a text column; also .xlsx and .parquet\n" +
			"  tsv    the same, tab-separated\n" +
			"  idx    8-bit images in IDX format, scaled to [0, 1]; may be compressed (.gz)\n" +
			"  npy    a NumPy array (.npy, .npz) for a model trained on arrays; the first axis indexes the samples\n" +
			"  json   one array of numbers per sample, nested to match the input shape; or one object per table row\n\n" +
			"Files and samples that can't be read are reported and skipped; the exit code is then 3. In CSV\n" +
			"output, they and blank lines keep their place as rows without a prediction.\n" +
			modelHelp,
		Args: takes("CHECKPOINT", "FILE..."),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.validate(c); err != nil {
				return err
			}
			copy(f.Pair[:], f.pair)
			return m.predict(c.Context(), args[0], args[1:], f)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.format, "format", "table", "output `format`: table, csv, or json for one object per line")
	fl.StringSliceVar(&f.Keep, "keep", nil, "comma-separated `columns` of the input table to copy to the output, such as an ID")
	fl.Float64Var(&f.Threshold, "threshold", 0, "`probability` above which the positive class or a label is predicted (default 0.5)")
	fl.StringVar(&f.Missing, "missing", "", "`action` for a missing value in a column that had none in training: error, or median to impute it (default: that of the job)")
	fl.IntVar(&f.TopK, "top-k", 1, "`number` of most probable classes to print")
	fl.StringVar(&f.Kind, "as", "", "`kind` of all files (default: inferred from the file name, the first bytes, or the training data)")
	fl.StringVar(&f.Column, "column", "", "`name` of the text column in tables (default: that of the job, or else text)")
	fl.StringSliceVar(&f.pair, "pair", nil, "two comma-separated text `columns` that a published model reads as a pair, such as query,passage")
	fl.StringVar(&f.ImageDir, "image-dir", "", "base `directory` of image paths in tables (default: the table's directory, or the one in the job)")
	alias(fl, "top-k", "top")
	alias(fl, "image-dir", "directory")
	fl.StringVar(&f.Decimal, "decimal", "auto", "decimal `separator` in tables: point, comma, or auto to detect it")
	return c
}

func (f predictFlags) validate(c *cobra.Command) error {
	if f.TopK > 1 && f.format == "csv" {
		return usage("--top-k doesn't apply to --format csv, which has the probabilities of all classes")
	}
	return exit(codeUsage, cmp.Or(
		checkThreshold(c, f.Threshold),
		field.OneOf("--format", f.format, "table", "csv", "json"),
		field.Check(len(f.pair) == 0 || len(f.pair) == 2, "--pair", f.pair, "two columns"),
		field.AtLeast("--top-k", f.TopK, 1),
		field.OneOf("--missing", cmp.Or(f.Missing, "error"), "error", "median"),
		field.OneOf("--decimal", f.Decimal, "auto", "point", "comma"),
		field.Check(f.Kind == "" || slices.Contains(samples.Kinds, f.Kind), "--as", f.Kind, "%s", strings.Join(samples.Kinds, ", ")),
	))
}

// maxReported is the number of skipped samples that are reported individually.
const maxReported = 20

// commandTerms translates the names in the messages of package infer to commands and flags.
var commandTerms = strings.NewReplacer("FileOptions.Column", "--column", "FileOptions.Decimal", "--decimal",
	"FileOptions.Keep", "--keep", "Options.Threshold", "--threshold", "Options.Missing", "--missing", "Options.Pair", "--pair",
	"Model.Generate", "dlnode generate", "Model.Evaluate on", "dlnode eval --on")

func (m *Main) predict(ctx context.Context, path string, files []string, f predictFlags) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := m.loadModel(path)
	if err != nil {
		return err
	}
	if f.format == "csv" {
		f.TopK = 0
	}
	f.Stdin, f.BlankLines = m.Stdin, f.format != "json" // the line field of JSON shows the gaps
	f.Note = func(file, text string) { m.notef("%s: %s", file, text) }
	p := &predictionPrinter{out: predictionWriters[f.format](m.Stdout, f.Keep), flags: f, notef: m.notef, args: files}
	err = p.printAll(ctx, model)
	p.warnings.print(m.notef)
	if errors.Is(err, infer.ErrIncompatible) {
		return exit(codeForeign, errors.New(commandTerms.Replace(err.Error())))
	}
	return cmp.Or(err, p.skippedError())
}

// predictionPrinter prints predictions to standard output, and their errors and warnings to standard error.
type predictionPrinter struct {
	out   predictionWriter
	flags predictFlags
	notef func(format string, args ...any)
	args  []string // the files on the command line

	warnings warningSummary
	skipped  int
	missing  bool // a row was skipped for a missing value
}

func (p *predictionPrinter) printAll(ctx context.Context, model *infer.Model) error {
	model, err := model.With(p.flags.Options)
	if err != nil {
		return err
	}
	for batch, err := range model.PredictFiles(ctx, p.args, p.flags.FileOptions) {
		if err != nil {
			return err
		}
		for i := range batch {
			p.report(&batch[i])
			if err := p.out.write(&batch[i]); err != nil {
				return err
			}
		}
		if err := p.out.flush(false); err != nil {
			return err
		}
	}
	return p.out.flush(true)
}

// report prints the error of a prediction and counts its warnings.
func (p *predictionPrinter) report(one *infer.Prediction) {
	at := place{one.File, one.Line}
	for i, w := range one.Causes {
		p.warnings.add(dataset.Warning{Kind: w.Kind, Column: w.Column}, at, func() string { return one.Warnings[i] })
	}
	switch {
	case one.Err != nil:
		p.missing = p.missing || errors.Is(one.Err, column.ErrMissing)
		if p.skipped++; p.skipped <= maxReported {
			p.notef("%s", commandTerms.Replace(suggestStdin(one.Err, "predict", p.args).Error()))
		}
	case one.Values == nil && p.flags.format == "table":
		p.warnings.add("blank", at, func() string {
			return fmt.Sprintf("%s: line %d has no sample and is skipped (--format csv keeps its place)", one.File, one.Line)
		})
	}
}

// skippedError returns an error if anything was skipped.
func (p *predictionPrinter) skippedError() error {
	hint := ""
	if p.missing && p.flags.Missing != "median" {
		hint = " (--missing median imputes missing values)"
	}
	switch {
	case p.skipped > maxReported:
		return exit(codeData, fmt.Errorf("%d files or samples could not be read and were skipped; the first %d errors are listed above%s", p.skipped, maxReported, hint))
	case p.skipped > 0:
		return exit(codeData, fmt.Errorf("%d of the files or samples could not be read; see the errors above%s", p.skipped, hint))
	}
	return nil
}

// suggestStdin adds a hint to the error of a file argument that looks like a literal text. The error need not be fs.ErrNotExist:
// a long text exceeds the limit for file names.
func suggestStdin(err error, command string, args []string) error {
	var e *fs.PathError
	if errors.As(err, &e) && !errors.Is(err, fs.ErrPermission) && strings.Contains(e.Path, " ") && slices.Contains(args, e.Path) {
		return fmt.Errorf("%w (to pass a text, pipe it into dlnode %s and use - as the file)", err, command)
	}
	return err
}
