package main

import (
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// plotMistakes plots the confusion matrix and, for images, the worst mistakes. It returns the paths of the files.
func plotMistakes(dir, title string, p *evaluate.Plots) ([]string, error) {
	if err := files.MkdirPrivate(dir); err != nil { // the plots show samples
		return nil, err
	}
	info := p.Data
	figure, err := chart.Confusion(title, p.Confusion, info.ClassNames)
	if err != nil {
		return nil, err
	}
	paths, err := chart.SaveFigure(figure, filepath.Join(dir, "confusion"))
	hasImages := info.Preprocess != nil && info.Preprocess.Image != nil
	if err != nil || !hasImages || len(p.Worst) == 0 {
		return paths, err
	}
	var photos []chart.Photo
	for _, w := range p.Worst {
		photos = append(photos, chart.Photo{Pixels: w.Input, Caption: [2]string{
			fmt.Sprintf("%v as %v, %.2f", w.Class, w.Predicted, w.Predicted.Probability),
			fmt.Sprintf("sample %d", w.Sample),
		}})
	}
	if figure, err = chart.Sheet(title+", worst mistakes", info.Input, photos); err != nil {
		return nil, err
	}
	more, err := chart.SaveFigure(figure, filepath.Join(dir, "worst"))
	return append(paths, more...), err
}

// maxShown is the maximum number of characters of a text in the table. The JSON output has the whole text.
const maxShown = 100

// printMistakes prints the worst mistakes as a table. They are sorted by the margin of the predicted class over the true one.
func printMistakes(out *printer, all []evaluate.Mistake) {
	if len(all) == 0 {
		return
	}
	t := table{{"SAMPLE", "ID", "CLASS", "PREDICTED", "PROBABILITY", "MARGIN"}}
	if all[0].Source != "" {
		t[0] = append(t[0], "SOURCE")
	}
	if all[0].Text != "" {
		t[0] = append(t[0], "TEXT AFTER TOKENIZATION")
	}
	for _, m := range all {
		row := []any{m.Sample, m.ID, m.Class, m.Predicted, fmt.Sprintf("%.4f", m.Predicted.Probability), fmt.Sprintf("%.4f", m.Predicted.Probability-m.Class.Probability)}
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
