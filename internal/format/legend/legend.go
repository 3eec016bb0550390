// Package legend says how the results of a run are shown: what its metrics are called, which direction is better, and
// which other runs they can be compared with. A legend affects neither the training nor the run fingerprint.
//
// A node derives the legend from its job. A client that has written the job from another description, such as
// dlnode.keras.fit, knows more, and stores its own legend in the run directory.
package legend

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Legend describes the results of a run.
type Legend struct {
	Metrics []Metric `json:"metrics,omitempty"` // including the losses

	// Set identifies the validation set, or the training set of a run without validation. It is empty if the samples
	// are unknown. Only runs with the same Set are ranked.
	Set string `json:"set,omitempty"`

	// InitialEpoch is the number of epochs before the first one of the run, as in Keras.
	InitialEpoch int `json:"initial_epoch,omitempty"`

	// Settings replace those of the job that have the same names.
	Settings map[string]any `json:"settings,omitempty"`

	// Layers replace those of the job. A traced step does not tell the layers of its model.
	Layers []Layer `json:"layers,omitempty"`

	// RunningMean is set if the loss that a step reports is the mean of its epoch so far, as in the logs of Keras.
	RunningMean Weighting `json:"running_mean,omitempty"`

	// Terms replace words of the live page that would be untrue of the run: "epoch", "validation" and "saved model".
	Terms map[string]string `json:"terms,omitempty"`
}

// A Weighting says what has equal weights in a mean.
type Weighting string

// The values of Weighting.
const (
	OfSamples Weighting = "samples"
	OfBatches Weighting = "batches"
)

// A Layer is a row of a model's summary, with the fields of observe.Layer.
type Layer struct {
	Name       string   `json:"name"`
	Kind       string   `json:"kind"`
	Shape      []int    `json:"shape"`
	Parameters int      `json:"parameters"`
	Inputs     []string `json:"inputs,omitempty"`
	Frozen     bool     `json:"frozen,omitempty"`
}

// A Metric describes a loss or a metric. Its names lack the prefix of validation.
type Metric struct {
	Scalar string    `json:"scalar"`           // its name in the journal
	Name   string    `json:"name"`             // the same for all spellings, such as mean_absolute_error for mae
	Key    string    `json:"key,omitempty"`    // its name in the client's logs
	Better Direction `json:"better,omitempty"` // empty if unknown

	// Definition tells apart quantities with the same Name, such as two loss functions.
	Definition string `json:"definition,omitempty"`
}

// A Direction says which values of a metric are better.
type Direction string

// The values of Direction.
const (
	Lower  Direction = "lower"
	Higher Direction = "higher"
)

// maxInitialEpoch keeps the numbers of epochs far from overflow.
const maxInitialEpoch = 1 << 30

// Read reads a client's legend. It returns nil if the file does not exist.
func Read(path string) (*Legend, error) {
	l, err := files.ReadOptionalJSON[*Legend](path)
	if l != nil && (l.InitialEpoch < 0 || l.InitialEpoch > maxInitialEpoch) {
		return nil, errors.New(path + ": initial_epoch is out of range")
	}
	return l, err
}

// OfNode is like Read, for the directory of a run or of one of its nodes.
func OfNode(node rundir.Dir) (*Legend, error) {
	if strings.HasPrefix(filepath.Base(string(node)), rundir.NodePrefix) { // it belongs to a launch
		node = rundir.Dir(filepath.Dir(string(node)))
	}
	return Read(node.Legend())
}

// For returns a copy of the legend with one Metric for each scalar, in their order. The function describes the scalars
// that the legend lacks. A scalar keeps its own name if the other one is taken.
func (l Legend) For(scalars []string, describe func(scalar string) Metric) *Legend {
	known := map[string]Metric{}
	for _, m := range l.Metrics {
		known[m.Scalar] = m
	}
	taken := map[string]bool{}
	for _, scalar := range scalars {
		taken[scalar] = true
	}
	l.Metrics = nil
	for _, scalar := range scalars {
		m, found := known[scalar]
		if !found {
			m = describe(scalar)
		}
		if m.Name == "" || taken[m.Name] {
			m.Name = scalar
		}
		taken[m.Name] = true
		l.Metrics = append(l.Metrics, m)
	}
	return &l
}

// NewNames returns the Name of each scalar that has another one, for training and for validation.
func (l *Legend) NewNames() map[string]string {
	names := map[string]string{}
	for _, m := range l.Metrics {
		if m.Name != m.Scalar {
			names[m.Scalar], names["val_"+m.Scalar] = m.Name, "val_"+m.Name
		}
	}
	return names
}

// OverSettings returns the settings of a job with those of the legend, and likewise the paths of those that are given.
func (l *Legend) OverSettings(settings map[string]any, given []string) (map[string]any, []string) {
	if len(l.Settings) == 0 {
		return settings, given
	}
	all := map[string]any{}
	maps.Copy(all, settings)
	maps.Copy(all, l.Settings)
	if given == nil { // it is not known which ones the job sets
		return all, nil
	}
	return all, slices.Concat(given, slices.Sorted(maps.Keys(l.Settings)))
}

// WithoutProgram removes a traced step from the settings of a job, and the fields that the step replaces.
func WithoutProgram(settings map[string]any) map[string]any {
	if _, isTraced := settings["program.steps"]; !isTraced {
		return settings
	}
	settings = maps.Clone(settings)
	maps.DeleteFunc(settings, func(name string, _ any) bool {
		section, _, _ := strings.Cut(name, ".")
		return name == "program.steps" || slices.Contains([]string{"optimizer", "loss", "clip_norm"}, section)
	})
	if rate, has := settings["program.learning_rate"]; has { // under the name that it has in other runs
		settings["optimizer.learning_rate"] = rate
		delete(settings, "program.learning_rate")
	}
	return settings
}

// IsElement reports whether a scalar is one element of a log with several values, such as f1_score[3].
func IsElement(scalar string) bool { return strings.HasSuffix(scalar, "]") }
