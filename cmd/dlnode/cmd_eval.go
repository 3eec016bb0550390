package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/train"
)

func (m *Main) newEvalCommand() *cobra.Command {
	var f evalFlags
	c := &cobra.Command{
		Use:        "eval CHECKPOINT",
		SuggestFor: []string{"evaluate", "test", "validate"},
		Short:      "Compute loss and metrics of a checkpoint",
		Long: "Compute the loss and the metrics of a checkpoint on the data of its job. The paths of local data\n" +
			"files are taken from the job file that started the run, or from --job.\n\n" +
			"--on evaluates on other labeled data: a directory or an archive with one folder per class, a table\n" +
			"with the columns of the training table, or a dataset as written in a job file. The data is preprocessed\n" +
			"as in training (same image size, vocabulary and normalization), and classes are matched by name.\n" +
			modelHelp + " This requires --on.",
		Args: takes("CHECKPOINT"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.validate(c); err != nil {
				return err
			}
			return m.eval(c.Context(), args[0], f)
		},
	}
	c.Flags().StringVar(&f.part, "split", "test", "`split` to evaluate on: train, validation or test")
	c.Flags().StringVar(&f.jobFile, "job", "", jobUsage)
	c.Flags().StringVar(&f.on, "on", "", "evaluate on other labeled `data`: a directory, an archive, a table, a job file, or a dataset such as mnist")
	c.Flags().Float64Var(&f.threshold, "threshold", 0, "predict the positive class, or a label, if its probability is above this `number` (default 0.5)")
	c.Flags().IntVar(&f.worst, "worst", 0, "print this `number` of misclassified samples with their source files, the most confident first")
	c.Flags().StringVar(&f.plotDir, "plots", "", "save plots of the confusion matrix and of the worst misclassified images in this `directory`")
	alias(c.Flags(), "split", "data")
	alias(c.Flags(), "plots", "pictures")
	c.Flags().BoolVar(&f.json, "json", false, "print a JSON object")
	return c
}

// jobUsage describes the flag --job of commands that read a checkpoint.
const jobUsage = "job `file` with the paths of local data files (default: the one that started the run)"

// evalFlags are the flags of dlnode eval.
type evalFlags struct {
	part, jobFile, on, plotDir string
	worst                      int
	threshold                  float64 // 0 if not given
	json                       bool
}

func (f evalFlags) validate(c *cobra.Command) error {
	return exit(codeUsage, cmp.Or(checkThreshold(c, f.threshold), field.OneOf("--split", f.part, "train", "validation", "test"),
		field.AtLeast("--worst", f.worst, 0)))
}

// checkThreshold checks the flag --threshold, which is 0 only if it is not given.
func checkThreshold(c *cobra.Command, x float64) error {
	return field.Check(x > 0 && x < 1 || !c.Flags().Changed("threshold"), "--threshold", x, "a number above 0 and below 1")
}

// evalResult is the output of eval.
type evalResult struct {
	Checkpoint string         `json:"checkpoint"`
	Step       uint64         `json:"step"`
	Epoch      int            `json:"epoch"`
	Data       string         `json:"data"`
	On         string         `json:"on,omitempty"` // the value of --on
	Samples    int            `json:"samples"`
	Values     []train.Value  `json:"values"`
	Confusion  [][]uint64     `json:"confusion_matrix,omitempty"` // [true class][predicted class]
	Worst      []mistake      `json:"worst,omitempty"`
	Pictures   []string       `json:"pictures,omitempty"` // paths of the saved plots
	ClassNames []string       `json:"class_names,omitempty"`
	PerClass   []classMetrics `json:"per_class,omitempty"` // if there is a confusion matrix

	Restored  int             `json:"restored_epoch,omitempty"` // the epoch of the weights, if it is not the last one
	Positives []task.Positive `json:"positive_classes,omitempty"`
	Threshold float64         `json:"threshold,omitempty"`  // the value of --threshold
	PerTarget []targetMetrics `json:"per_target,omitempty"` // for several numeric targets, or the labels of a multi-label model

	Assessment *train.Assessment `json:"assessment"`
}

