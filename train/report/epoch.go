// Package report defines what a training run reports: the results of its epochs, its progress, its events and its status. The types are
// plain data with a stable JSON encoding. Package train has an alias for most structs, so most programs need this package only for the
// event kinds.
package report

import (
	"encoding/json"
	"math"
	"strconv"
)

// Epoch holds the results of one epoch, like an entry of Keras's History.
type Epoch struct {
	Epoch      int      `json:"epoch"`                // number of the epoch, starting at 1
	Step       uint64   `json:"step"`                 // number of completed optimizer steps at its end
	Samples    uint64   `json:"samples"`              // number of training samples in the epoch
	Train      []Number `json:"train"`                // mean training loss and metrics, in the order of Task.Scalars
	Validation []Number `json:"validation,omitempty"` // validation loss and metrics in the same order, once the epoch is evaluated
	LR         Number   `json:"learning_rate"`        // learning rate of its last step

	// WithinRound is set if the epoch ended during a round of local steps that continued to the end of a later epoch. All epochs
	// of a round have the same results: the means over the round, and the validation after it.
	WithinRound bool `json:"within_round,omitempty"`

	// Confusion is the confusion matrix of the validation set, with a row for each true class, if the job has the metric
	// confusion_matrix. Only the last and the best epoch keep it.
	Confusion [][]uint64 `json:"confusion_matrix,omitempty"`
}

// Number is a float64 whose JSON encoding also supports NaN and infinities.
type Number float64

// MarshalJSON writes a number, or "NaN", "+Inf", "-Inf".
func (n Number) MarshalJSON() ([]byte, error) {
	f := float64(n)
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return strconv.AppendQuote(nil, strconv.FormatFloat(f, 'g', -1, 64)), nil
	}
	return json.Marshal(f)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (n *Number) UnmarshalJSON(b []byte) error {
	if s, err := strconv.Unquote(string(b)); err == nil {
		b = []byte(s)
	}
	f, err := strconv.ParseFloat(string(b), 64)
	*n = Number(f)
	return err
}

// Value is a named loss or metric.
type Value struct {
	Name  string `json:"name"`  // as in job files: "loss", "val_accuracy"
	Value Number `json:"value"` // can be NaN or infinite
}

// Evaluation holds the loss and the metrics of a model on a dataset.
type Evaluation struct {
	// Scalars holds the loss and the metrics, in the order of Task.Scalars. A value is NaN if it is undefined, or not
	// finite for some sample.
	Scalars []float64
	// Confusion is the confusion matrix, indexed [true class][predicted class]. It is nil unless the job has that metric.
	Confusion [][]uint64
	// PerUnit holds, by metric name, the value for each target, label or class of a metric that averages over several of them.
	PerUnit map[string][]float64
}

// An EpochTensor is one parameter tensor of a layer.
type EpochTensor struct {
	Layer string    // such as "dense_1"
	Name  string    // such as "kernel", or "forward_lstm/kernel" in a bidirectional layer
	Shape []int     // Data and Gradient are row-major
	Data  []float32 // the values at the end of the epoch

	// Gradient is the mean gradient of the epoch's last step, before clipping and regularization. It is nil unless it was requested, for
	// frozen tensors and batch statistics, if that step was skipped, in rounds of local steps, and if this process joined after that step.
	Gradient []float32
}
