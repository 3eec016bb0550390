package logbook

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// maxPoints is the largest number of points in a curve.
const maxPoints = 4000

// A curve aggregates steps, which arrive in their order, into at most maxPoints points.
type curve struct {
	shift  int // a point has up to 1<<shift steps
	points []point
}

// A point stands for the steps since the previous one.
type point struct {
	step    uint64  // the last one
	at      float64 // when that has ended
	samples uint64
	rate    float64 // samples per second
	world   int
	means   map[string]mean // by the name of a scalar
}

type mean struct{ sum, count float64 }

// add appends a point, unless its step is no later than the last one.
func (c *curve) add(p point) {
	n := len(c.points)
	if n > 0 && p.step <= c.points[n-1].step {
		return
	}
	if n > 0 {
		p.at = max(p.at, c.points[n-1].at)
	}
	if n > 0 && (p.step-1)>>c.shift == (c.points[n-1].step-1)>>c.shift {
		c.points[n-1] = c.points[n-1].join(p)
		return
	}
	c.points = append(c.points, p)
	if len(c.points) > maxPoints {
		fine := c.points
		c.points, c.shift = nil, c.shift+1
		for _, p := range fine {
			c.add(p)
		}
	}
}

// join adds the steps of the next point.
func (p point) join(next point) point {
	for name, m := range next.means {
		p.means[name] = mean{p.means[name].sum + m.sum, p.means[name].count + m.count}
	}
	next.samples, next.means = next.samples+p.samples, p.means
	return next
}

// last returns the last point, which is zero if there is none.
func (c *curve) last() point {
	if len(c.points) == 0 {
		return point{}
	}
	return c.points[len(c.points)-1]
}

// timeOf returns when a step has ended, as far as the points show that.
func (c *curve) timeOf(step uint64) float64 {
	if i := slices.IndexFunc(c.points, func(p point) bool { return p.step >= step }); i >= 0 {
		return c.points[i].at
	}
	return c.last().at
}

// measureRates sets the throughput of each point, over as many earlier ones as span speedup.RateHorizon.
func (c *curve) measureRates() {
	var samples uint64
	var since float64 // the end of the point before the first of these
	first := 0
	for i := range c.points {
		p := &c.points[i]
		samples += p.samples
		for ; first < i && p.at-c.points[first].at >= speedup.RateHorizon; first++ {
			samples, since = samples-c.points[first].samples, c.points[first].at
		}
		if p.at > since {
			p.rate = float64(samples) / (p.at - since)
		}
	}
}

// columns returns the points, or nil if there are none. A scalar that a point lacks is NaN.
func (c *curve) columns() *observe.Steps {
	if len(c.points) == 0 {
		return nil
	}
	s, values := &observe.Steps{}, map[string][]train.Number{}
	missing := func() []train.Number { return slices.Repeat([]train.Number{train.Number(math.NaN())}, len(c.points)) }
	values[lossName] = missing()
	for i, p := range c.points {
		s.Step, s.At = append(s.Step, p.step), append(s.At, p.at)
		s.Rate, s.World = append(s.Rate, p.rate), append(s.World, p.world)
		for name, m := range p.means {
			if values[name] == nil {
				values[name] = missing()
			}
			values[name][i] = train.Number(m.sum / m.count)
		}
	}
	s.Loss = values[lossName]
	delete(values, lossName)
	if len(values) > 0 {
		s.Values = values
	}
	return s
}

// lossName is the scalar of observe.Steps.Loss.
const lossName = "loss"
