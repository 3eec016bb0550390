package tune

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Methods returns the names that the field method may have.
func Methods() []string {
	return []string{
		"auto",   // gp for the first 200 trials, then tpe
		"gp",     // a Gaussian process, after a few trials of halton
		"tpe",    // a tree-structured Parzen estimator, after a few trials of halton
		"halton", // values that fill the space more evenly than random ones
		"random", // random values
		"grid",   // every combination, in random order; 10 values of a range without step
	}
}

// begun is the number of results that a model needs.
const begun = 5

// manyTrials is the number of trials after which the model of a Gaussian process takes too long.
const manyTrials = 200

// Suggest returns the values of trial t, and nil if all that the space has are in earlier trials. Of the results it uses those
// that [Search.Needs] names, which have to be there; others change nothing. If the values of other earlier trials are among
// the results, it need not compute them again.
func (s *Search) Suggest(t int, earlier []Result) Values {
	results := byTrial(earlier)
	if wait := missing(s.Needs(t), results); len(wait) > 0 {
		panic(fmt.Sprintf("tune: trial %d is suggested without the results of %v", t, wait))
	}
	scores := s.scores(t, results)
	h := &history{taken: map[string]bool{}}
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

// history is what a suggestion is made from.
type history struct {
	values []Values        // of all earlier trials; nil after the end of the space
	taken  map[string]bool // their keys
	scores []float64       // of the first of them, less is better; +Inf if the trial has none
}

// scores returns the scores of the trials that Suggest(t, ...) needs.
func (s *Search) scores(t int, results map[int]Result) []float64 {
	needs := s.Needs(t)
	out := make([]float64, len(needs))
	for i, n := range needs {
		r := results[n.Trial]
		score, ok := s.Objective.Best(r.Curve[:min(len(r.Curve), n.Epochs)])
		switch {
		case r.State == Failed || !ok:
			out[i] = math.Inf(1)
		case s.Objective.Maximize:
			out[i] = -score
		default:
			out[i] = score
		}
	}
	return out
}

// Best returns the best number of a curve, and false if there is none.
func (o Objective) Best(curve []float64) (best float64, ok bool) {
	for _, x := range curve {
		if !math.IsNaN(x) && (!ok || o.Better(x, best)) {
			best, ok = x, true
		}
	}
	return best, ok
}

// method returns the method of trial t. Halving needs no model: it has many trials, and their scores are of few epochs.
func (s *Search) method(t int) string {
	switch {
	case s.Method != "auto" && s.Method != "":
		return s.Method
	case s.Stop == "halving" || s.Stop == "hyperband":
		return "halton"
	case t > manyTrials:
		return "tpe"
	}
	return "gp"
}

// models reports whether trials are suggested by the results of earlier ones.
func (s *Search) models() bool { return s.method(0) == "gp" || s.method(0) == "tpe" }

// next returns values for trial t that are allowed and new, and nil if there are none.
func (s *Search) next(t int, h *history) Values {
	fits := func(v Values) bool { return !h.taken[s.key(v)] && s.Allows(v) == nil }
	method := s.method(t)
	if s.models() && len(finiteOnes(h.scores)) >= begun {
		propose := s.gp
		if method == "tpe" {
			propose = s.tpe
		}
		for _, v := range propose(t, h) {
			if fits(v) {
				return v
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
		if s.meets(v, 0) == nil { // else it has cost little time
			built++
		}
		if built == tries {
			break
		}
	}
	return s.rest(fits)
}

// key is different for different values.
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

// random returns values that are evenly spread, with the method grid of those on the grid. attempt tells apart several of one
// trial.
func (s *Search) random(t, attempt int) Values {
	return s.pick(func(i int) float64 {
		u := rng.Unit64(rng.New(s.Seed, rng.Tune, uint64(t), uint64(i), uint64(attempt)).Uint64(0))
		if s.Method == "grid" && s.Params[i].coarse() {
			u = gridPlace(int(u * gridLevels))
		}
		return u
	})
}

// pick returns the values at a place in [0, 1] for each parameter that the trial has.
func (s *Search) pick(place func(i int) float64) Values {
	v := Values{}
	for i := range s.Params {
		if p := &s.Params[i]; p.Active(v) {
			v[p.Name] = p.value(place(i))
		}
	}
	return v
}

// gridLevels is the number of values that the grid has of a range without step, as in Keras Tuner.
const gridLevels = 10

// gridPlace returns the place in [0, 1] of one of them.
func gridPlace(i int) float64 { return float64(i) / (gridLevels - 1) }

// coarse reports whether the grid has only some values of a parameter.
func (p *Param) coarse() bool {
	n := p.Levels()
	return n == 0 || p.Kind == Integer && p.Step == 0 && n > gridLevels
}

// maxGrid bounds the combinations that are tried.
const maxGrid = 100_000

// rest returns the first combination that fits, and nil if there is none. It is for the end of a space, where random values
// don't find what is left. Of a parameter with too many values it takes those of the grid.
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
			if v[p.Name] = x; left > 0 && complete(i+1) {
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
