package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/chart"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/nn"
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

// findMistakes predicts all samples of data for --worst and --plots.
func (m *Main) findMistakes(ctx context.Context, params []float32, d *evalData, f evalFlags, r *evalResult) (err error) {
	data, p := d.data, inference.OfTask(&d.task.Task, params)
	if len(p.Outputs()) > 0 {
		return usage("--worst and --plots require a model with a single output, but this one has %d", len(p.Outputs()))
	}
	if data.Info().Sequence {
		return usage("--worst and --plots require one class per sample, but this model predicts a class per time step")
	}
	if d.task.Job.Loss == "binary_crossentropy" && p.Whole().Classes() == 0 {
		return usage("--worst and --plots require one class per sample, but this is a multi-label model")
	}
	if data.Info().Classes == 0 || p.Whole().Classes() == 0 {
		return usage("--worst and --plots require a classifier, but this is a regression model")
	}
	s := &mistakeFinder{p: p, data: data, decision: d.task.Decision(0), keep: cmp.Or(f.worst, defaultWorst)}
	if err := s.run(ctx); err != nil {
		return dataError(ctx, err)
	}
	if f.worst > 0 {
		if r.Worst, err = s.mistakes(); err != nil {
			return dataError(ctx, err)
		}
		if err := m.addSources(ctx, d, r.Worst); err != nil {
			return err
		}
	}
	if f.plotDir == "" {
		return nil
	}
	r.Pictures, err = s.draw(f.plotDir, d.task.Job.Name, f.part)
	return err
}

// addSources adds the file or line that each sample came from, if the sources are available.
func (m *Main) addSources(ctx context.Context, d *evalData, all []mistake) error {
	if d.spec == nil || len(all) == 0 {
		return nil
	}
	names, err := dataset.Origins(ctx, d.spec, d.env)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil: // the samples may have come from a cache or a peer
		m.notef("can't determine the source files of the samples: %v", err)
	}
	for i := range all {
		all[i].Source = names[all[i].ID]
	}
	return nil
}

// mistakeFinder compares the predictions for a dataset with the true classes.
type mistakeFinder struct {
	p        *inference.Predictor
	data     dataset.Dataset
	decision nn.Decision
	keep     int // number of mistakes to keep

	counts [][]uint64      // [true class][predicted class]
	worst  []chart.Mistake // the worst first
}

// run predicts all samples, in batches.
func (s *mistakeFinder) run(ctx context.Context) error {
	info := s.data.Info()
	s.counts = make([][]uint64, info.Classes)
	for i := range s.counts {
		s.counts[i] = make([]uint64, info.Classes)
	}
	in, width := info.InputLen(), s.p.Model.OutputLen()
	batch := max(1, min(s.p.BatchSize(), s.data.Len()))
	x, y := make([]float32, batch*in), make([]float32, info.Target)
	labels := make([]int, batch)
	for lo := 0; lo < s.data.Len(); lo += batch {
		n := min(batch, s.data.Len()-lo)
		for i := range n {
			if _, err := s.data.Read(lo+i, x[i*in:(i+1)*in], y); err != nil {
				return fmt.Errorf("sample %d: %w", lo+i, err)
			}
			labels[i], _ = info.ClassOf(y)
		}
		out, err := s.p.Predict(ctx, x[:n*in])
		if err != nil {
			return err
		}
		s.add(lo, labels[:n], out, width)
	}
	return nil
}

// add counts the predictions for a batch that starts at sample lo.
func (s *mistakeFinder) add(lo int, labels []int, out []float32, width int) {
	for i, label := range labels {
		p := out[i*width : (i+1)*width]
		predicted := s.decision.Class(p)
		if width == 1 { // a sigmoid
			p = []float32{1 - p[0], p[0]}
		}
		if predicted >= len(s.counts) || math.IsNaN(float64(p[predicted])) { // the model may have more units than classes
			continue
		}
		if s.counts[label][predicted]++; predicted != label {
			s.worst = append(s.worst, chart.Mistake{Sample: lo + i, Class: label, Predicted: predicted, Probability: p[predicted], Lead: p[predicted] - p[label]})
		}
	}
	s.worst = chart.WorstOf(s.worst, s.keep)
}

