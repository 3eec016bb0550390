package main

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/chart"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/recipe"
)

// defaultWorst is the number of mistakes that --plots plots if --worst is not given.
const defaultWorst = 24

// mistake is a misclassified sample.
type mistake struct {
	Sample    int    `json:"sample"` // index in the split
	ID        uint64 `json:"id"`
	Class     choice `json:"class"`     // the true class
	Predicted choice `json:"taken_for"` // the predicted class
	Text      string `json:"text,omitempty"`
	Source    string `json:"source,omitempty"` // the file, or the line of a table
}

// needClasses returns the error of --plots unless the model is a classifier, whose mistakes are ranked by their probability.
func needClasses(data *predict.Labeled) error {
	switch outputs := data.Task.Outputs(); {
	case outputs[0].Name != "":
		return usage("--plots requires a model with a single output, but this one has %d", len(outputs))
	case outputs[0].Kind != recipe.Classes:
		return usage("--plots requires one class per sample, but this is %v", outputs[0].Kind)
	case data.Data.Info().Classes == 0:
		return usage("--plots requires one class per sample, but the labels of the data are numeric")
	}
	return nil
}

// addMistakes predicts all samples with a classifier, for --worst and --plots.
func (cmd *evalCommand) addMistakes(ctx context.Context, e *predict.Evaluation, r *evalResult) error {
	worst, confusion, err := e.Mistakes(ctx, cmp.Or(cmd.worst, defaultWorst))
	if err != nil {
		return dataError(ctx, err)
	}
	if cmd.worst > 0 && len(worst) > 0 {
		r.Worst = cmd.describe(ctx, e.Labeled, worst)
	}
	if err = ctx.Err(); err == nil && cmd.plotDir != "" {
		r.Pictures, err = plotMistakes(cmd.plotDir, fmt.Sprintf("%s: %d %s samples", e.Task.Job.Name, r.Samples, cmd.part), e.Data.Info(), worst, confusion)
	}
	return err
}

// sourcesOf returns the file or the line of each sample by its ID, if they are available.
func (cmd *evalCommand) sourcesOf(ctx context.Context, data *predict.Labeled) map[uint64]string {
	if data.Spec == nil {
		return nil
	}
	env := task.DataEnv(data.Task.Job, cmd.dataEnv())
	env.Dir = data.Dir
	env.Progress = nil // it was shown when the data was opened
	sources, err := dataset.Origins(ctx, data.Spec, env)
	if err != nil && ctx.Err() == nil { // the samples may have come from a cache or a peer
		cmd.notef("can't determine the source files of the samples: %v", err)
	}
	return sources
}

// describe returns mistakes with their class names and texts, and with their sources if these are available.
func (cmd *evalCommand) describe(ctx context.Context, data *predict.Labeled, worst []predict.Mistake) (all []mistake) {
	sources, info := cmd.sourcesOf(ctx, data), data.Data.Info()
	for _, w := range worst {
		m := mistake{Sample: w.Sample, ID: w.ID, Source: sources[w.ID]}
		m.Class, m.Predicted = choiceOf(w.Class, w.Probability-w.Lead, info.ClassNames), choiceOf(w.Predicted, w.Probability, info.ClassNames)
		if p := info.Preprocess; p != nil && p.Text != nil {
			m.Text = dataset.PreprocessingOf(info).Words(w.Input)
		}
		all = append(all, m)
	}
	return all
}

// plotMistakes plots the confusion matrix and, for images, the worst mistakes. It returns the paths of the files.
func plotMistakes(dir, title string, info dataset.Info, worst []predict.Mistake, confusion [][]uint64) ([]string, error) {
	figure, err := chart.Confusion(title, confusion, info.ClassNames)
	if err != nil {
		return nil, err
	}
	paths, err := saveFigure(figure, filepath.Join(dir, "confusion"))
	if err != nil || info.Preprocess == nil || info.Preprocess.Image == nil || len(worst) == 0 {
		return paths, err
	}
	var photos []chart.Photo
	for _, w := range worst {
		photos = append(photos, chart.Photo{Pixels: w.Input, Caption: [2]string{
			fmt.Sprintf("%v as %v, %.2f", choiceOf(w.Class, 0, info.ClassNames), choiceOf(w.Predicted, 0, info.ClassNames), w.Probability),
			fmt.Sprintf("sample %d", w.Sample),
		}})
	}
	if figure, err = chart.Sheet(title+", worst mistakes", info.Input, photos); err != nil {
		return nil, err
	}
	more, err := saveFigure(figure, filepath.Join(dir, "worst"))
	return append(paths, more...), err
}

// maxShown is the maximum number of characters of a text in the table. The JSON output has the whole text.
const maxShown = 100

// printMistakes prints the worst mistakes as a table.
func printMistakes(out *printer, all []mistake) {
	if len(all) == 0 {
		return
	}
	t := table{{"SAMPLE", "ID", "CLASS", "PREDICTED", "PROBABILITY"}}
	if all[0].Source != "" {
		t[0] = append(t[0], "SOURCE")
	}
	if all[0].Text != "" {
		t[0] = append(t[0], "TEXT AFTER TOKENIZATION")
	}
	for _, m := range all {
		row := []any{m.Sample, m.ID, m.Class, m.Predicted, fmt.Sprintf("%.4f", m.Predicted.Probability)}
		if all[0].Source != "" {
			row = append(row, m.Source)
		}
		if m.Text != "" {
			row = append(row, shortened(m.Text, maxShown))
		}
		t.add(row...)
	}
	out.lines("worst mistakes")
	out.table(t)
}
