package tune

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Effect is the marginal effect of a parameter on the score, averaged over all other parameters.
type Effect struct {
	Param      string
	Importance float64 // the fraction of the score's variance explained by this parameter alone, from 0 to 1
	Values     []float64
	Scores     []float64 // the expected score at each of Values
}

const (
	effectValues  = 24  // maximum number of values evaluated per parameter
	effectSamples = 128 // samples of the other parameters at each value
	leastResults  = 8   // minimum number of results for a meaningful estimate
)

// Effects returns the effect of each parameter, sorted by importance, or nil if there are too few results.
//
// Samplers try good values more often, so averages over the trials would be biased. Instead, a random forest is fitted to the
// scores and its predictions are averaged over the search space (functional ANOVA; Hutter, Hoos, Leyton-Brown 2014).
// Interactions between parameters do not count toward any importance.
func (s *Search) Effects(results []Result) []Effect {
	var x [][]float64
	var y []float64
	worst := s.Fence(results)
	for _, r := range results {
		if r.State == Paused || r.State != Failed && !finite(r.Score) {
			continue
		}
		score := r.Score
		if r.State == Failed || s.Objective.Better(worst, score) {
			score = worst
		}
		x, y = append(x, s.point(r.Values)), append(y, score)
	}
	if len(x) < leastResults {
		return nil
	}
	model := grow(x, y)
	all := make([]float64, 0, 4*effectSamples)
	for i := range cap(all) {
		all = append(all, model.at(s.point(s.drawn(i, "", 0))))
	}
	total := variance(all)
	effects := make([]Effect, 0, len(s.Params))
	for i := range s.Params {
		p := &s.Params[i]
		e := Effect{Param: p.Name}
		active := 0.0
		for _, v := range p.across() {
			sum, n := 0.0, 0
			for i := range effectSamples {
				if drawn := s.drawn(i, p.Name, v); p.Active(drawn) {
					sum += model.at(s.point(drawn))
					n++
				}
			}
			if n > 0 {
				e.Values, e.Scores = append(e.Values, v), append(e.Scores, sum/float64(n))
				active = float64(n) / effectSamples
			}
		}
		if total > 0 {
			e.Importance = min(1, active*variance(e.Scores)/total)
		}
		effects = append(effects, e)
	}
	slices.SortStableFunc(effects, func(a, b Effect) int { return cmp.Compare(b.Importance, a.Importance) })
	return effects
}

// Fence returns Tukey's fence on the bad side, 1.5 interquartile ranges beyond the quartile. Worse scores are outliers: a few
// diverged trials would otherwise dominate the rest.
func (s *Search) Fence(results []Result) float64 {
	var scores []float64 // lower is better
	for _, r := range results {
		if r.State != Failed && r.State != Paused && finite(r.Score) {
			scores = append(scores, s.cost(r.Score))
		}
	}
	if len(scores) == 0 {
		return 0
	}
	slices.Sort(scores)
	quarter, last := (len(scores)-1)/4, len(scores)-1
	fence := scores[last-quarter] + float64(1.5*(scores[last-quarter]-scores[quarter]))
	return s.cost(min(fence, scores[last]))
}

// cost converts a score to a value to minimize. It is its own inverse.
func (s *Search) cost(score float64) float64 {
	if s.Objective.Maximize {
		return -score
	}
	return score
}

// point returns values as a point with a coordinate for each parameter, negative for those that are absent.
func (s *Search) point(v Values) []float64 {
	at := make([]float64, len(s.Params))
	for i := range s.Params {
		at[i] = -1
		if x, ok := v[s.Params[i].Name]; ok {
			at[i] = s.Params[i].unit(x)
		}
	}
	return at
}

// drawn returns quasi-random point i, with one parameter set to fixed. Only that parameter and its dependents vary with fixed.
func (s *Search) drawn(i int, fixed string, value float64) Values {
	return s.assign(func(k int, p *Param) float64 {
		if p.Name == fixed {
			return value
		}
		return p.value(rng.Unit64(rng.New(1, rng.Tune, uint64(i), uint64(k), 0).Uint64(0)))
	})
}

// across returns values over the whole range of the parameter, in ascending order.
func (p *Param) across() []float64 {
	n := p.Levels()
	if n == 0 || n > effectValues {
		n = effectValues
	}
	var values []float64
	for i := range n {
		values = append(values, p.value((float64(i)+0.5)/float64(n)))
	}
	return slices.Compact(values)
}

func variance(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	sum, squares := 0.0, 0.0
	for _, v := range x {
		sum += v
	}
	mean := sum / float64(len(x))
	for _, v := range x {
		squares += float64((v - mean) * (v - mean))
	}
	return squares / float64(len(x))
}
