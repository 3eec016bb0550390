package tune

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// gp proposes the points with the highest expected improvement under a Gaussian process (Jones et al.: "Efficient global
// optimization of expensive black-box functions", 1998). The best proposal is first.
func (s *Search) gp(t int, h *history) []proposal {
	m := s.model(h)
	if m == nil {
		return nil
	}
	c := &climber{s: s, m: m, stream: rng.New(s.Seed, rng.Tune, uint64(t), 1<<41, 0)}
	starts := make([]proposal, 0, acquireStarts)
	for i := range acquireRandom {
		starts = append(starts, c.judge(s.random(t, 1000+i)))
	}
	for _, i := range m.best(5) {
		for range 40 {
			starts = append(starts, c.judge(c.near(m.values[i], 0.1)))
		}
	}
	starts = bestFirst(starts)[:acquireStarts]
	for i := range starts {
		starts[i] = c.climb(starts[i])
	}
	return bestFirst(starts)
}

const (
	acquireRandom = 500 // random candidates for maximizing the acquisition function
	acquireStarts = 8   // best candidates from which a local search starts
	acquireSteps  = 150 // steps of a local search, plus 50 per parameter
)

// proposal is a candidate with its merit. For gp, that is the logarithm of its expected improvement.
type proposal struct {
	Values
	gain float64
}

// bestFirst sorts proposals in place.
func bestFirst(all []proposal) []proposal {
	slices.SortStableFunc(all, func(a, b proposal) int { return cmp.Compare(b.gain, a.gain) })
	return all
}

// climber maximizes the expected improvement by hill climbing.
type climber struct {
	s      *Search
	m      *model
	stream rng.Stream
	drawn  uint64
}

func (c *climber) unit() float64 {
	c.drawn++
	return rng.Unit64(c.stream.Uint64(c.drawn))
}

func (c *climber) judge(v Values) proposal { return proposal{v, c.m.gain(c.s.place(v))} }

// climb perturbs the values and keeps improvements. The step size grows after a success and shrinks after a failure, so that
// one step in five succeeds (Rechenberg's rule).
func (c *climber) climb(p proposal) proposal {
	width := 0.1
	for range acquireSteps + 50*len(c.s.Params) {
		if next := c.judge(c.near(p.Values, width)); next.gain > p.gain {
			p, width = next, min(width*1.5, 0.5)
		} else {
			width = max(width*0.9, 1e-6)
		}
	}
	return p
}

// near returns values that differ from v in some parameters, by about width.
func (c *climber) near(v Values, width float64) Values {
	n, only := len(c.s.Params), -1
	if c.unit() < 0.3 {
		only = int(c.unit() * float64(n))
	}
	return c.s.assign(func(i int, p *Param) float64 {
		switch x, had := v[p.Name]; {
		case had && only >= 0 && only != i:
			return x
		case had && !p.nominal():
			return c.step(p, x, width)
		case !had || only == i || c.unit() < 1/float64(2*n):
			return p.value(c.unit())
		default:
			return x
		}
	})
}

// step perturbs a number. A discrete parameter with few values moves by at least one level, if at all.
func (c *climber) step(p *Param, x, width float64) float64 {
	by := float64(2*width) * (c.unit() + c.unit() + c.unit() - 1.5) // a product times 2 would be fused
	if n := p.Levels(); n > 0 && n < 1000 && math.Abs(by) < 0.5/float64(n) {
		switch u := c.unit(); {
		case u < 0.25:
			by = -1 / float64(n)
		case u < 0.5:
			by = 1 / float64(n)
		default:
			return x
		}
	}
	return p.value(max(0, min(1, p.unit(x)+by)))
}
