package predict

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
)

// A Mistake is a misclassified sample.
type Mistake struct {
	Sample           int // index in the dataset
	ID               uint64
	Input            []float32
	Class, Predicted int     // the true and the predicted class
	Probability      float32 // of Predicted
	Lead             float32 // Probability minus that of Class
}

// Mistakes predicts all samples with a model that gives one class for each. It returns the n mistakes with the largest Lead, in
// that order, and the confusion matrix, indexed [true class][predicted class].
func (e *Evaluation) Mistakes(ctx context.Context, n int) (worst []Mistake, confusion [][]uint64, err error) {
	model, info := e.Predictor(), e.Data.Info()
	for range info.Classes {
		confusion = append(confusion, make([]uint64, info.Classes))
	}
	in, width, size := info.InputLen(), model.Model.OutputLen(), min(model.BatchSize(), e.Data.Len())
	x, y := make([]float32, size*in), make([]float32, info.Target)
	for lo := 0; lo < e.Data.Len(); lo += size {
		batch := make([]Mistake, min(size, e.Data.Len()-lo))
		for i := range batch {
			m := &batch[i]
			m.Sample, m.Input = lo+i, x[i*in:(i+1)*in]
			if m.ID, err = e.Data.Read(m.Sample, m.Input, y); err != nil {
				return nil, nil, fmt.Errorf("sample %d: %w", m.Sample, err)
			}
			m.Class, _ = info.ClassOf(y)
		}
		out, err := model.Predict(ctx, x[:len(batch)*in])
		if err != nil {
			return nil, nil, err
		}
		for i, m := range batch {
			classes := model.Whole().Decode(out[i*width:(i+1)*width], math.MaxInt).Classes
			m.Predicted, m.Probability = classes[0].Class, classes[0].Probability
			if m.Predicted >= info.Classes || math.IsNaN(float64(m.Probability)) { // the model may have more units than classes
				continue
			}
			confusion[m.Class][m.Predicted]++
			if rank := slices.IndexFunc(classes, func(c recipe.Choice) bool { return c.Class == m.Class }); rank > 0 {
				m.Input = slices.Clone(m.Input)
				m.Lead = m.Probability - classes[rank].Probability
				worst = append(worst, m)
			}
		}
		slices.SortStableFunc(worst, func(a, b Mistake) int { return cmp.Compare(b.Lead, a.Lead) })
		worst = worst[:min(n, len(worst))]
	}
	return worst, confusion, nil
}

// Predictor returns the model that was evaluated.
func (e *Evaluation) Predictor() *inference.Predictor {
	return inference.OfTask(&e.Task.Task, e.Params)
}
