// Package report defines what a training run reports: the results of its epochs, its events and its status. The types are plain
// data with a stable JSON encoding. Package train has an alias for each, so most programs don't import this package.
package report

import (
	"encoding/json"
	"math"
	"strconv"
)

// Epoch holds the figures of one epoch, as Keras prints them after it.
type Epoch struct {
	Epoch      int      `json:"epoch"`                // from 1
	Step       uint64   `json:"step"`                 // optimizer steps done at its end
	Samples    uint64   `json:"samples"`              // trained on in it
	Train      []Number `json:"train"`                // loss and metrics, in the order of Task.Scalars
	Validation []Number `json:"validation,omitempty"` // likewise, once the epoch is evaluated
	LR         Number   `json:"learning_rate"`        // of its last step

	// WithinRound is set if the epoch ended within a round of local steps, which went on to the end of a later epoch. All epochs
	// of a round have the same figures: the means over the round, and the validation after it.
	WithinRound bool `json:"within_round,omitempty"`

	// Confusion is the matrix of the validation samples, as in Evaluation, if the job has the
	// metric confusion_matrix. Only the last epoch and the best one keep it.
	Confusion [][]uint64 `json:"confusion_matrix,omitempty"`
}

// Number is a float64 that may be NaN or infinite in JSON too.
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

// Value is a loss or a metric with its name.
type Value struct {
	Name  string `json:"name"` // as in job files: "loss", "val_accuracy"
	Value Number `json:"value"`
}
