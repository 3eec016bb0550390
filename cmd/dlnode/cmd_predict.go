package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// predictFlags are the flags of dlnode predict.
type predictFlags struct {
	format string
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
			"  json   one array of numbers per sample, nested to match the input shape\n\n" +
			"Files and samples that can't be read are reported and skipped; the exit code is then 3.\n" +
			checkpointHelp,
		Args: takes("CHECKPOINT", "FILE..."),
		RunE: func(c *cobra.Command, args []string) error {
			return m.predict(c.Context(), args[0], args[1:], f)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.format, "format", "table", "output `format`: table, or json for one object per line")
	fl.IntVar(&f.TopK, "top-k", 1, "`number` of most probable classes to print")
	fl.StringVar(&f.Kind, "as", "", "`kind` of all files (default: inferred from the file name, the first bytes, or the training data)")
	fl.StringVar(&f.Column, "column", "", "`name` of the text column in tables (default: that of the job, or else text)")
	fl.StringVar(&f.ImageDir, "image-dir", "", "base `directory` of image paths in tables (default: the table's directory, or the one in the job)")
	alias(fl, "top-k", "top")
	alias(fl, "image-dir", "directory")
	fl.StringVar(&f.Decimal, "decimal", "auto", "decimal `separator` in tables: point, comma, or auto to detect it")
	return c
}

func (f predictFlags) validate() error {
	if f.TopK < 1 {
		return usage("--top-k: %d is not allowed (want at least 1)", f.TopK)
	}
	if !slices.Contains([]string{"auto", "point", "comma"}, f.Decimal) {
		return usage("--decimal: %q is not allowed (want auto, point or comma)", f.Decimal)
	}
	if f.Kind != "" && !slices.Contains(samples.Kinds, f.Kind) {
		return usage("--as: %q is not allowed (want %s)", f.Kind, strings.Join(samples.Kinds, ", "))
	}
	return nil
}

// maxReported is the number of skipped samples, and of samples with warnings, that are reported individually.
const maxReported = 20

// commandTerms translates the names in the messages of package infer to commands and flags.
var commandTerms = strings.NewReplacer("FileOptions.Column", "--column", "FileOptions.Decimal", "--decimal",
	"Model.Generate", "dlnode generate", "Model.Evaluate on", "dlnode eval --on")

func (m *Main) predict(ctx context.Context, path string, files []string, f predictFlags) error {
	newWriter, ok := map[string]func(io.Writer) predictionWriter{"table": newTableWriter, "json": newJSONWriter}[f.format]
	if !ok {
		return usage("--format: %q is not allowed (want table or json)", f.format)
	}
	if err := f.validate(); err != nil {
		return err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	model, err := m.loadModel(path)
	if err != nil {
		return err
	}
	f.Stdin = m.Stdin
	f.Note = func(file, text string) { m.notef("%s: %s", file, text) }
	p := &predictionPrinter{out: newWriter(m.Stdout), notef: m.notef, args: files}
	for batch, err := range model.PredictFiles(ctx, files, f.FileOptions) {
		if errors.Is(err, infer.ErrIncompatible) {
			return exit(codeForeign, errors.New(commandTerms.Replace(err.Error())))
		}
		if err == nil {
			err = p.print(batch)
		}
		if err != nil {
			return err
		}
	}
	return p.finish()
}

// predictionPrinter prints predictions to standard output, and their errors and warnings to standard error.
type predictionPrinter struct {
	out             predictionWriter
	notef           func(format string, args ...any)
	args            []string // the files on the command line
	skipped, warned int
}

func (p *predictionPrinter) print(batch []infer.Prediction) error {
	for _, one := range batch {
		p.report(one)
	}
	for _, one := range batch {
		if one.Err != nil {
			continue
		}
		if err := p.out.write(predictionOf(one)); err != nil {
			return err
		}
	}
	return p.out.flush()
}

func (p *predictionPrinter) report(one infer.Prediction) {
	if one.Err != nil {
		if p.skipped++; p.skipped <= maxReported {
			p.notef("%s", commandTerms.Replace(suggestStdin(one.Err, "predict", p.args).Error()))
		}
	}
	if len(one.Warnings) > 0 {
		if p.warned++; p.warned <= maxReported {
			for _, text := range one.Warnings {
				p.notef("warning: %s", text)
			}
		}
	}
}

// finish summarizes what was not reported individually. It returns an error if anything was skipped.
func (p *predictionPrinter) finish() error {
	if n := p.warned - maxReported; n > 0 {
		p.notef("warning: %d more samples contain unseen categories or out-of-vocabulary words", n)
	}
	switch {
	case p.skipped > maxReported:
		return exit(codeData, fmt.Errorf("%d files or samples could not be read and were skipped; the first %d errors are listed above", p.skipped, maxReported))
	case p.skipped > 0:
		return exit(codeData, fmt.Errorf("%d of the files or samples could not be read; see the errors above", p.skipped))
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
