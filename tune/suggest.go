package tune

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/sys/bridge"
)

// methodNames returns the names of the samplers.
func methodNames() []string {
	return []string{
		"auto",   // gp for the first 200 trials, then tpe
		"gp",     // Bayesian optimization with a Gaussian process, after a few halton trials
		"tpe",    // a tree-structured Parzen estimator, after a few halton trials
		"halton", // quasi-random search, which covers the space more evenly than random search
		"random", // random search
		"grid",   // grid search in random order; a range without step contributes 10 values
	}
}

// startupTrials is the number of results that a surrogate model needs.
const startupTrials = 5

// manyTrials is the number of trials beyond which fitting a Gaussian process is too slow.
const manyTrials = 200

// Suggest returns the values of trial t, or nil if earlier trials have exhausted the search space. It uses only the results that
// [Search.Needs] lists, and panics if one is missing. Results of other earlier trials do not change the suggestion; they only
// save recomputing those trials' values.
func (s *Search) Suggest(t int, earlier []Result) Values {
	results := byTrial(earlier)
	if wait := missing(s.Needs(t), results); len(wait) > 0 {
		panic(fmt.Sprintf("tune: cannot suggest trial %d: missing the results of %v", t, wait))
	}
	scores := s.scores(t, results)
	h := &history{taken: map[string]bool{}}
	for _, v := range bridge.Of(s).Fixed {
		h.taken[s.key(v)] = true
	}
	for i := range t {
		v := results[i].Values
		if v == nil {
			h.scores = scores[:max(0, min(i-s.Lag+1, len(scores)))]
			v = s.next(i, h)
		}
		h.values = append(h.values, v)
		h.taken[s.key(v)] = true
	}
	h.scores = scores
	return s.next(t, h)
}

func byTrial(results []Result) map[int]Result {
	of := make(map[int]Result, len(results))
	for _, r := range results {
		of[r.Trial] = r
	}
	return of
}

// history is the input of a suggestion.
type history struct {
	values []Values        // of all earlier trials; nil once the space is exhausted
	taken  map[string]bool // their keys
	scores []float64       // of a prefix of the trials; lower is better, +Inf if a trial has no score
}

// scores returns the scores of the trials that Suggest(t, ...) needs.
func (s *Search) scores(t int, results map[int]Result) []float64 {
	needs := s.Needs(t)
	out := make([]float64, len(needs))
	for i, n := range needs {
		r := results[n.Trial]
		score, ok := s.bestWithin(r, n.Epochs)
		if (r.Saved > 0 || r.RestoredBase) && n.Epochs == s.Epochs { // at an earlier rung, another worker may only know the trial as paused
			score = r.Score
		}
		out[i] = s.cost(score)
		if !ok {
			out[i] = math.Inf(1)
		}
	}
	return out
}

// Best returns the best value of a learning curve, or false if there is none.
func (o Objective) Best(curve []float64) (best float64, ok bool) {
	for _, x := range curve {
		if !math.IsNaN(x) && (!ok || o.Better(x, best)) {
			best, ok = x, true
		}
	}
	return best, ok
}

// method returns the sampler for trial t. Halving uses no surrogate model: it has many trials, scored after few epochs.
func (s *Search) method(t int) string {
	switch {
	case s.Method != "auto" && s.Method != "":
		return s.Method
	case s.halves():
		return "halton"
	case t > manyTrials:
		return "tpe"
	}
	return "gp"
}

// models reports whether suggestions depend on the results of earlier trials.
func (s *Search) models() bool { return s.method(0) == "gp" || s.method(0) == "tpe" }