// mistakes returns the worst mistakes with their class names and texts.
func (s *mistakeFinder) mistakes() (all []mistake, err error) {
	info := s.data.Info()
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	for _, w := range s.worst {
		found := mistake{
			Sample: w.Sample, Class: choiceOf(w.Class, w.Probability-w.Lead, info.ClassNames), Predicted: choiceOf(w.Predicted, w.Probability, info.ClassNames),
		}
		if found.ID, err = s.data.Read(w.Sample, x, y); err != nil {
			return nil, fmt.Errorf("sample %d: %w", w.Sample, err)
		}
		if p := info.Preprocess; p != nil && p.Text != nil {
			found.Text = dataset.PreprocessingOf(info).Words(x)
		}
		all = append(all, found)
	}
	return all, nil
}

// draw plots the confusion matrix and, for images, the worst mistakes. It returns the paths of the
// files.
func (s *mistakeFinder) draw(dir, job, part string) (paths []string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	save := func(name string, p *chart.Figure, err error) error {
		for _, ext := range chart.Formats {
			path := filepath.Join(dir, name+ext)
			if err == nil {
				err = p.Save(path)
			}
			paths = append(paths, path)
		}
		return err
	}
	info := s.data.Info()
	title := fmt.Sprintf("%s: %d %s samples", job, s.data.Len(), part)
	p, err := chart.Confusion(title, s.counts, info.ClassNames)
	if err := save("confusion", p, err); err != nil {
		return nil, err
	}
	if info.Preprocess == nil || info.Preprocess.Image == nil || len(s.worst) == 0 {
		return paths, nil
	}
	images, err := s.images()
	if err != nil {
		return nil, err
	}
	p, err = chart.Sheet(title+", worst mistakes", info.Input, images)
	err = save("worst", p, err)
	return paths, err
}

// images returns the images of the worst mistakes with captions.
func (s *mistakeFinder) images() (all []chart.Photo, err error) {
	info := s.data.Info()
	y := make([]float32, info.Target)
	for _, w := range s.worst {
		x := make([]float32, info.InputLen())
		if _, err := s.data.Read(w.Sample, x, y); err != nil {
			return nil, fmt.Errorf("sample %d: %w", w.Sample, err)
		}
		all = append(all, chart.Photo{Pixels: x, Caption: [2]string{
			fmt.Sprintf("%v as %v, %.2f", choiceOf(w.Class, 0, info.ClassNames), choiceOf(w.Predicted, 0, info.ClassNames), w.Probability),
			fmt.Sprintf("sample %d", w.Sample),
		}})
	}
	return all, nil
}

// maxShown is the maximum number of characters of a text in the table. The JSON output has the whole text.
const maxShown = 100

// writeMistakes writes the worst mistakes as a table.
func writeMistakes(out io.Writer, all []mistake) error {
	if len(all) == 0 {
		return nil
	}
	fmt.Fprintln(out, "worst mistakes")
	t := &ui.Table{Columns: []string{"SAMPLE", "ID", "CLASS", "PREDICTED", "PROBABILITY"}}
	if all[0].Source != "" {
		t.Columns = append(t.Columns, "SOURCE")
	}
	if all[0].Text != "" {
		t.Columns = append(t.Columns, "TEXT AFTER TOKENIZATION")
	}
	for _, m := range all {
		row := []any{m.Sample, m.ID, m.Class, m.Predicted, fmt.Sprintf("%.4f", m.Predicted.Probability)}
		if all[0].Source != "" {
			row = append(row, m.Source)
		}
		if text := []rune(m.Text); len(text) > maxShown {
			row = append(row, string(text[:maxShown-1])+"…")
		} else if m.Text != "" {
			row = append(row, m.Text)
		}
		t.Rows = append(t.Rows, row)
	}
	return t.WriteText(out)
}
