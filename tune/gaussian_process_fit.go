package tune

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// The length scales and variances are maximum a posteriori estimates. They are optimized in log space: one inverse squared
// length scale per parameter, the signal variance and the noise variance.

const (
	leastNoise = 1e-6
	fitSteps   = 40
)

// fit estimates the length scales and variances.
func (m *model) fit() bool {
	d := len(m.nominal)
	at := make([]float64, d+2)
	at[d+1] = fmath.Log(1e-3)
	squares := m.squares()
	objective := func(x []float64) (float64, []float64) { return m.misfit(x, squares) }
	m.set(minimize(objective, at, fitSteps))
	return m.solve()
}

func (m *model) set(logs []float64) {
	d := len(m.nominal)
	m.inverseSquares = make([]float64, d)
	for i := range m.inverseSquares {
		m.inverseSquares[i] = fmath.Exp(logs[i])
	}
	m.scale, m.noise = fmath.Exp(logs[d]), leastNoise+fmath.Exp(logs[d+1])
}

// squares returns the squared distances of all trials, for each parameter.
func (m *model) squares() []triangle {
	out := make([]triangle, len(m.nominal))
	for p := range out {
		out[p] = make(triangle, len(m.x))
		for i := range m.x {
			out[p][i] = make([]float64, i+1)
			for j := range i {
				out[p][i][j] = m.square(p, m.x[i][p], m.x[j][p])
			}
		}
	}
	return out
}

// covariances returns the noise-free covariance matrix of the trials, and the kernel's derivatives.
func (m *model) covariances(squares []triangle) (k, slopes triangle) {
	k, slopes = make(triangle, len(m.x)), make(triangle, len(m.x))
	for i := range k {
		k[i], slopes[i] = make([]float64, i+1), make([]float64, i+1)
		for p, w := range m.inverseSquares {
			addScaled(k[i], w, squares[p][i])
		}
		for j, square := range k[i] {
			value, slope := matern(square)
			k[i][j], slopes[i][j] = float64(m.scale*value), float64(m.scale*slope)
		}
	}
	return k, slopes
}

// solve computes what predict needs.
func (m *model) solve() bool {
	k, _ := m.covariances(m.squares())
	for i := range k {
		if i < m.known {
			k[i][i] += m.noise
		} else {
			k[i][i] += leastNoise
		}
	}
	l, ok := cholesky(k)
	if !ok {
		return false
	}
	m.inv = l.inverse()
	m.alpha = m.inv.transposedTimes(m.inv.times(m.y))
	return true
}

// misfit returns the negative log posterior of the length scales and variances, and its gradient.
func (m *model) misfit(logs []float64, squares []triangle) (float64, []float64) {
	m.set(logs)
	k, slopes := m.covariances(squares)
	noisy := make(triangle, len(k))
	for i := range k {
		noisy[i] = append([]float64(nil), k[i]...)
		noisy[i][i] += m.noise
	}
	l, ok := cholesky(noisy)
	if !ok {
		return math.Inf(1), nil
	}
	inv := l.inverse()
	white := inv.times(m.y)
	alpha := inv.transposedTimes(white)
	value := dot(white, white) / 2
	for i := range l {
		value += fmath.Log(l[i][i])
	}

	// ∂/∂φ = ½ Σ (K⁻¹ − α·αᵀ) ∘ ∂K/∂φ, in which each off-diagonal entry appears twice.
	weights := inv.gram()
	trace := 0.0
	for i := range weights {
		addScaled(weights[i], -alpha[i], alpha[:i+1])
		trace += weights[i][i]
		weights[i][i] /= 2
	}
	d := len(m.inverseSquares)
	gradient := make([]float64, d+2)
	weighted := make([]float64, len(k))
	for i := range k {
		gradient[d] += dot(weights[i], k[i])
		for j := range weights[i] {
			weighted[j] = float64(weights[i][j] * slopes[i][j])
		}
		for p := range m.inverseSquares {
			gradient[p] += dot(weighted[:i+1], squares[p][i])
		}
	}
	for p, w := range m.inverseSquares {
		gradient[p] = float64(gradient[p] * w)
	}
	gradient[d+1] = float64(trace / 2 * (m.noise - leastNoise))
	return m.prior(value, gradient)
}

// prior adds the negative log prior of the length scales and variances.
func (m *model) prior(value float64, gradient []float64) (float64, []float64) {
	for p, w := range m.inverseSquares { // neither flat nor rough
		value += 0.1/w + float64(0.1*w)
		gradient[p] += float64(0.1*w) - 0.1/w
	}
	d := len(m.inverseSquares)
	value += m.scale - fmath.Log(m.scale) // gamma(2, 1)
	gradient[d] += m.scale - 1
	noise := m.noise - leastNoise
	value += float64(30*noise) - float64(0.1*fmath.Log(noise)) // gamma(1.1, 30)
	gradient[d+1] += float64(30*noise) - 0.1
	return value, gradient
}

// minimize minimizes f by BFGS, starting at x, and returns the best point.
func minimize(f func([]float64) (float64, []float64), x []float64, steps int) []float64 {
	n := len(x)
	value, gradient := f(x)
	if gradient == nil {
		return x
	}
	h := make([][]float64, n) // the inverse Hessian approximation
	reset := func() {
		for i := range h {
			h[i] = make([]float64, n)
			h[i][i] = 1
		}
	}
	reset()
	for range steps {
		direction, slope := make([]float64, n), 0.0
		for i := range direction {
			direction[i] = -dot(h[i], gradient)
			slope += float64(direction[i] * gradient[i])
		}
		if !(slope < -1e-8) {
			break
		}
		length := 1.0
		for _, d := range direction {
			length = min(length, 2/math.Abs(d)) // at most e² at a time
		}
		next, nextValue, nextGradient := []float64(nil), 0.0, []float64(nil)
		for range 12 {
			next = append([]float64(nil), x...)
			addScaled(next, length, direction)
			for i := range next {
				next[i] = max(-16, min(16, next[i]))
			}
			nextValue, nextGradient = f(next)
			if nextGradient != nil && nextValue <= value+float64(1e-4*length*slope) {
				break
			}
			length /= 3
			nextGradient = nil
		}
		if nextGradient == nil {
			break
		}
		update(h, x, next, gradient, nextGradient)
		done := value-nextValue < 1e-5
		x, value, gradient = next, nextValue, nextGradient
		if done {
			break
		}
	}
	return x
}

// update applies one BFGS update to the inverse Hessian.
func update(h [][]float64, x, next, gradient, nextGradient []float64) {
	n := len(x)
	s, y := make([]float64, n), make([]float64, n)
	for i := range s {
		s[i], y[i] = next[i]-x[i], nextGradient[i]-gradient[i]
	}
	sy := dot(s, y)
	if sy < 1e-10 {
		return
	}
	hy := make([]float64, n)
	for i := range hy {
		hy[i] = dot(h[i], y)
	}
	yhy := dot(y, hy)
	for i := range h {
		for j := range h[i] {
			h[i][j] += float64(float64((1+yhy/sy)*s[i])*s[j])/sy - float64(float64(hy[i]*s[j])+float64(s[i]*hy[j]))/sy
		}
	}
}
