package tune

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnInvalidSearchSpaceIsRejectedWithItsLineAndCause(t *testing.T) {
	const (
		units = "{min: 4, max: 64}"
		rate  = "0.01"
		plain = "{objective: val_accuracy, trials: 3}"
	)
	for _, c := range []struct{ units, rate, more, tune, want string }{
		{"8", rate, "", plain, "search.yaml:9: tune: no field of the job is a range (add one, such as units: {min: 32, max: 512}, "},
		{"{min: 64, max: 4}", rate, "", plain, "search.yaml:3: model[0].dense.units: min 64 is not below max 4"},
		{"{min: 64}", rate, "", plain, "search.yaml:3: model[0].dense.units.max: missing (want a number)"},
		{"{min: 0, max: 64}", rate, "", plain, "search.yaml:3: model[0].dense.units: 0 is not allowed (want 1 to "},
		{"{min: 4, max: 64, stepp: 2}", rate, "", plain, "stepp in a range (want min, max, step, log, choice, default or name; did you mean step?)"},
		{"{min: 4, max: 64, default: 65}", rate, "", plain, "search.yaml:3: model[0].dense.units.default: 65 is not a value of the range from 4 to 64"},
		{"{min: 4, max: 64, step: 4, default: 6}", rate, "", plain, "6 is not a value of the range"},
		{"{choice: [4, 8], default: 6}", rate, "", plain, "6 is not one of the choices (want 4 or 8"},
		{"{name: n, min: 4, max: 64, default: 60}", rate, "", "{constraints: [n < 30]}", "n < 30 is not met\nsearch.yaml: this is the first trial"},
		{"{choice: [3]}", rate, "", plain, "(want a list of two or more values)"},
		{"{choice: [8, 8]}", rate, "", plain, "give the same job"},
		{units, "{min: 0, max: 1, log: true}", "", plain, "search.yaml:6: optimizer.adam.learning_rate.min: 0 is not allowed with log"},
		{units, "{choice: [0.1, fast]}", "", plain, `search.yaml:6: optimizer.adam.learning_rate: "fast" is a string`},
		{units, rate, "batch: 16", plain, "search.yaml:8: batch: given twice (first in line 7)"},
		{units, rate, "losss: x", plain, "search.yaml:8: losss: unknown field"},
		{units, rate, "checkpoint: {every_steps: {min: 3, max: 9}}", plain, "3 and 9 give the same job; only a field that affects the training result can be a range"},
		{units, rate, "label_smoothing: {min: 0, max: 0.2}", "{objective: val_loss}", "trials with different losses cannot be compared by val_loss"},
		{units, rate, "epochs: {min: 3, max: 30}", "{stop: hyperband}", "epochs: cannot be a range with tune.stop: hyperband"},
		{units, rate, "", "{objective: val_acuracy}", "did you mean accuracy?"},
		{units, rate, "", "{method: baysian}", `search.yaml:9: tune.method: "baysian" is not allowed (want auto, `},
		{units, rate, "", "{trial: 3}", "search.yaml:9: tune.trial: unknown field"},
		{units, rate, "", "{trials: 0}", "search.yaml:9: tune.trials: 0 is not allowed (want 1 to 100000)"},
		{units, rate, "", `{constraints: ["unit < 3"]}`, "(want a number, parameters or the name of a range: model[0].dense.units)"},
		{units, "{name: parameters, min: 0.1, max: 0.2}", "", plain, "must be a name without whitespace, commas or operators, and must not be parameters"},
		{units, "{name: range, min: 0.1, max: 0.2}", "", `{constraints: [range < 3]}`, "expected operand, found 'range')"},
		{units, "{choice: [0.01, 0.1]}", "", `{constraints: ["optimizer.adam.learning_rate == 'fast'"]}`, `"fast" is not allowed (want a choice of optimizer.adam.learning_rate: 0.01 or 0.1)`},
		{units, rate, "", `{constraints: ["parameters < 9 and parameters > 3"]}`, "or several joined by && and ||"},
		{"[16, 32]", rate, "", plain, "a list (want an integer); to try several values, write {choice: [...]}"},
		{units, rate, "", `{constraints: [parameters]}`, `(want a comparison such as "parameters <= 1e6")`},
		{units, rate, "", `{constraints: ["model[0].dense.units < 3"]}`, "none of 300 points sampled from the search space is a valid configuration"},
	} {
		text := fmt.Sprintf(`data: {synthetic: {samples: 300, features: 8, classes: 3, seed: 5}}
model:
  - dense: {units: %s, activation: relu}
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: %s}}
batch: 32
%s
tune: %s
`, c.units, c.rate, c.more, c.tune)
		if _, err := Parse("search.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\ngives %v\nwant %s", text, err, c.want)
		}
	}
}

func TestAConstraintHoldsForEachTrial(t *testing.T) {
	text := strings.Replace(guide, "method: random", `method: random, constraints: ["'a' == 'a'", "parameters <= 1e5", "model[2].dropout.rate < 0.1 || model[1].dense.units > 64"]`, 1)
	s, err := Parse("search.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Fit(Shape{Input: []int{28, 28, 1}, Target: 1, Classes: 10}); err != nil {
		t.Fatal(err)
	}
	for trial := range 20 {
		v := s.Suggest(trial, nil)
		if u := v["model[1].dense.units"]; u > 125 || u <= 64 && v["model[2].dropout.rate"] >= 0.1 { // 795 parameters for a unit
			t.Errorf("trial %d has %v", trial, v)
		}
	}
}

func TestValuesAreFoundThatAConstraintAlmostExcludes(t *testing.T) {
	for constraint, params := range map[string]string{
		"p0 + p1 < 0.02":              "min: 0.001, max: 0.999", // one in 5000 values
		"p0 + p1 + p2 + p3 + p4 < 12": "min: 1, max: 100",       // one in 12 million
	} {
		var text strings.Builder
		text.WriteString("data: {synthetic: {samples: 300, features: 8, classes: 3, seed: 5}}\nmodel:\n")
		for i := range strings.Count(constraint, "p") {
			layer := "dense: {units: {name: p%d, %s}}"
			if strings.Contains(params, ".") {
				layer = "dropout: {rate: {name: p%d, %s}}"
			}
			fmt.Fprintf(&text, "  - "+layer+"\n", i, params)
		}
		fmt.Fprintf(&text, "  - dense: {units: 3, activation: softmax}\nloss: sparse_categorical_crossentropy\ntune: {method: random, constraints: [%s]}\n", constraint)
		s, err := Parse("search.yaml", []byte(text.String()))
		if err != nil {
			t.Fatal(err)
		}
		var known []Result
		for trial := range 5 {
			v := s.Suggest(trial, known)
			if len(v) != len(s.Params) {
				t.Fatalf("%s: trial %d has %v", constraint, trial, v)
			}
			known = append(known, Result{Trial: trial, Values: v})
		}
	}
}
