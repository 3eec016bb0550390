package tune

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Effect says how the score depends on a parameter, all others varied over the whole space.
type Effect struct {
	Param      string
	Importance float64 // the share of the score's variance that the parameter explains alone, from 0 to 1
	Values     []float64
	Scores     []float64 // the expected score at each of Values
}

const (
	effectValues  = 24  // of a parameter with more
	effectSamples = 128 // of the other parameters, at each value
	leastResults  = 8   // fewer say nothing
)

// Effects returns the effect of each parameter, the most important first, and nil if there are too few results.
//
// Samplers try good values more often than others, so means over the trials themselves would mislead. Instead a random forest
// learns the score, and its predictions are averaged over the space (functional ANOVA; Hutter, Hoos, Leyton-Brown 2014). What a
// parameter does only together with another is in no importance.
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

// Fence returns the score beyond which results are outliers on the bad side (Tukey): three halves of the distance between the
// quartiles. Few trials that diverged would hide what the others show.
func (s *Search) Fence(results []Result) float64 {
	var scores []float64 // less is better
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

// cost turns a score into a number of which less is better, and back.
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

// drawn returns evenly spread values, the same for equal i but for one parameter, which has the value fixed, and those that
// depend on it.
func (s *Search) drawn(i int, fixed string, value float64) Values {
	v := Values{}
	for k := range s.Params {
		switch p := &s.Params[k]; {
		case !p.Active(v):
		case p.Name == fixed:
			v[p.Name] = value
		default:
			v[p.Name] = p.value(rng.Unit64(rng.New(1, rng.Tune, uint64(i), uint64(k), 0).Uint64(0)))
		}
	}
	return v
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
