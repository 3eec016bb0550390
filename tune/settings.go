package tune

import (
	"errors"
	"math"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
)

// Settings is the section tune of a search file.
type Settings struct {
	// What makes one trial better than another: "loss" or a metric, or that of the validation samples, such as
	// "val_accuracy". A trial's score is the best that this number was after an epoch.
	Objective string `yaml:"objective"`
	// Whether less is better ("min") or more ("max"). "auto" is "max" for accuracies, precision, recall, F1 scores and
	// auc, and "min" for all others.
	Mode string `yaml:"mode"`
	// The number of trials. It may be increased when the search has ended.
	Trials int `yaml:"trials"`
	// How the values of a trial are chosen, one of [Methods].
	Method string `yaml:"method"`
	// Which trials end before their last epoch, one of [Stops].
	Stop string `yaml:"stop"`
	// How many trials can run at once: trial t is chosen by the results of trials 0 to t − lag. The result of the search
	// depends on it, but not on how many do run at once.
	Lag int `yaml:"lag"`
	// The number that all random choices of the search are derived from. The seed of the training is that of the job.
	Seed uint64 `yaml:"seed"`
	// Comparisons that the values of each trial meet, such as "parameters <= 1e6".
	Constraints []string `yaml:"constraints"`
	// Of how many of the best trials the checkpoints are kept.
	Keep int `yaml:"keep"`
}

// DefaultSettings returns the section tune with every default set.
func DefaultSettings() Settings {
	return Settings{Objective: "val_loss", Mode: "auto", Trials: 20, Method: "auto", Stop: "none", Lag: 4, Seed: 1, Keep: 1}
}

// Validate returns what is wrong with the fields, several errors joined.
func (s *Settings) Validate() error {
	return errors.Join(
		field.OneOf("mode", s.Mode, "auto", "min", "max"),
		field.Between("trials", s.Trials, 1, maxTrials),
		field.OneOf("method", s.Method, Methods()...),
		field.OneOf("stop", s.Stop, Stops()...),
		field.Between("lag", s.Lag, 1, maxLag),
		field.AtLeast("keep", s.Keep, 1))
}

const (
	maxTrials = 100_000
	maxLag    = 1000
)

// otherSettings are other names of fields, from Keras Tuner and Optuna.
var otherSettings = map[string]string{
	"max_trials": "trials", "n_trials": "trials", "tuner": "method", "sampler": "method", "pruner": "stop", "direction": "mode",
	"constraint": "constraints",
}

// otherWords are other values of fields.
var otherWords = map[string]string{
	"random_search": "random", "randomsearch": "random", "grid_search": "grid", "gridsearch": "grid", "qmc": "halton",
	"bayesian": "gp", "successive_halving": "halving", "minimize": "min", "maximize": "max", "false": "none", "no": "none",
}

// settings reads the section tune, and returns its constraints.
func (s *Search) settings(key, value *yaml.Node) (constraints []string, err error) {
	set := DefaultSettings()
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

// renamed returns the section with the names and words of this package.
func renamed(section *yaml.Node) *yaml.Node {
	out := *section
	out.Content = nil
	for i, n := range section.Content {
		words := otherWords
		if i%2 == 0 {
			words = otherSettings
		}
		if name, ok := words[strings.ToLower(n.Value)]; ok && n.Kind == yaml.ScalarNode {
			n = &yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: n.Line, Column: n.Column}
		}
		out.Content = append(out.Content, n)
	}
	return &out
}

// blame turns errors of fields of the section tune into those of the file.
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

// index returns the place of a key in a map, or -1.
func index(m *yaml.Node, key string) int {
	for i := 0; i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func finite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
