// Package tune implements deterministic hyperparameter search: it samples the values of trials and decides when to prune them.
//
// The result of a trial is a function of the search and the trial number, so any worker can compute, send or verify it. A
// trial's values depend on the results of a fixed set of earlier trials, never on the order in which they finished. A search is
// therefore reproducible for any number of workers and any sequence of failures.
//
//	search.yaml ── Parse ──► Search ── Suggest(t, earlier results) ──► Values ── JobFile ──► an ordinary job file
//	                           └────── Keep(t, epochs, results) ──► whether trial t continues
//
// The package is pure: it uses no clock, file, network or goroutine, and its results are bit-identical on all processors.
package tune

import (
	"slices"

	"github.com/dlnode/dlnode/internal/sys/bridge"
)

// Search is a parsed search file: a job file with ranges, and the search settings.
type Search struct {
	File      string    // name of the file, for messages
	Params    []Param   // each parameter follows those that its conditions refer to
	Objective Objective // the quantity to optimize
	Trials    int       // number of trials; can be increased to extend a finished search
	Lag       int       // trial t is suggested from the results of trials 0 to t−Lag, so Lag trials can run concurrently; at least 1
	Epochs    int       // length of a trial that is not pruned; the maximum if epochs is itself a range
	Method    string    // one of methodNames
	Stop      string    // one of stopNames
	Seed      uint64    // random seed of the search, not of training
	Best      int       // number of best trials whose checkpoints are kept

	id          string
	constraints []constraint // satisfied by every trial
	space       *node        // the job, with a parameter at each range; nil for a search built in Go
	shape       *Shape       // of the samples; nil if unknown

	//lint:ignore U1000 package bridge calls the promoted methods
	hidden[private] // settings that only dlnode's own packages use; callers can ignore this field
}

// hidden is embedded in the types that have an internal part for other packages of this module.
type hidden[T any] = bridge.Hidden[T]

// private is the part of a Search that only this module can set: see package bridge.
type private struct {
	// Fixed has the values that the first trials get instead of sampled ones. A nil element leaves its trial to the
	// sampler. No other trial gets any of these values. All workers of a search must fix the same values.
	Fixed []Values
	// JobName, unless it is empty, replaces the name that the search file sets in the result of JobFile.
	JobName string
}

// Objective is the metric by which trials are compared.
type Objective struct {
	Name     string // as in early_stopping.monitor, such as val_accuracy
	Maximize bool
}

// Kind is the kind of a parameter.
type Kind uint8

// The kinds of parameters.
const (
	Integer Kind = iota
	Real
	Choice
)

// Param is one hyperparameter. Its name is the path of its field in the job file (model[1].dense.units), unless the range is named.
type Param struct {
	Name     string
	Kind     Kind
	Min, Max float64     // the bounds; for a choice, 0 and the number of choices − 1
	Step     float64     // spacing of the values, from Min; a factor if Log is set; 0 for no step
	Log      bool        // sample on a log scale
	Choices  []string    // the label of each choice, such as adam
	Ordered  bool        // the choices are ascending or descending numbers
	When     []Condition // the parameter is active if all conditions are met

	path    string   // of the field, even if the range is named
	line    int      // in the search file
	initial *float64 // the value in the first trial; nil if the range has no default
	counts  bool     // it is the repeat count of a block
}

// Condition is met if a parameter has a value from Min to Max.
type Condition struct {
	Param    string
	Min, Max float64
}

// Values maps the name of each active parameter of a trial to its value: a number, or the index of a choice.
type Values map[string]float64

// State is how a trial ended.
type State uint8

// The states.
const (
	Finished State = iota // ran all epochs
	Stopped               // pruned by a stopping rule
	Failed                // Result.Reason has the cause
	Paused                // waiting until the stopping rule has the results of other trials
)

// Result is the outcome of a trial. It contains no times or host names, and is identical wherever it was computed.
type Result struct {
	Trial  int       `json:"trial"`
	Values Values    `json:"values"`
	Curve  []float64 `json:"curve,omitempty"` // the objective after each epoch; of a failed trial, up to its last pause
	Epochs int       `json:"epochs"`          // the length of Curve
	State  State     `json:"state"`
	Reason string    `json:"reason,omitempty"` // why it failed or was stopped
	Score  float64   `json:"score"`            // the value in Curve of epoch Saved, or without one the best value; 0 if the trial failed
	Model  string    `json:"model,omitempty"`  // SHA-256 of the final state

	// Saved is the epoch whose weights the model of a finished trial has. It is 0 for other trials, and before numerics version 4.
	Saved int `json:"saved_epoch,omitempty"`

	// RestoredBase reports that the model of a finished trial has its initial weights, so Saved is 0. If the objective is a validation
	// metric, Score is that of these weights.
	RestoredBase bool `json:"restored_base,omitempty"`
}

// Better reports whether score a is better than b.
func (o Objective) Better(a, b float64) bool {
	if o.Maximize {
		return a > b
	}
	return a < b
}

// Active reports whether a trial with these values has the parameter.
func (p *Param) Active(v Values) bool {
	return !slices.ContainsFunc(p.When, func(c Condition) bool { return !met(c, v) })
}
