package tuner

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// View is a search as the live page shows it. It follows the trials that are trained on this machine.
type View struct {
	dir    Dir
	values map[int]map[string]any   // of the trials that have no result yet
	runs   map[int]*observe.History // likewise, once they have a journal
	at     time.Time                // when shown was made
	shown  *observe.Search
}

// searchEvery is the least time between two looks at the directory.
const searchEvery = 2 * time.Second

// OpenView returns the search in a directory. The error is fs.ErrNotExist if there is none.
func OpenView(dir Dir) (*View, error) {
	v := &View{dir: dir, values: map[int]map[string]any{}, runs: map[int]*observe.History{}}
	_, err := v.Read()
	if errors.Is(err, syscall.ENOTDIR) {
		err = fs.ErrNotExist
	}
	return v, err
}

// Read returns the search as of now.
func (v *View) Read() (*observe.Search, error) {
	if time.Since(v.at) < searchEvery {
		return v.shown, nil
	}
	s, results, err := locate.LoadSearch(string(v.dir))
	if s == nil {
		return nil, err
	}
	v.at = time.Now()
	shown := &observe.Search{
		Name: s.Name(), Objective: s.Objective.Name, Maximize: s.Objective.Maximize, Planned: s.Trials, Parameters: s.ShortNames(),
	}
	for _, r := range results {
		if r.State != tune.Paused {
			shown.Trials = append(shown.Trials, trialOf(s, r))
			delete(v.runs, r.Trial)
		}
	}
	running, runningErr := v.running(s, results)
	shown.Trials = append(shown.Trials, running...)
	slices.SortFunc(shown.Trials, func(a, b observe.Trial) int { return cmp.Compare(a.Number, b.Number) })
	v.shown = shown
	return shown, errors.Join(err, runningErr)
}

// trialOf returns a trial that has a result.
func trialOf(s *tune.Search, r tune.Result) observe.Trial {
	t := observe.Trial{Number: r.Trial, State: r.State.String(), Values: map[string]any{}}
	if r.State == tune.Finished {
		t.State = "complete"
	}
	for i, name := range s.ShortNames() {
		if x, ok := r.Values[s.Params[i].Name]; ok {
			t.Values[name] = Value(s.Params[i].Text(x))
		}
	}
	for _, score := range r.Curve {
		addScore(&t, s.Objective, train.Number(score))
	}
	if r.Saved > 0 || r.RestoredBase {
		t.Score = new(train.Number(r.Score))
	}
	if r.State == tune.Failed { // it has no model
		t.Score = nil
	}
	return t
}

// addScore adds the objective after another epoch.
func addScore(t *observe.Trial, o tune.Objective, score train.Number) {
	t.Curve = append(t.Curve, score)
	if t.Score == nil || math.IsNaN(float64(*t.Score)) || o.Better(float64(score), float64(*t.Score)) {
		t.Score = &score
	}
}

// running returns the trials that have started on this machine and have not ended.
func (v *View) running(s *tune.Search, results []tune.Result) (all []observe.Trial, readErrs error) {
	ended := map[int]bool{}
	for _, r := range results {
		ended[r.Trial] = r.State != tune.Paused
	}
	for trial := range s.Trials {
		if ended[trial] {
			continue
		}
		t, err := v.trial(s, trial)
		if err == nil {
			all = append(all, t)
		} else if !errors.Is(err, fs.ErrNotExist) {
			readErrs = errors.Join(readErrs, err)
		}
	}
	return all, readErrs
}

// trial returns a trial without a result. The error is fs.ErrNotExist if it has not started.
func (v *View) trial(s *tune.Search, trial int) (t observe.Trial, err error) {
	if v.values[trial] == nil {
		j, err := locate.TrialJob(v.dir.Trial(trial))
		if err != nil {
			return t, err
		}
		v.values[trial] = valuesIn(j, s)
	}
	t = observe.Trial{Number: trial, State: "training", Values: v.values[trial]}
	if v.runs[trial] == nil {
		h, err := observe.Open(string(v.dir.Trial(trial)))
		if errors.Is(err, fs.ErrNotExist) {
			return t, nil // its nodes are starting
		}
		if err != nil {
			return t, err
		}
		v.runs[trial] = h
	}
	if _, err := v.runs[trial].Poll(); err != nil {
		return t, err
	}
	r := v.runs[trial].Run()
	if r.State == "stopped" {
		t.State = r.State
	}
	t.Age = v.runs[trial].Age().Seconds()
	if r.Periods != nil { // the scores of early periods are not comparable with final ones
		return t, nil
	}
	for _, e := range r.Epochs {
		if score, ok := e.Values[s.Objective.Name]; ok {
			addScore(&t, s.Objective, score)
		}
	}
	return t, nil
}

// valuesIn returns the values of a search's parameters in the job of a trial.
func valuesIn(j *job.Job, s *tune.Search) map[string]any {
	values := map[string]any{}
	var fields any
	if err := json.Unmarshal(j.Canonical(), &fields); err != nil {
		return values // it is always valid
	}
	for i, name := range s.ShortNames() {
		if x := fieldAt(fields, s.Params[i].Name); x != nil {
			values[name] = x
		}
	}
	return values
}

// fieldAt returns the field with a name such as model[1].dense.units, nil if there is none.
func fieldAt(fields any, name string) any {
	for _, part := range strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(".[]", r) }) {
		switch in := fields.(type) {
		case map[string]any:
			fields = in[part]
		case []any:
			i, err := strconv.Atoi(part)
			if err != nil || i < 0 || i >= len(in) {
				return nil
			}
			fields = in[i]
		default:
			return nil
		}
	}
	return fields
}

// Value is the text of a parameter's value. In JSON, numbers are numbers.
type Value string

// MarshalJSON implements json.Marshaler.
func (v Value) MarshalJSON() ([]byte, error) { return json.Marshal(v.Cell()) }

// Cell returns the value for a table. Numbers keep all digits.
func (v Value) Cell() any {
	switch {
	case v == "":
		return nil
	case json.Valid([]byte(v)) && v != "null" && v[0] != '[' && v[0] != '{':
		return json.RawMessage(v)
	}
	return string(v)
}