func (m *Main) eval(ctx context.Context, path string, f evalFlags) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	if f.on == "" && locate.IsPublished(path) {
		return usage("%s is not a run directory; to evaluate a published model, specify labeled data with --on", path)
	}
	snap, at, err := m.loadForInference(path)
	if err != nil {
		return err
	}
	open := m.jobData
	if f.on != "" {
		open = m.externalData
	}
	d, err := open(ctx, snap, at, f)
	if err != nil {
		return err
	}
	if f.threshold != 0 {
		if d.task, err = d.task.WithThreshold(f.threshold); err != nil {
			return usage("--threshold: %w", err)
		}
	}
	t, data := d.task, d.data
	r := evalResult{Checkpoint: at, Step: snap.Step, Epoch: snap.Epoch, Data: f.part, On: f.on, Samples: data.Len(), ClassNames: t.ClassNames()}
	params, err := t.LoadModel(snap)
	if err != nil {
		return exit(codeForeign, err)
	}
	values, e, err := evaluate(ctx, t, params, data)
	if err != nil {
		return err
	}
	subject := diagnose.Subject{Task: &t.Task, Params: params, Data: data, Split: f.part, Known: values}
	if subject.History, r.Restored, err = step.HistoryOf(snap); err != nil {
		return exit(codeData, fmt.Errorf("%s: %w", at, err))
	}
	if f.on != "" { // the history says nothing about other data
		subject.History = nil
	}
	r.Assessment = diagnose.Assess(ctx, subject)
	r.Values, r.Confusion, r.Positives, r.Threshold = values, e.Confusion, t.Positives(), f.threshold
	r.PerClass, r.PerTarget = metricsOf(e.Confusion, r.ClassNames, t.Job.Numerics), perTarget(t, e)
	if f.worst > 0 || f.plotDir != "" {
		if err := m.findMistakes(ctx, params, d, f, &r); err != nil {
			return err
		}
	}
	if f.json {
		err = json.NewEncoder(m.Stdout).Encode(r)
	} else {
		err = m.printEval(r, t.PositiveText())
	}
	for _, text := range r.Assessment.Warnings {
		m.notef("warning: %s", text)
	}
	return err
}

// evaluate returns the loss and the metrics of a model on a dataset, by name and in full.
func evaluate(ctx context.Context, t *step.Task, params []float32, data dataset.Dataset) ([]train.Value, *step.Evaluation, error) {
	e, err := t.Evaluate(ctx, params, data)
	if err != nil {
		return nil, nil, dataError(ctx, err)
	}
	values := make([]train.Value, len(e.Scalars))
	for i, name := range t.Scalars() {
		values[i] = train.Value{Name: name, Value: train.Number(e.Scalars[i])}
	}
	return values, e, nil
}

func (m *Main) printEval(r evalResult, positiveClass string) error {
	w := tabwriter.NewWriter(m.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintf(w, "checkpoint\t%s\n", r.Checkpoint)
	if !locate.IsPublished(r.Checkpoint) {
		fmt.Fprintf(w, "trained\t%d steps, %d epochs\n", r.Step, r.Epoch)
	}
	if r.Restored > 0 {
		fmt.Fprintf(w, "weights\trestored from epoch %d\n", r.Restored)
	}
	fmt.Fprintf(w, "data\t%s, %d samples\n", cmp.Or(r.On, r.Data), r.Samples)
	if positiveClass != "" {
		fmt.Fprintf(w, "positive class\t%s\n", positiveClass)
	}
	if r.Threshold != 0 {
		fmt.Fprintf(w, "threshold\t%v\n", r.Threshold)
	}
	fmt.Fprintf(w, "loss\t%.6g\n", float64(r.Values[0].Value))
	for _, v := range r.Values[1:] {
		fmt.Fprintf(w, "%s\t%s\n", v.Name, metricText("%.6g", float64(v.Value)))
	}
	for _, c := range r.Assessment.Comparisons {
		text := c.BaselineText()
		if strings.Contains(c.Metric, "weighted_") {
			text += " with sample weights, which the metrics above ignore"
		}
		fmt.Fprintf(w, "baseline\t%s\n", text)
	}
	if err := cmp.Or(w.Flush(), writeTargetMetrics(m.Stdout, r.PerTarget)); err != nil {
		return err
	}
	if r.Confusion != nil {
		if err := writeConfusion(m.Stdout, "confusion matrix", r.Confusion, r.ClassNames); err != nil {
			return err
		}
		if err := writeClassMetrics(m.Stdout, r.PerClass); err != nil {
			return err
		}
	}
	if err := writeMistakes(m.Stdout, r.Worst); err != nil {
		return err
	}
	for _, path := range r.Pictures {
		fmt.Fprintln(m.Stdout, path)
	}
	return nil
}
