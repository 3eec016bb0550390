package tune

import (
	"errors"
	"math"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
)

// settings is the tune section of a search file.
type settings struct {
	// The quantity to optimize: "loss", a metric, or the validation value of either, such as "val_accuracy". A trial's score
	// is its value in the epoch whose weights the trial saves: the last one, or the best one with early_stopping.restore_best.
	Objective string `yaml:"objective"`
	// Whether to minimize ("min") or maximize ("max") the objective. "auto" maximizes accuracies, precision, recall, F1
	// scores and auc, and minimizes everything else.
	Mode string `yaml:"mode"`
	// The number of trials. It can be increased to extend a finished search.
	Trials int `yaml:"trials"`
	// The sampler that chooses the values of each trial, one of methodNames.
	Method string `yaml:"method"`
	// The stopping rule that prunes unpromising trials, one of stopNames.
	Stop string `yaml:"stop"`
	// The maximum number of concurrent trials: trial t is sampled using the results of trials 0 to t − lag. The outcome of the
	// search depends on lag, but not on how many trials actually run concurrently.
	Lag int `yaml:"lag"`
	// The random seed of the search. Training uses the seed of the job.
	Seed uint64 `yaml:"seed"`
	// Conditions that the values of every trial must satisfy, such as "parameters <= 1e6".
	Constraints []string `yaml:"constraints"`
	// The number of best trials whose checkpoints are kept.
	Keep int `yaml:"keep"`
}

// defaultSettings returns the tune section with all defaults set.
func defaultSettings() settings {
	return settings{Objective: "val_loss", Mode: "auto", Trials: 20, Method: "auto", Stop: "none", Lag: 4, Seed: 1, Keep: 1}
}

// Validate checks the fields. Several errors are joined by errors.Join.
func (s *settings) Validate() error {
	return errors.Join(
		field.OneOf("mode", s.Mode, "auto", "min", "max"),
		field.Between("trials", s.Trials, 1, maxTrials),
		field.OneOf("method", s.Method, methodNames()...),
		field.OneOf("stop", s.Stop, stopNames()...),
		field.Between("lag", s.Lag, 1, maxLag),
		field.AtLeast("keep", s.Keep, 1))
}

const (
	maxTrials = 100_000
	maxLag    = 1000
)

// fieldSynonyms maps the field names of Keras Tuner and Optuna to canonical ones.
var fieldSynonyms = map[string]string{
	"max_trials": "trials", "n_trials": "trials", "tuner": "method", "sampler": "method", "pruner": "stop", "direction": "mode",
	"constraint": "constraints",
}

// valueSynonyms maps synonyms of values to canonical ones.
var valueSynonyms = map[string]string{
	"random_search": "random", "randomsearch": "random", "grid_search": "grid", "gridsearch": "grid", "qmc": "halton",
	"bayesian": "gp", "successive_halving": "halving", "minimize": "min", "maximize": "max", "false": "none", "no": "none",
}

// settings reads the tune section and returns its constraints.
func (s *Search) settings(key, value *yaml.Node) (constraints []string, err error) {
	set := defaultSettings()
	if value.ShortTag() != "!!null" {
		if err := job.DecodeTree(s.File, job.SearchSection, renamed(value), &set); err != nil {
			return nil, err
		}
		if err := s.blame(key, value, set.Validate()); err != nil {
			return nil, err
		}
	}
	up := set.Mode == "max" || set.Mode == "auto" && job.Increases(set.Objective)
	s.Objective = Objective{set.Objective, up}
	s.Trials, s.Method, s.Stop, s.Lag, s.Seed, s.Best = set.Trials, set.Method, set.Stop, set.Lag, set.Seed, set.Keep
	return set.Constraints, nil
}

// renamed returns a copy of the section with synonyms resolved.
func renamed(section *yaml.Node) *yaml.Node {
	out := *section
	out.Content = nil
	for i, n := range section.Content {
		words := valueSynonyms
		if i%2 == 0 {
			words = fieldSynonyms
		}
		if name, ok := words[strings.ToLower(n.Value)]; ok && n.Kind == yaml.ScalarNode {
			n = &yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: n.Line, Column: n.Column}
		}
		out.Content = append(out.Content, n)
	}
	return &out
}

// blame adds the file and the line to field errors of the tune section.
func (s *Search) blame(key, section *yaml.Node, err error) error {
	var out job.Errors
	for _, one := range field.List(err) {
		e := &job.Error{File: s.File, Line: key.Line, Field: job.SearchSection, Problem: one.Error(), Cause: one}
		if f := (*field.Error)(nil); errors.As(one, &f) {
			e.Field, e.Problem = job.SearchSection+"."+f.Field, f.Problem()
			if i := index(section, f.Field); i >= 0 {
				e.Line = section.Content[i].Line
			}
		}
		out = append(out, e)
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// index returns the position of a key in a map's Content, or -1.
func index(m *yaml.Node, key string) int {
	for i := 0; i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
