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
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// predictCommand is dlnode predict.
type predictCommand struct {
	*Main
	format string
	pair   []string
	tools  string
	infer.Options
	infer.FileOptions
	given func(flag string) bool

	warnings warningSummary
	skipped  int  // files and samples that could not be read
	missing  bool // a row was skipped for a missing value
}

func newPredictCommand(m *Main) *cobra.Command {
	cmd := &predictCommand{Main: m, format: "table"}
	c := &cobra.Command{
		Use:        "predict CHECKPOINT FILE...",
		SuggestFor: []string{"infer", "classify"},
		Short:      "Run inference on images, texts, tables, numeric arrays or prompts",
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
			"A language model answers prompts by greedy decoding: each line of a text file, or each record of a table\n" +
			"of chats as for training. A record's last answer is optional and is ignored.\n\n" +
			"Files and samples that can't be read are reported and skipped; the exit code is then 3. In CSV\n" +
			"output, they and blank lines keep their place as rows without a prediction.\n\n" +
			modelHelp,
		RunE: untilCtrlC(cmd.run),
	}
	fl := c.Flags()
	cmd.given = fl.Changed
	fl.StringSliceVar(&cmd.Keep, "keep", nil, "comma-separated `columns` of the input table to copy to the output, such as an ID")
	fl.Float64Var(&cmd.Threshold, "threshold", 0, "`probability` above which the positive class or a label is predicted (default 0.5)")
	fl.StringVar(&cmd.Missing, "missing", "", "`action` for a missing value in a column that had none in training: error, or median to impute it (default: that of the job)")
	fl.IntVar(&cmd.TopK, "top-k", 1, "`number` of most probable classes to print")
	fl.StringVar(&cmd.Kind, "as", "", "`kind` of all files (default: inferred from the file name, the first bytes, or the training data)")
	fl.StringVar(&cmd.Column, "column", "", "`name` of the text or prompt column in tables (default: that of the job, or else text)")
	fl.StringSliceVar(&cmd.pair, "pair", nil, "two comma-separated text `columns` that a published model reads as a pair, such as query,passage")
	fl.StringVar(&cmd.ImageDir, "image-dir", "", "base `directory` of image paths in tables (default: the table's directory, or the one in the job)")
	alias(fl, "top-k", "top")
	alias(fl, "image-dir", "directory")
	fl.StringVar(&cmd.Decimal, "decimal", "auto", "decimal `separator` in tables: point, comma, or auto to detect it")
	fl.IntVar(&cmd.Sampling.MaxTokens, "max-tokens", 256, "maximum `number` of tokens in a language model's answer")
	fl.Float64Var(&cmd.Sampling.RepetitionPenalty, "repetition-penalty", 1, repetitionHelp)
	fl.StringVar(&cmd.tools, "tools", "", "JSON `file` with the definitions of tools for all prompts")
	fl.BoolVar(&cmd.NoThinking, "no-thinking", false, "answer without reasoning first, if the model thinks")
	return withFormats(withThreads(c), &cmd.format, map[string]string{
		"csv":  "print comma-separated values, with one row for each line of the input",
		"json": "print one JSON object per line",
	})
}

// maxReported is the number of skipped samples that are reported individually.
const maxReported = 20

// commandTerms translates the names in the messages of package infer to commands and flags.
var commandTerms = strings.NewReplacer("FileOptions.Column", "--column", "FileOptions.Decimal", "--decimal",
	"FileOptions.Keep", "--keep", "Options.Threshold", "--threshold", "Options.Missing", "--missing", "Options.Pair", "--pair")

func (cmd *predictCommand) check() error {
	if cmd.TopK > 1 && cmd.format == "csv" {
		return usage("--top-k doesn't apply to --csv, which has the probabilities of all classes")
	}
	return invalid(
		checkThreshold(cmd.Threshold, cmd.given("threshold")),
		field.OneOf("--format", cmd.format, "table", "csv", "json"),
		field.Check(len(cmd.pair) == 0 || len(cmd.pair) == 2, "--pair", cmd.pair, "two columns"),
		field.AtLeast("--max-tokens", cmd.Sampling.MaxTokens, 1),
		inference.CheckPenalty("--repetition-penalty", cmd.Sampling.RepetitionPenalty),
		field.AtLeast("--top-k", cmd.TopK, 1),
		field.OneOf("--missing", cmp.Or(cmd.Missing, "error"), "error", "median"),
		field.OneOf("--decimal", cmd.Decimal, "auto", "point", "comma"),
		field.Check(cmd.Kind == "" || slices.Contains(samples.Kinds, cmd.Kind), "--as", cmd.Kind, "%s", strings.Join(samples.Kinds, ", ")),
	)
}

