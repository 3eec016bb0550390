package tune

import (
	"math"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// Samplers see a parameter as a number from 0 to 1, in which equal distances are equally likely to matter: the logarithm
// of a logarithmic one, and the middle of its part of [0, 1] for each value of a stepped one.

// Levels returns how many values the parameter has, and 0 if it is continuous.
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

// maxLevels bounds the number of values that are told apart.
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

// exact removes what the binary form adds to a decimal number: 0.1 + 2·0.1 is 0.3.
func (p *Param) exact(x float64) float64 {
	if p.Kind == Integer {
		return math.Round(x)
	}
	return digits(x, 12)
}

// digits rounds to a number of significant digits, so that a job file is readable and has the same number.
func digits(x float64, n int) float64 {
	y, err := strconv.ParseFloat(strconv.FormatFloat(x, 'g', n, 64), 64)
	if err != nil {
		panic("tune: " + err.Error()) // x is finite
	}
	return y
}

// value returns the value at a place in [0, 1].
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

// logs returns the logarithms of the ends. Each whole number has the range around it that is rounded to it.
func (p *Param) logs() (lo, hi float64) {
	half := 0.0
	if p.Kind == Integer {
		half = 0.5
	}
	return fmath.Log(p.Min - half), fmath.Log(p.Max + half)
}

// unit returns the place of a value in [0, 1], the reverse of value.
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
