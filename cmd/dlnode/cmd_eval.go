package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

func newEvalCommand(m *Main) *cobra.Command {
	cmd := &evalCommand{Main: m}
	c := &cobra.Command{
		Use:        "eval CHECKPOINT",
		SuggestFor: []string{"evaluate", "test", "validate"},
		Short:      "Compute loss and metrics of a checkpoint",
		Long: "Compute the loss and the metrics of a checkpoint on the data of its job. The paths of local data\n" +
			"files are taken from the job file that started the run, or from --job. Records that the model was\n" +
			"trained on are left out of the validation and test sets, also after the data has changed.\n\n" +
			"A chat model also generates answers, which are scored against those of the data. --against compares\n" +
			"two models of any task on the same records, and says whether the difference may be chance.\n\n" +
			"--on evaluates on other labeled data: a directory or an archive with one folder per class, a table\n" +
			"with the columns of the training table, or a dataset as written in a job file. The data is preprocessed\n" +
			"as in training (same image size, vocabulary and normalization), and classes are matched by name.\n\n" +
			modelHelp + " This requires --on.",
		RunE: untilCtrlC(cmd.run),
	}
	fl := c.Flags()
	cmd.given = fl.Changed
	fl.StringVar(&cmd.split, "split", "test", "`split` to evaluate on: train, validation or test; without a test set, the default is validation, or else train")
	fl.StringVar(&cmd.jobFile, "job", "", jobUsage)
	fl.StringVar(&cmd.on, "on", "", "evaluate on other labeled `data`: a directory, an archive, a table, a job file, or a dataset such as mnist")
	addWhereFlag(c, &cmd.where)
	fl.Float64Var(&cmd.threshold, "threshold", 0, "predict the positive class, or a label, if its probability is above this `number` (default 0.5)")
	fl.IntVar(&cmd.worst, "worst", 0, "print this `number` of wrong answers with their source files, the worst first")
	fl.StringVar(&cmd.against, "against", "", "compare with this `model`, in any form that CHECKPOINT can have")
	fl.Var(&cmd.records, "records", "score a fixed sample of this `number` of records, all, or 0 for none "+
		"(default 200 for a language model or a custom loss; as at the end of the run for two classes or "+
		"with sample weights; or else all)")
	fl.StringVar(&cmd.answersFile, "answers", "", "write the scored records with their expected and given answers to this new .csv or .jsonl `file`")
	fl.StringVar(&cmd.plotDir, "plots", "", "save plots of the confusion matrix and of the worst misclassified images in this `directory`")
	fl.BoolVar(&cmd.json, "json", false, "print a JSON object")
	return withThreads(c)
}

// evalCommand is dlnode eval.
type evalCommand struct {
	*Main
	split, jobFile, on, plotDir string
	against, answersFile        string
	where                       []string
	records                     recordCount
	worst                       int
	threshold                   float64 // 0 if not given
	json                        bool
	given                       func(flag string) bool
}

// recordCount is the value of --records.
type recordCount int

func (*recordCount) Type() string     { return "number" }
func (c *recordCount) String() string { return strconv.Itoa(int(*c)) }

func (c *recordCount) Set(text string) error {
	n, err := strconv.Atoi(text)
	if text == "all" {
		n = math.MaxInt
	} else if err != nil || n < 0 {
		return errors.New("want a number of at least 0, or all")
	}
	*c = recordCount(n)
	return nil
}

// checkThreshold checks the flag --threshold, which is 0 only if it is not given.
func checkThreshold(x float64, given bool) error {
	return field.Check(x > 0 && x < 1 || !given, "--threshold", x, "a number above 0 and below 1")
}

// needsRecords reports whether a flag other than --records asks for scored records.
func (cmd *evalCommand) needsRecords() bool {
	return cmd.against != "" || cmd.answersFile != "" || cmd.worst > 0
}

func (cmd *evalCommand) checkFlags(model string) error {
	if cmd.given("records") && cmd.records == 0 && cmd.needsRecords() {
		return usage("--records 0 leaves no records for --against, --answers or --worst")
	}
	err := invalid(checkThreshold(cmd.threshold, cmd.given("threshold")), field.OneOf("--split", cmd.split, run.Splits...),
		field.AtLeast("--worst", cmd.worst, 0))
	if err != nil {
		return err
	}
	if err := evaluate.CheckAnswersFile(cmd.answersFile); err != nil && cmd.answersFile != "" {
		return usage("--answers: %w", err)
	}
	if cmd.on == "" && run.IsPublished(model) {
		return usage("%s is not a run directory; to evaluate a published model, specify labeled data with --on", model)
	}
	return nil
}