func (cmd *predictCommand) run(ctx context.Context, args []string) error {
	if err := cmd.check(); err != nil {
		return err
	}
	model, err := cmd.openModel(ctx, args[0])
	if err != nil {
		return err
	}
	if cmd.Tools, err = readTools(cmd.tools); err != nil {
		return err
	}
	copy(cmd.Pair[:], cmd.pair)
	if cmd.format == "csv" {
		cmd.TopK = 0
	}
	cmd.Stdin, cmd.BlankLines = cmd.stdin, cmd.format != "json" // the line field of JSON shows the gaps
	cmd.Note = func(file, text string) { cmd.notef("%s: %s", file, text) }
	err = cmd.printAll(ctx, model, args[1:])
	cmd.warnings.print(cmd.notef)
	if errors.Is(err, infer.ErrIncompatible) {
		return exit(codeForeign, errors.New(commandTerms.Replace(err.Error())))
	}
	return cmp.Or(err, cmd.skippedError())
}

// printAll prints predictions to standard output, and their errors to standard error.
func (cmd *predictCommand) printAll(ctx context.Context, model *infer.Model, files []string) error {
	model, err := model.With(cmd.Options)
	if err != nil {
		return err
	}
	out := predictionWriters[cmd.format](cmd.stdout, cmd.Keep)
	meter := &progressMeter{out: cmd.stderr}
	cmd.Answered = func(answered, read int) {
		meter.show(dataset.Progress{Doing: "answering", File: "prompts", Done: int64(answered), Total: int64(read)})
	}
	for batch, err := range model.PredictFiles(ctx, files, cmd.FileOptions) {
		meter.end()
		if err != nil {
			return err
		}
		for i := range batch {
			cmd.report(&batch[i], files)
			if err := out.write(&batch[i]); err != nil {
				return err
			}
		}
		if err := out.flush(false); err != nil {
			return err
		}
	}
	return out.flush(true)
}

// report prints the error of a prediction and counts its warnings.
func (cmd *predictCommand) report(one *infer.Prediction, files []string) {
	at := place{one.File, one.Line}
	for i, w := range one.Causes {
		cmd.warnings.add(dataset.Warning{Kind: w.Kind, Column: w.Column}, at, func() string { return one.Warnings[i] })
	}
	switch {
	case one.Err != nil:
		cmd.missing = cmd.missing || errors.Is(one.Err, column.ErrMissing)
		if cmd.skipped++; cmd.skipped <= maxReported {
			cmd.notef("%s", commandTerms.Replace(suggestStdin(one.Err, "predict", files).Error()))
		}
	case one.Completion != nil && one.Completion.Reason == infer.FinishLength:
		cmd.warnings.add("cut", at, func() string {
			return fmt.Sprintf("%sthe answer was cut after %s (--max-tokens sets the limit)",
				samples.Sample{File: one.File, Line: one.Line}.Prefix(), ui.Plural(cmd.Sampling.MaxTokens, "token"))
		})
	case !hasResult(one) && cmd.format == "table":
		cmd.warnings.add("blank", at, func() string {
			return fmt.Sprintf("%s: line %d has no sample and is skipped (--csv keeps its place)", one.File, one.Line)
		})
	}
}

// skippedError returns an error if anything was skipped.
func (cmd *predictCommand) skippedError() error {
	hint := ""
	if cmd.missing && cmd.Missing != "median" {
		hint = " (--missing median imputes missing values)"
	}
	switch {
	case cmd.skipped > maxReported:
		return exit(codeData, fmt.Errorf("%d files or samples could not be read and were skipped; the first %d errors are listed above%s", cmd.skipped, maxReported, hint))
	case cmd.skipped > 0:
		return exit(codeData, fmt.Errorf("%d of the files or samples could not be read; see the errors above%s", cmd.skipped, hint))
	}
	return nil
}

// suggestStdin adds a hint to the error of a file argument that looks like a literal text. The error need not be fs.ErrNotExist:
// a long text exceeds the limit for file names.
func suggestStdin(err error, command string, args []string) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok && !errors.Is(err, fs.ErrPermission) && strings.Contains(e.Path, " ") && slices.Contains(args, e.Path) {
		return fmt.Errorf("%w (to pass a text, pipe it into dlnode %s and use - as the file)", err, command)
	}
	return err
}
