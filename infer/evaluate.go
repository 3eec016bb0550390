package infer

import (
	"context"
	"os"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/run"
)

// An Evaluation holds the loss and the metrics of a model on labeled data.
type Evaluation struct {
	// Samples is the number of samples that were evaluated.
	Samples int
	// Metrics maps "loss" and the name of each metric of the job, such as "accuracy", to its value.
	Metrics map[string]float64
	// Confusion is the confusion matrix, indexed [true class][predicted class]. It is nil unless the job has that metric.
	Confusion [][]uint64
	// Warnings describes problems in the data, such as skipped samples, and samples that the model was trained on.
	Warnings []string
}

// Evaluate computes the loss and the metrics of the model's job on labeled data, as dlnode eval --on does. path is a directory or
// an archive with one folder per class, a table with the columns of the training table, or a text file for a language model. The
// data are preprocessed as in training, and classes are matched by name. Of data with several splits, the test split is used.
// A class that the model was not trained on is an error, since scores without its samples would be too high.
//
// The preprocessed data are cached in [dataset.DefaultCacheDir].
func (m *Model) Evaluate(ctx context.Context, path string) (*Evaluation, error) {
	if _, err := os.Stat(path); err != nil {
		return nil, err
	}
	if _, err := m.run.Ledger(); err != nil {
		return nil, err
	}
	model := &run.Run{Path: m.run.Path, Snapshot: m.run.Snapshot} // omits the run, about which only Score warns
	r, err := evaluate.Run(ctx, evaluate.Request{Model: model, Data: evaluate.Data{Path: path}, Metrics: true})
	if err != nil {
		return nil, err
	}
	e := &Evaluation{Samples: r.Samples, Metrics: map[string]float64{}, Confusion: r.Confusion}
	for _, v := range r.Values {
		e.Metrics[v.Name] = float64(v.Value)
	}
	for _, n := range r.Notes {
		if n.Warning {
			e.Warnings = append(e.Warnings, n.Text)
		}
	}
	return e, nil
}
