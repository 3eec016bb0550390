package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/sys/cores"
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
			"as in training (same image size, vocabulary and normalization), and classes are matched by name.\n" +
			modelHelp + " This requires --on.",
		RunE: untilCtrlC(cmd.run),
	}
	fl := c.Flags()
	cmd.given = fl.Changed
	fl.StringVar(&cmd.part, "split", "test", "`split` to evaluate on: train, validation or test; without a test set, the default is validation, or else train")
	fl.StringVar(&cmd.jobFile, "job", "", jobUsage)
	fl.StringVar(&cmd.on, "on", "", "evaluate on other labeled `data`: a directory, an archive, a table, a job file, or a dataset such as mnist")
	fl.Float64Var(&cmd.threshold, "threshold", 0, "predict the positive class, or a label, if its probability is above this `number` (default 0.5)")
	fl.IntVar(&cmd.worst, "worst", 0, "print this `number` of wrong answers with their source files, the worst first")
	fl.StringVar(&cmd.against, "against", "", "compare with this `model`, in any form that CHECKPOINT can have")
	fl.Var(&cmd.records, "records", "score a fixed sample of this `number` of records, all, or 0 for none (default 200 for a language model or a custom loss, or else all)")
	fl.StringVar(&cmd.answersFile, "answers", "", "write the scored records with their expected and given answers to this new .csv or .jsonl `file`")
	fl.IntVar(&cmd.threads, "threads", 0, "`number` of compute threads (default the number of physical cores)")
	fl.StringVar(&cmd.plotDir, "plots", "", "save plots of the confusion matrix and of the worst misclassified images in this `directory`")
	alias(fl, "split", "data")
	alias(fl, "plots", "pictures")
	fl.BoolVar(&cmd.json, "json", false, "print a JSON object")
	return c
}

// evalCommand is dlnode eval.
type evalCommand struct {
	*Main
	part, jobFile, on, plotDir string
	against, answersFile       string
	records                    recordCount
	worst, threads             int
	threshold                  float64 // 0 if not given
	json                       bool
	given                      func(flag string) bool

	base []checkpoint.Tensor // of the model of --against, if they are already in memory
}

// checkThreshold checks the flag --threshold, which is 0 only if it is not given.
func checkThreshold(x float64, given bool) error {
	return field.Check(x > 0 && x < 1 || !given, "--threshold", x, "a number above 0 and below 1")
}

func (cmd *evalCommand) checkFlags() error {
	if cmd.given("records") && cmd.records == 0 && (cmd.against != "" || cmd.answersFile != "" || cmd.worst > 0) {
		return usage("--records 0 leaves no records for --against, --answers or --worst")
	}
	return invalid(checkThreshold(cmd.threshold, cmd.given("threshold")), field.OneOf("--split", cmd.part, predict.Splits...),
		field.AtLeast("--worst", cmd.worst, 0), field.AtLeast("--threads", cmd.threads, 0), checkAnswersFile(cmd.answersFile))
}

func (cmd *evalCommand) run(ctx context.Context, args []string) error {
	if err := cmd.checkFlags(); err != nil {
		return err
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cmp.Or(cmd.threads, cores.Threads())))
	if cmd.on == "" && predict.IsPublished(args[0]) {
		return usage("%s is not a run directory; to evaluate a published model, specify labeled data with --on", args[0])
	}
	run, err := cmd.openSharing(ctx, args[0], nil)
	if err != nil {
		return dataError(ctx, err)
	}
	cmd.noteUnfinished(run)
	open := cmd.jobData
	if cmd.on != "" {
		open = cmd.otherData
	}
	data, err := open(ctx, run)
	if err != nil {
		return err
	}
	if err := needClasses(data); err != nil && cmd.plotDir != "" {
		return err
	}
	other, err := cmd.openRival(ctx, run, data)
	if err != nil {
		return dataError(ctx, fmt.Errorf("--against %s: %w", cmd.against, err))
	}
	if other != nil {
		cmd.noteUnknownRecords(ctx, args[0], run, other.run)
		cmd.noteUnknownRecords(ctx, cmd.against, other.run, run)
	}
	for _, n := range data.Notes {
		cmd.notef("%s", noteLine(n))
	}
	if err := cmd.applyThreshold(data); err != nil {
		return err
	}
	r, err := cmd.evaluate(ctx, run, data)
	if err == nil {
		err = cmd.addScores(ctx, run, data, other, r)
	}
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return err
	}
	if cmd.json {
		cmd.stdout.jsonLine(r)
	} else {
		r.print(cmd.stdout, data.Task)
	}
	for _, text := range r.Assessment.Warnings {
		cmd.notef("warning: %s", text)
	}
	return nil
}

func (cmd *evalCommand) applyThreshold(data *predict.Labeled) (err error) {
	if cmd.threshold == 0 {
		return nil
	}
	if data.Task, err = data.Task.WithThreshold(cmd.threshold); err != nil {
		return usage("--threshold: %w", err)
	}
	return nil
}

// evaluate computes all that the command prints, except for the scores.
func (cmd *evalCommand) evaluate(ctx context.Context, run *predict.Run, data *predict.Labeled) (*evalResult, error) {
	data.Progress = cmd.lateProgress()
	e, err := run.Evaluate(ctx, data)
	if err != nil {
		return nil, dataError(ctx, err)
	}
	t := e.Task
	r := &evalResult{
		Checkpoint: run.Path, Step: run.Snapshot.Step, Epoch: run.Snapshot.Epoch, Data: cmd.part, On: cmd.on, Samples: data.Data.Len(),
		LeftOut: data.LeftOut, Trained: data.Trained,
		Values: e.Values, Confusion: e.Confusion, ClassNames: t.ClassNames(), Positives: t.Positives(), Threshold: cmd.threshold,
		PerClass: metricsOf(e.Confusion, t.ClassNames(), t.Job.Numerics), PerTarget: perTarget(t, e.Evaluation),
	}
	subject := diagnose.Subject{Task: &t.Task, Params: e.Params, Data: data.Data, Split: cmd.part, Known: e.Values}
	if subject.History, r.Restored, err = step.HistoryOf(run.Snapshot); err != nil {
		return nil, exit(codeData, fmt.Errorf("%s: %w", run.Path, err))
	}
	if cmd.on != "" { // the history says nothing about other data
		subject.History = nil
	}
	r.Assessment = diagnose.Assess(ctx, subject)
	if (cmd.worst > 0 || cmd.plotDir != "") && needClasses(data) == nil {
		err = cmd.addMistakes(ctx, e, r)
	}
	return r, err
}