func (cmd *evalCommand) run(ctx context.Context, args []string) error {
	if err := cmd.checkFlags(args[0]); err != nil {
		return err
	}
	loaded := cmd.meter.loading()
	defer loaded()
	req, err := cmd.request(ctx, args[0])
	if err != nil {
		return dataError(ctx, err)
	}
	req.Progress = func(p evaluate.Progress) {
		loaded()
		cmd.showPass(p)
	}
	r, err := evaluate.Run(ctx, req)
	loaded()
	switch {
	case ctx.Err() != nil && !is[run.DataError](err):
		return errInterrupted
	case errors.Is(err, run.ErrNoPaths) && !slices.ContainsFunc(computingFlags, cmd.given):
		return cmd.printStored(req.Model, err)
	case is[*evaluate.ScoreError](err) && !cmd.given("records") && !cmd.needsRecords():
		cmd.notef("warning: cannot compute the scores: %v", err)
	case lacksData(err) && cmd.on == "":
		other := advice.To("To evaluate on other data", advice.Dlnode("eval", args[0]).Flag("on", "DATA"))
		return dataError(ctx, fmt.Errorf("%w\n%s", adviseOnMovedData(err, req.Model, cmd.jobFile), other))
	case err != nil:
		return dataError(ctx, err)
	}
	if err := cmd.writeFiles(r); err != nil {
		return err
	}
	if cmd.json {
		cmd.stdout.jsonLine(r)
	} else {
		printEvaluation(cmd.stdout, r)
	}
	for _, text := range r.Assessment.Notes {
		cmd.notef("note: %s", text)
	}
	for _, text := range r.Assessment.Warnings {
		cmd.notef("warning: %s", text)
	}
	return nil
}

// computingFlags are the flags that need more than a run's stored scores.
var computingFlags = []string{"split", "threshold", "worst", "against", "records", "answers", "plots", "json"}

// printStored prints the stored scores of a model whose data is not on this machine. dataErr is the error of opening
// the data.
func (cmd *evalCommand) printStored(model *run.Run, dataErr error) error {
	card, err := evaluate.StoredFor(model)
	if card == nil {
		return errors.Join(dataErr, err)
	}
	cmd.notef("the data is not on this machine, so these are the scores from the end of the run; to evaluate on other data, use --on")
	printStoredCard(cmd.stdout, card)
	return nil
}

// request opens the models, and returns what the flags ask for.
func (cmd *evalCommand) request(ctx context.Context, model string) (req evaluate.Request, err error) {
	req = cmd.evaluation()
	req.Metrics, req.Baseline, req.Notify = true, true, func(n dataset.Note) { cmd.notef("%s", run.NoteText(n)) }
	req.Records, req.Worst, req.Threshold = int(cmd.records), cmd.worst, cmd.threshold
	req.Answers, req.Plots = cmd.answersFile != "", cmd.plotDir != ""
	switch {
	case cmd.given("records") && cmd.records == 0:
		req.Scores = evaluate.NoScores
	case cmd.given("records") || cmd.json:
		req.Scores = evaluate.AllScores
	default:
		req.Scores = evaluate.UsualScores
	}
	if req.Model, err = req.Loader.OpenToEvaluate(ctx, model, nil); err != nil {
		return req, err
	}
	if req.Data, err = cmd.data(); err != nil || cmd.against == "" {
		return req, err
	}
	req.Loader.BaseIndex = req.Model.Snapshot.BaseIndex
	if req.Against, err = req.Loader.OpenToEvaluate(ctx, cmd.against, req.Model.Snapshot.Model); err != nil {
		return req, fmt.Errorf("--against %s: %w", cmd.against, err)
	}
	return req, nil
}

// data returns the data of --split, --job and --on.
func (cmd *evalCommand) data() (evaluate.Data, error) {
	d := evaluate.Data{JobFile: cmd.jobFile, Path: cmd.on, Where: strings.Join(cmd.where, "; ")}
	if cmd.given("split") {
		d.Split = cmd.split
	}
	if cmd.on == "" {
		return d, nil
	}
	arg, err := specOn(cmd.on)
	d.Spec = arg.spec
	if arg.job != nil {
		d.Validation = arg.job.Validation
	}
	return d, err
}

// specOn returns the dataset that --on names, which is empty if it is a path.
func specOn(on string) (specArg, error) {
	if _, err := os.Stat(on); err == nil && !draft.IsJobFile(on) || urls.IsBucket(on) {
		return specArg{}, nil
	}
	if files, err := source.FindFiles(on); err == nil && !slices.Equal(files.All(), []string{on}) { // a pattern, or a path inside a zip file
		return specArg{}, nil
	}
	arg, err := parseSpec(on)
	if err == nil {
		return arg, nil
	}
	likePath := !draft.IsJobFile(on) && !strings.Contains(on, ":") // as opposed to an invalid data section
	if e, ok := errors.AsType[*job.Error](err); ok && e.Field == "data" && likePath {
		return specArg{}, usage("--on: %s is neither a file nor the name of a dataset", on)
	}
	return specArg{}, usage("--on: %w", err)
}

// writeFiles writes the files of --plots and --answers.
func (cmd *evalCommand) writeFiles(r *evaluate.Result) (err error) {
	if r.Plots != nil {
		if r.PlotFiles, err = plotMistakes(cmd.plotDir, fmt.Sprintf("%s: %d %s samples", r.Plots.Job, r.Samples, r.Split), r.Plots); err != nil {
			return err
		}
	}
	if cmd.answersFile == "" {
		return nil
	}
	write := func(file io.Writer) error { return r.WriteAnswers(file, cmd.answersFile) }
	return createNew(cmd.answersFile, files.Private, write)
}
