package tune

import "math"

// triangle is a lower triangular matrix, row by row.
type triangle [][]float64

// cholesky returns L with L·Lᵀ = a, of which only the lower triangle is read. It fails if a is not positive definite.
func cholesky(a triangle) (triangle, bool) {
	l := make(triangle, len(a))
	for i := range a {
		l[i] = make([]float64, i+1)
		for j := range i {
			l[i][j] = (a[i][j] - dot(l[i][:j], l[j][:j])) / l[j][j]
		}
		d := a[i][i] - dot(l[i][:i], l[i][:i])
		if !(d > 0) {
			return nil, false
		}
		l[i][i] = math.Sqrt(d)
	}
	return l, true
}

// inverse returns L⁻¹.
func (l triangle) inverse() triangle {
	inv := make(triangle, len(l))
	for i := range l {
		inv[i] = make([]float64, i+1)
		for j := range i { // row i of L⁻¹ is −(Σ L[i][j] · row j of L⁻¹) / L[i][i]
			addScaled(inv[i][:j+1], -l[i][j]/l[i][i], inv[j])
		}
		inv[i][i] = 1 / l[i][i]
	}
	return inv
}

// times returns L·x.
func (l triangle) times(x []float64) []float64 {
	out := make([]float64, len(l))
	for i, row := range l {
		out[i] = dot(row, x[:i+1])
	}
	return out
}

// transposedTimes returns Lᵀ·x.
func (l triangle) transposedTimes(x []float64) []float64 {
	out := make([]float64, len(l))
	for i, row := range l {
		addScaled(out[:i+1], x[i], row)
	}
	return out
}

// gram returns the lower triangle of Lᵀ·L.
func (l triangle) gram() triangle {
	out := make(triangle, len(l))
	for i := range out {
		out[i] = make([]float64, i+1)
	}
	for _, row := range l {
		for i, x := range row {
			addScaled(out[i], x, row[:i+1])
		}
	}
	return out
}

// dot returns Σ a[i]·b[i], using four independent accumulators.
func dot(a, b []float64) float64 {
	b = b[:len(a)]
	var s0, s1, s2, s3 float64
	i := 0
	for ; i+4 <= len(a); i += 4 {
		s0 += float64(a[i] * b[i])
		s1 += float64(a[i+1] * b[i+1])
		s2 += float64(a[i+2] * b[i+2])
		s3 += float64(a[i+3] * b[i+3])
	}
	for ; i < len(a); i++ {
		s0 += float64(a[i] * b[i])
	}
	return (s0 + s1) + (s2 + s3)
}

// addScaled adds alpha·s to dst.
func addScaled(dst []float64, alpha float64, s []float64) {
	s = s[:len(dst)]
	for i := range dst {
		dst[i] += float64(alpha * s[i])
	}
}
