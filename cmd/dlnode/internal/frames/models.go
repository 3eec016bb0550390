package frames

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/run"
)

// readModel returns what inference needs of a run: its layers, preprocessing and weights.
func readModel(loader run.Loader, path string) (answer reply, err error) {
	loader.Notify = func(text string) { answer.Warnings = append(answer.Warnings, text) }
	r, err := loader.OpenRun(path)
	if err != nil {
		return answer, err
	}
	pre, err := r.Preprocessing()
	if err != nil {
		return answer, err
	}
	if !suitsEstimator(pre) {
		return answer, fmt.Errorf("the model in %s does not predict one class or number from a table's columns", path)
	}
	if text := r.Unfinished(); text != "" {
		loader.Notify(text)
	}
	for _, name := range tabular.Fields(pre.Preprocess.Table) {
		if !slices.Contains(answer.Columns, name) {
			answer.Columns = append(answer.Columns, name)
		}
	}
	answer.Labels = pre.Preprocess.Table.Classes[targetColumn]
	whole := r.Snapshot.Widened()
	model := &checkpoint.Snapshot{Meta: []byte("{}"), Job: whole.Job, Data: whole.Data, Model: whole.Model}
	answer.Classes, answer.parts = pre.ClassNames, [][]byte{checkpoint.Marshal(model)}
	return answer, nil
}

func suitsEstimator(pre *dataset.Preprocessing) bool {
	if pre == nil || pre.Preprocess == nil || pre.Preprocess.Table == nil || len(pre.Labels) > 0 {
		return false
	}
	targets := pre.Preprocess.Table.Targets
	return len(targets) == 0 || len(targets) == 1 && !tabular.MultiLabel(&targets[0])
}

// An ensemble holds models with the same columns and classes.
type ensemble []*infer.Model

// loadModels decodes results of readModel.
func loadModels(blobs [][]byte) (e ensemble, _ error) {
	for _, blob := range blobs {
		snap, err := checkpoint.Unmarshal(blob)
		if err != nil {
			return nil, err
		}
		model, err := infer.FromSnapshot(snap, "")
		if err != nil {
			return nil, err
		}
		// A fold of a cross-validation may have the only gaps of a column.
		if model, err = model.With(infer.Options{Missing: "median"}); err != nil {
			return nil, err
		}
		if e = append(e, model); !slices.Equal(model.ClassNames, e[0].ClassNames) {
			return nil, errors.New("the models have different classes")
		}
	}
	return e, nil
}

// predict returns the mean of the models' probabilities or values, and the first warning of each kind and column.
func (e ensemble) predict(ctx context.Context, f frame) (reply, error) {
	if len(e) == 0 {
		return reply{}, errors.New("no model is loaded")
	}
	width := max(1, len(e[0].ClassNames))
	sums := outputSums{width: width, values: make([]float64, width*f.Rows), warned: map[column.Warning]bool{}}
	var rows []infer.Input
	for first := 0; first < f.Rows; first += len(rows) {
		rows = f.batch(first, rows)
		for _, model := range e {
			batch, err := model.PredictBatch(ctx, rows)
			if err != nil {
				return reply{}, blameRow(ctx, model, rows, first, err)
			}
			for i := range batch {
				if err := sums.add(first+i, &batch[i]); err != nil {
					return reply{}, err
				}
			}
		}
	}
	means := make([]byte, 0, wordBytes*len(sums.values))
	for _, sum := range sums.values {
		means = binary.LittleEndian.AppendUint64(means, math.Float64bits(sum/float64(len(e))))
	}
	return reply{Warnings: sums.warnings, parts: [][]byte{means}}, nil
}

// batch returns some rows from first on. It reuses the rows of the previous batch.
func (f frame) batch(first int, rows []infer.Input) []infer.Input {
	n := min(batchRows, f.Rows-first)
	for len(rows) < n {
		rows = append(rows, make(infer.Row, len(f.Columns)))
	}
	for i := range n {
		row := rows[i].(infer.Row)
		for k := range f.Columns {
			row[f.Columns[k].Name] = f.Columns[k].value(first + i)
		}
	}
	return rows[:n]
}

// blameRow replaces the error of a batch by that of its first invalid row, with the row's position in the frame.
func blameRow(ctx context.Context, model *infer.Model, rows []infer.Input, first int, ofBatch error) error {
	for i, row := range rows {
		if _, err := model.Predict(ctx, row); err != nil {
			return fmt.Errorf("row %d: %w", first+i, err)
		}
	}
	return ofBatch
}

// outputSums adds up the predictions of several models.
type outputSums struct {
	width    int // values of a row
	values   []float64
	warnings []string
	warned   map[column.Warning]bool // by kind and column
}

func (s *outputSums) add(row int, p *infer.Prediction) error {
	switch sums := s.values[row*s.width:]; {
	case len(p.Classes) == s.width:
		for _, class := range p.Classes {
			sums[class.ID] += float64(class.Probability)
		}
	case len(p.Values64) == 1 && s.width == 1:
		sums[0] += p.Values64[0]
	case len(p.Values) == 1 && s.width == 1:
		sums[0] += float64(p.Values[0])
	default:
		return fmt.Errorf("the model's %d outputs are neither its classes nor one number", len(p.Values))
	}
	for _, w := range p.Causes {
		if key := (column.Warning{Kind: w.Kind, Column: w.Column}); !s.warned[key] {
			s.warnings, s.warned[key] = append(s.warnings, w.String()), true
		}
	}
	return nil
}
