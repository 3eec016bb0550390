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
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/ui"
)

// predictCommand is dlnode predict.
type predictCommand struct {
	*Main
	format string
	output string
	pair   []string
	tools  string
	infer.Options
	infer.FileOptions
	given func(flag string) bool

	allRows bool // JSON has a line for an invalid sample too

	progress *progressMeter
	file     string // of the latest prediction
	warnings warningSummary
	skipped  int      // files and samples that could not be read
	remedies []string // for the skipped rows
}

func newPredictCommand(m *Main) *cobra.Command {
	cmd := &predictCommand{Main: m, format: "table"}
	c := &cobra.Command{
		Use:        "predict CHECKPOINT FILE...",
		SuggestFor: []string{"infer", "classify"},
		Short:      "Run inference on images, texts, tables, numeric arrays or prompts",
		Long: "Run inference with the model in a checkpoint, which also stores the preprocessing and the class\n" +
			"names. FILE is a file, a directory, a table in a bucket, or - for standard input. Kinds of files:\n\n" +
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
			"The file of --output has a row for each input row, also for an invalid one. It is written whole or not\n" +
			"at all. In Parquet, the columns of --keep have the types and the values of the input, and classes\n" +
			"that are numbers or booleans get a last column, predicted_label, which CSV lacks.\n\n" +
			modelHelp,
		RunE: untilCtrlC(cmd.run),
	}
	fl := c.Flags()
	cmd.given = fl.Changed
	fl.StringVarP(&cmd.output, "output", "o", "", "`file` to write, ending in .parquet, .csv or .jsonl; - prints it")
	fl.StringSliceVar(&cmd.Keep, "keep", nil, "comma-separated `columns` of the input table to copy to the output, such as an ID")
	fl.Float64Var(&cmd.Threshold, "threshold", 0, "`probability` above which the positive class or a label is predicted (default 0.5)")
	fl.StringVar(&cmd.Missing, "missing", "", "`action` for a missing value in a column that had none in training: error, or median to impute it (default: that of the job)")
	fl.IntVar(&cmd.TopK, "top-k", 1, "`number` of most probable classes to print")
	fl.StringVar(&cmd.Kind, "as", "", "`kind` of all files (default: inferred from the file name, the first bytes, or the training data)")
	fl.StringVar(&cmd.Column, "column", "", "`name` of the text or prompt column in tables (default: that of the job, or else text)")
	fl.StringSliceVar(&cmd.pair, "pair", nil, "two comma-separated text `columns` that a published model reads as a pair, such as query,passage")
	fl.StringVar(&cmd.ImageDir, "image-dir", "", "base `directory` of image paths in tables (default: the table's directory, or the one in the job)")
	fl.StringVar(&cmd.Decimal, "decimal", "auto", "decimal `separator` in tables: point, comma, or auto to detect it")
	addDateOrderFlag(c, &cmd.DateOrder)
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

// isFlat reports whether the format has a column for each class.
func (cmd *predictCommand) isFlat() bool { return cmd.format == "csv" || cmd.format == "parquet" }

func (cmd *predictCommand) check(inputs []string) error {
	if err := cmp.Or(cmd.checkValues(), cmd.checkOutput(inputs)); err != nil {
		return err
	}
	if cmd.TopK > 1 && cmd.isFlat() {
		return usage("--top-k doesn't apply to %s, which has the probabilities of all classes", cmp.Or(cmd.output, "--csv"))
	}
	return nil
}

func (cmd *predictCommand) checkValues() error {
	return invalid(
		checkThreshold(cmd.Threshold, cmd.given("threshold")),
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
	if err := cmd.check(args[1:]); err != nil {
		return err
	}
	if err := cmp.Or(protectRun(cmd.output, args[0]), protectInputs(cmd.output, sourcesAt(cmd.tools)...)); err != nil {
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
	cmd.setFileOptions()
	err = cmd.predict(ctx, model, args[1:])
	cmd.warnings.print(cmd.notef)
	if errors.Is(err, infer.ErrIncompatible) {
		return exit(codeForeign, errors.New(commandTerms.Replace(err.Error())))
	}
	return cmp.Or(err, cmd.skippedError())
}

// setFileOptions sets the options that are not flags.
func (cmd *predictCommand) setFileOptions() {
	if cmd.isFlat() {
		cmd.TopK = 0
	}
	cmd.Stdin, cmd.Buckets = cmd.stdin, cmd.dataEnv().Buckets
	cmd.ReuseBatches = true
	cmd.BlankLines = cmd.format != "json" // the line field of JSON shows the gaps
	cmd.progress = &progressMeter{out: cmd.stderr}
	cmd.Note = func(file, text string) {
		cmd.progress.end()
		cmd.notef("%s: %s", file, text)
	}
	cmd.Warn = func(w column.Warning) { cmd.warnings.add(w, place{}, w.String) }
	cmd.Answered = func(answered, read int) {
		cmd.progress.show(dataset.Progress{Doing: "answering", File: "prompts", Done: int64(answered), Total: int64(read)})
	}
}

func (cmd *predictCommand) predict(ctx context.Context, model *infer.Model, files []string) error {
	model, err := model.With(cmd.Options)
	if err != nil {
		return err
	}
	if cmd.output != "" {
		return cmd.writeOutput(ctx, model, files)
	}
	return cmd.writeAll(ctx, model, files, cmd.writerTo(cmd.stdout))
}

// writeAll writes the predictions to out, and prints their errors to standard error.
func (cmd *predictCommand) writeAll(
	ctx context.Context, model *infer.Model, files []string, out predictionWriter,
) error {
	for batch, err := range model.PredictFiles(ctx, files, cmd.FileOptions) {
		if cmd.output == "" {
			cmd.progress.end()
		}
		if err != nil {
			return err
		}
		for i := range batch {
			if err := cmd.checkOrigin(&batch[i], files); err != nil {
				return err
			}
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
		cmd.warnings.add(column.Warning{Kind: w.Kind, Column: w.Column}, at, func() string { return one.Warnings[i] })
	}
	if cmd.format == "csv" {
		cmd.reportFormulas(one)
	}
	switch {
	case one.Err != nil:
		if remedy := cmd.remedyFor(one.Err); remedy != "" && !slices.Contains(cmd.remedies, remedy) {
			cmd.remedies = append(cmd.remedies, remedy)
		}
		if cmd.skipped++; cmd.skipped <= maxReported {
			cmd.progress.end()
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

// reportFormulas counts a warning for each kept field that CSV output changes.
func (cmd *predictCommand) reportFormulas(one *infer.Prediction) {
	type formulaIn int // a kind of warning for each column
	for i, text := range one.Kept {
		if !cell.IsFormula(text) {
			continue
		}
		cmd.warnings.add(formulaIn(i), place{one.File, one.Line}, func() string {
			return fmt.Sprintf("%scolumn %s: %q gets a leading apostrophe, so that spreadsheets do not evaluate it "+
				"(for exact keys, use --json or --output with a .parquet file)",
				samples.Sample{File: one.File, Line: one.Line}.Prefix(), cmd.Keep[i], column.Short([]byte(text)))
		})
	}
}

// remedyFor names the flag with which an invalid row can be predicted, or returns "".
func (cmd *predictCommand) remedyFor(err error) string {
	switch {
	case errors.Is(err, column.ErrMissing) && cmd.Missing != "median":
		return "--missing median imputes missing values"
	case errors.Is(err, tabular.ErrAmbiguousDate):
		return "--date-order day or --date-order month says which comes first"
	case errors.Is(err, tabular.ErrAmbiguousNumber):
		return "--decimal point or --decimal comma names the decimal separator"
	}
	return ""
}

// skippedError returns an error if anything was skipped.
func (cmd *predictCommand) skippedError() error {
	hint := ""
	if cmd.remedies != nil {
		hint = " (" + strings.Join(cmd.remedies, "; ") + ")"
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