// next returns feasible, untried values for trial t, or nil if there are none.
func (s *Search) next(t int, h *history) Values {
	if fixed := bridge.Of(s).Fixed; t < len(fixed) && fixed[t] != nil {
		return fixed[t]
	}
	if v := s.defaults(); t == 0 && v != nil {
		return v
	}
	fits := func(v Values) bool { return !h.taken[s.key(v)] && s.Allows(v) == nil }
	method := s.method(t)
	if s.models() && len(finiteOnes(h.scores)) >= startupTrials {
		propose := s.gp
		if method == "tpe" {
			propose = s.tpe
		}
		for _, p := range propose(t, h) {
			if fits(p.Values) {
				return p.Values
			}
		}
	}
	if method != "random" && method != "grid" {
		if v := s.halton(t); fits(v) {
			return v
		}
	}
	built := 0
	for attempt := range maxDrawn {
		v := s.random(t, attempt)
		if fits(v) {
			return v
		}
		if s.meets(v, 0) == nil { // a violated constraint is cheap to detect
			built++
		}
		if built == tries {
			break
		}
	}
	return s.rest(fits)
}

// key returns a string that is unique for a set of values.
func (s *Search) key(v Values) string {
	out := make([]byte, 0, 8*len(s.Params))
	for i := range s.Params {
		x, ok := v[s.Params[i].Name]
		if !ok {
			x = math.NaN()
		}
		out = binary.LittleEndian.AppendUint64(out, math.Float64bits(x))
	}
	return string(out)
}

// random returns uniformly random values, on the grid for the method grid. attempt distinguishes the draws of one trial.
func (s *Search) random(t, attempt int) Values {
	return s.pick(func(i int) float64 {
		u := rng.Unit64(rng.New(s.Seed, rng.Tune, uint64(t), uint64(i), uint64(attempt)).Uint64(0))
		if s.Method == "grid" && s.Params[i].coarse() {
			u = gridPlace(int(u * gridLevels))
		}
		return u
	})
}

// pick returns the value at a position in [0, 1] for each active parameter.
func (s *Search) pick(place func(i int) float64) Values {
	return s.assign(func(i int, p *Param) float64 { return p.value(place(i)) })
}

// assign returns a value for each parameter that is active with the values before it.
func (s *Search) assign(value func(i int, p *Param) float64) Values {
	v := Values{}
	for i := range s.Params {
		if p := &s.Params[i]; p.Active(v) {
			v[p.Name] = value(i, p)
		}
	}
	return v
}

// gridLevels is the number of grid values of a range without step, as in Keras Tuner.
const gridLevels = 10

// gridPlace returns the position of a grid value in [0, 1].
func gridPlace(i int) float64 { return float64(i) / (gridLevels - 1) }

// coarse reports whether the grid contains only some of a parameter's values.
func (p *Param) coarse() bool {
	n := p.Levels()
	return n == 0 || p.Kind == Integer && p.Step == 0 && n > gridLevels
}

// maxGrid bounds the combinations that are tried.
const maxGrid = 100_000

// rest returns the first feasible, untried combination, or nil. It is used when the space is nearly exhausted and random draws
// miss what is left. Parameters with too many values are restricted to the grid.
func (s *Search) rest(fits func(Values) bool) Values {
	v, left := Values{}, maxGrid
	var complete func(i int) bool // tries all values of parameter i and those after it
	complete = func(i int) bool {
		if i == len(s.Params) {
			left--
			return fits(v)
		}
		p := &s.Params[i]
		if !p.Active(v) {
			return complete(i + 1)
		}
		for _, x := range p.spread(s.Method == "grid") {
			v[p.Name] = x
			if left > 0 && complete(i+1) {
				return true
			}
		}
		delete(v, p.Name)
		return false
	}
	if !complete(0) {
		return nil
	}
	return v
}

// spread returns all values of a parameter, or those of the grid.
func (p *Param) spread(grid bool) (out []float64) {
	n := p.Levels()
	if n == 0 || n > maxGrid || grid && p.coarse() {
		for i := range gridLevels {
			out = append(out, p.value(gridPlace(i)))
		}
		return slices.Compact(out)
	}
	for i := range n {
		out = append(out, p.level(i))
	}
	return out
}
