package tune

import "slices"

// This file lets a search continue after its ranges were edited, for example after a choice was added.

// Carry returns the values with which s has the job that an earlier search has with the values v. It returns nil if the
// ranges and constraints of s exclude that job, or if the two searches sample, score or prune their trials differently.
// Both searches must be pinned to the same numerics version.
func (s *Search) Carry(earlier *Search, v Values) Values {
	sameScores := s.Objective == earlier.Objective && s.Stop == earlier.Stop
	sameSampling := s.Method == earlier.Method && s.Lag == earlier.Lag && s.Seed == earlier.Seed
	if !sameScores || !sameSampling {
		return nil
	}
	carried := Values{}
	for i := range s.Params {
		p := &s.Params[i]
		if !p.Active(carried) {
			continue
		}
		x, had := v[p.Name]
		if !had {
			return nil
		}
		if p.Kind == Choice {
			x = p.placeOf(earlier.param(p.Name), x)
		}
		if x < p.Min || x > p.Max {
			return nil
		}
		carried[p.Name] = x
	}
	before, errBefore := earlier.Job(v)
	after, errAfter := s.Job(carried)
	if errBefore != nil || errAfter != nil || s.Allows(carried) != nil {
		return nil
	}
	if !slices.Equal(before.Canonical(), after.Canonical()) {
		return nil
	}
	return carried
}

// placeOf returns the index of the choice that has the value x in an earlier form of the parameter. If no choice has
// that label, it returns x, since labels become longer when a similar choice is added.
func (p *Param) placeOf(earlier *Param, x float64) float64 {
	if place, found := p.parse(earlier.Text(x)); found {
		return place
	}
	return x
}

// Fix gives the first trials the values that [Search.Carry] has returned for them, instead of sampled ones. A nil
// element leaves its trial to the sampler. No other trial gets any of these values. All workers of a search must fix
// the same values.
func (s *Search) Fix(values []Values) { s.fixed = values }
