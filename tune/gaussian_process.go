package tune

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// model is a Gaussian process surrogate over the scored trials: the scores are a smooth function of the parameters plus
// noise. (Rasmussen and Williams: "Gaussian processes for machine learning", 2006, chapters 2 and 5.)
type model struct {
	values  []Values
	known   int         // number of trials with a score; the rest are pending and come last
	x       [][]float64 // coordinates of the trials
	nominal []bool      // whether each parameter is categorical
	y       []float64   // standardized scores; lower is better

	inverseSquares []float64 // 1 / (length scale)² of each parameter
	scale, noise   float64   // signal and noise variances

	inv   triangle // L⁻¹ of the covariances
	alpha []float64
	least float64 // of y
}

// place returns the coordinates of values in the model. An inactive parameter has the same coordinate in all trials.
func (s *Search) place(v Values) []float64 {
	out := make([]float64, len(s.Params))
	for i := range s.Params {
		p := &s.Params[i]
		x, ok := v[p.Name]
		switch {
		case !ok && p.nominal():
			out[i] = -1
		case !ok:
			out[i] = 0.5
		case p.nominal():
			out[i] = x
		default:
			out[i] = p.unit(x)
		}
	}
	return out
}

// model fits the process to a history. It returns nil if all scores are equal.
func (s *Search) model(h *history) *model {
	m := &model{}
	for i, y := range h.scores {
		if h.values[i] != nil && !math.IsNaN(y) {
			m.values, m.y = append(m.values, h.values[i]), append(m.y, y)
		}
	}
	if !standardize(m.y) {
		return nil
	}
	for i := range s.Params {
		m.nominal = append(m.nominal, s.Params[i].nominal())
	}
	for _, v := range m.values {
		m.x = append(m.x, s.place(v))
	}
	m.known = len(m.y)
	if !m.fit() {
		return nil
	}
	// Pending trials are assumed to end at their predicted mean (the "kriging believer"), and may be the best so far. The
	// expected improvement near them vanishes, so the next trial goes elsewhere.
	expected := *m
	for _, v := range h.values[len(h.scores):] {
		if v != nil {
			x := s.place(v)
			mean, _ := expected.predict(x)
			m.values, m.x, m.y = append(m.values, v), append(m.x, x), append(m.y, mean)
		}
	}
	if len(m.y) > len(expected.y) && !m.solve() {
		return nil
	}
	m.least = slices.Min(m.y)
	return m
}

// standardize scales the scores to mean 0 and standard deviation 1. Failed trials get the worst score.
func standardize(y []float64) bool {
	worst, ok := Objective{Maximize: true}.Best(finiteOnes(y))
	if !ok {
		return false
	}
	for i := range y {
		y[i] = min(y[i], worst)
	}
	warp(y)
	n, mean, square := float64(len(y)), 0.0, 0.0
	for _, x := range y {
		mean += x / n
	}
	for _, x := range y {
		square += float64((x-mean)*(x-mean)) / n
	}
	if !(square > 0) {
		return false
	}
	for i := range y {
		y[i] = (y[i] - mean) / math.Sqrt(square)
	}
	return true
}

func finiteOnes(y []float64) []float64 {
	return slices.DeleteFunc(slices.Clone(y), func(x float64) bool { return !finite(x) })
}

// warp compresses bad scores, so that the differences between good ones dominate.
func warp(y []float64) {
	sorted := slices.Sorted(slices.Values(y))
	least, middle := sorted[0], sorted[len(sorted)/2]
	if spread := middle - least; spread > 0 {
		for i := range y {
			y[i] = fmath.Log(1 + (y[i]-least)/spread)
		}
	}
}

// best returns the n trials with the best scores.
func (m *model) best(n int) []int {
	order := make([]int, len(m.y))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(m.y[a], m.y[b]) })
	return order[:min(n, len(order))]
}

// square returns the squared distance between two points along one parameter.
func (m *model) square(p int, a, b float64) float64 {
	switch {
	case !m.nominal[p]:
		return float64((a - b) * (a - b))
	case a != b:
		return 1
	}
	return 0
}

// matern is the Matérn kernel with ν = 5/2 for a squared distance, and its derivative.
func matern(square float64) (k, slope float64) {
	r := math.Sqrt(5 * square)
	e := fmath.Exp(-r)
	return float64((1 + r + float64(r*r)/3) * e), float64(-5.0 / 6 * (1 + r) * e)
}

// predict returns the posterior mean and variance at a point.
func (m *model) predict(x []float64) (mean, variance float64) {
	k := make([]float64, len(m.x))
	for i, at := range m.x {
		square := 0.0
		for p, w := range m.inverseSquares {
			square += float64(w * m.square(p, x[p], at[p]))
		}
		value, _ := matern(square)
		k[i] = float64(m.scale * value)
	}
	explained := m.inv.times(k)
	return dot(k, m.alpha), max(m.scale-dot(explained, explained), 1e-12)
}

// near reports whether two points are within a hundredth of each range of each other.
func (m *model) near(a, b []float64) bool {
	for p := range a {
		if m.square(p, a[p], b[p]) > 1e-4 {
			return false
		}
	}
	return true
}

// gain returns the log expected improvement at a point. There is no improvement near a pending trial.
func (m *model) gain(x []float64) float64 {
	if slices.ContainsFunc(m.x[m.known:], func(running []float64) bool { return m.near(x, running) }) {
		return math.Inf(-1)
	}
	mean, variance := m.predict(x)
	deviation := math.Sqrt(variance)
	return fmath.Log(deviation) + logImprovement((m.least-mean)/deviation)
}

// logImprovement returns log(φ(z) + z·Φ(z)) for the normal density φ and its integral Φ.
func logImprovement(z float64) float64 {
	const logRoot = 0.9189385332046727 // log √(2π)
	x := math.Abs(z)
	logDensity := -float64(float64(x*x)/2) - logRoot
	if x > 30 && z < 0 {
		return logDensity - 2*fmath.Log(x)
	}
	tail := float64(x * mills(x))
	if z < 0 {
		return logDensity + fmath.Log(max(1-tail, 1e-9))
	}
	return fmath.Log(z + float64(fmath.Exp(logDensity)*(1-tail)))
}

// mills returns (1 − Φ(x)) / φ(x) for x ≥ 0, with a relative error below 1.2e-7 (Press et al.: "Numerical recipes", erfcc).
func mills(x float64) float64 {
	t := 1 / (1 + x/(2*math.Sqrt2))
	sum := 0.0
	for _, c := range []float64{0.17087277, -0.82215223, 1.48851587, -1.13520398, 0.27886807, -0.18628806, 0.09678418, 0.37409196, 1.00002368, -1.26551223} {
		sum = c + float64(t*sum)
	}
	return float64(1.2533141373155003 * float64(t*fmath.Exp(sum))) // √(π/2)
}
