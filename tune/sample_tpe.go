package tune

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// The tree-structured Parzen estimator (Bergstra et al.: "Algorithms for hyper-parameter optimization", 2011) splits the
// trials into good and bad ones, and fits a kernel density estimate to each set. It proposes points that are likely under the
// good density and unlikely under the bad one.
//
// Each kernel is a product over all parameters (Falkner et al.: "BOHB", 2018), so the estimate captures interactions. A
// parameter that is inactive in a trial is uniform under that trial's kernel.

const (
	tpeCandidates = 48
	tpeWidth      = 0.2 // kernel bandwidth, scaled by the number of kernels and parameters
)

// density is a mixture of kernels and a uniform prior.
type density struct {
	search *Search
	at     []Values
	width  float64
}

func (s *Search) density(at []Values) *density {
	n := float64(len(at) + 1)
	width := tpeWidth * fmath.Pow(n, -1/float64(len(s.Params)+4))
	return &density{s, at, max(width, 1/min(100, n+1)/2)}
}

// tpe returns proposals, the best one first.
func (s *Search) tpe(t int, h *history) []proposal {
	var seen []proposal
	for i, y := range h.scores {
		if !math.IsNaN(y) && h.values[i] != nil {
			seen = append(seen, proposal{h.values[i], -y})
		}
	}
	split := min((len(seen)+9)/10, 25)
	var good, bad []Values
	for i, one := range bestFirst(seen) {
		if i < split {
			good = append(good, one.Values)
		} else {
			bad = append(bad, one.Values)
		}
	}
	for _, v := range h.values[len(h.scores):] { // pending trials: the next one should go elsewhere
		if v != nil {
			bad = append(bad, v)
		}
	}
	l, g := s.density(good), s.density(bad)
	out := make([]proposal, tpeCandidates)
	for i := range out {
		v := l.draw(rng.New(s.Seed, rng.Tune, uint64(t), 1<<40, uint64(i)))
		out[i] = proposal{v, l.log(v) - g.log(v)}
	}
	return bestFirst(out)
}

// draw samples from the density.
func (d *density) draw(s rng.Stream) Values {
	var kernel Values // nil for the prior
	if k := int(rng.Unit64(s.Uint64(0)) * float64(len(d.at)+1)); k < len(d.at) {
		kernel = d.at[k]
	}
	return d.search.assign(func(i int, p *Param) float64 {
		u := rng.Unit64(s.Uint64(uint64(2*i + 1)))
		center, there := kernel[p.Name]
		switch stay := d.stay(p); {
		case !there:
			return p.value(u)
		case !p.nominal():
			return p.value(logistic{p.unit(center), d.widthOf(p)}.quantile(u))
		case u < stay:
			return center
		default:
			return p.value((u - stay) / (1 - stay))
		}
	})
}

// log returns the logarithm of the density at v.
func (d *density) log(v Values) float64 {
	sum := 1.0
	for _, at := range d.at {
		product := 1.0
		for i := range d.search.Params {
			p := &d.search.Params[i]
			x, here := v[p.Name]
			center, there := at[p.Name]
			switch {
			case !here || !there:
			case p.nominal():
				stay, n := d.stay(p), float64(len(p.Choices))
				same := 0.0
				if x == center {
					same = float64(stay * n)
				}
				product = float64(product * (1 - stay + same))
			default:
				product = float64(product * logistic{p.unit(center), d.widthOf(p)}.density(p.unit(x)))
			}
		}
		sum += product
	}
	return fmath.Log(sum / float64(len(d.at)+1))
}

// nominal reports whether the parameter is categorical.
func (p *Param) nominal() bool { return p.Kind == Choice && !p.Ordered }

// stay is the probability that a kernel keeps the choice of its trial.
func (d *density) stay(p *Param) float64 {
	n := float64(len(d.at) + 1)
	return n / (n + float64(len(p.Choices)))
}

// widthOf returns the bandwidth for a parameter, which is bounded below for discrete ones.
func (d *density) widthOf(p *Param) float64 {
	if n := p.Levels(); n > 0 {
		return max(d.width, 0.5/float64(n))
	}
	return d.width
}

// logistic is a logistic distribution truncated to [0, 1]. It resembles a normal one but has a closed-form CDF.
type logistic struct{ center, deviation float64 }

func (l logistic) scale() float64 { return l.deviation * 0.5513288954217921 } // √3 / π

// below returns the CDF of the untruncated distribution at x.
func (l logistic) below(x float64) float64 { return 1 / (1 + fmath.Exp((l.center-x)/l.scale())) }

func (l logistic) density(x float64) float64 {
	f := l.below(x)
	return float64(f*(1-f)) / float64(l.scale()*(l.below(1)-l.below(0)))
}

func (l logistic) quantile(u float64) float64 {
	lo, hi := l.below(0), l.below(1)
	f := lo + float64(u*(hi-lo))
	return max(0, min(1, l.center+float64(l.scale()*fmath.Log(f/(1-f)))))
}
