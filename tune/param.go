package tune

import (
	"math"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// Samplers work in the unit interval. A log-scale parameter is mapped through its logarithm, and each value of a discrete
// parameter to the centre of its bin in [0, 1].

// Levels returns the number of values of the parameter, or 0 if it is continuous.
func (p *Param) Levels() int {
	switch {
	case p.Kind == Choice:
		return len(p.Choices)
	case p.Step > 0 && p.Log:
		n := 1
		for x := p.Min; n < maxLevels && x*p.Step <= p.Max*(1+1e-12); n++ {
			x = float64(x * p.Step)
		}
		return n
	case p.Step > 0:
		return int(min((p.Max-p.Min)/p.Step+1e-9, maxLevels)) + 1
	case p.Kind == Integer:
		return int(min(p.Max-p.Min, maxLevels)) + 1
	}
	return 0
}

// maxLevels bounds the number of distinct values.
const maxLevels = 1 << 30

// level returns the value of a number in [0, Levels()).
func (p *Param) level(i int) float64 {
	switch {
	case p.Kind == Choice:
		return float64(i)
	case p.Step > 0 && p.Log:
		x := p.Min
		for range i {
			x = float64(x * p.Step)
		}
		return p.exact(x)
	case p.Step > 0:
		return p.exact(p.Min + float64(float64(i)*p.Step))
	}
	return p.Min + float64(i)
}

// exact removes floating-point rounding error from a decimal number, so that 0.1 + 2·0.1 is 0.3.
func (p *Param) exact(x float64) float64 {
	if p.Kind == Integer {
		return math.Round(x)
	}
	return digits(x, 12)
}

// digits rounds to a number of significant digits, so that job files are readable and round-trip exactly.
func digits(x float64, n int) float64 {
	y, err := strconv.ParseFloat(strconv.FormatFloat(x, 'g', n, 64), 64)
	if err != nil {
		panic("tune: " + err.Error()) // x is finite
	}
	return y
}

// value maps a position in [0, 1] to a value.
func (p *Param) value(u float64) float64 {
	if p.Log && p.Step == 0 {
		lo, hi := p.logs()
		x := fmath.Exp(lo + float64(u*(hi-lo)))
		if p.Kind == Integer {
			x = math.Round(x)
		}
		return max(p.Min, min(p.Max, digits(x, 6+10*int(1-p.Kind))))
	}
	if n := p.Levels(); n > 0 {
		return p.level(min(n-1, int(u*float64(n))))
	}
	return max(p.Min, min(p.Max, digits(p.Min+float64(u*(p.Max-p.Min)), 6)))
}

// logs returns the logarithms of the bounds. For integers, the bounds include the interval that rounds to them.
func (p *Param) logs() (lo, hi float64) {
	half := 0.0
	if p.Kind == Integer {
		half = 0.5
	}
	return fmath.Log(p.Min - half), fmath.Log(p.Max + half)
}

// unit maps a value to its position in [0, 1]. It is the inverse of value.
func (p *Param) unit(x float64) float64 {
	if p.Log && p.Step == 0 {
		lo, hi := p.logs()
		return max(0, min(1, (fmath.Log(x)-lo)/(hi-lo)))
	}
	n := p.Levels()
	switch {
	case n == 0:
		return (x - p.Min) / (p.Max - p.Min)
	case p.Kind == Choice:
		return (x + 0.5) / float64(n)
	case p.Log:
		return min(1, (math.Round(fmath.Log(x/p.Min)/fmath.Log(p.Step))+0.5)/float64(n))
	case p.Step > 0:
		return (math.Round((x-p.Min)/p.Step) + 0.5) / float64(n)
	}
	return (x - p.Min + 0.5) / float64(n)
}
