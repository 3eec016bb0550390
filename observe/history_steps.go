package observe

import (
	"math"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/train"
)

// maxPoints is the largest number of points in the curves of a run.
const maxPoints = 2000

// curve aggregates the steps of a run, each once, into at most maxPoints points.
type curve struct {
	width  uint64            // number of steps of a point: a power of two
	points []point           // point i has the steps from i*width+1 to (i+1)*width
	seen   map[uint64]uint64 // for each group of 64 steps, a bit for each
	first  uint64            // the last step of the run's first update; 0 if no journal has that
	last   uint64            // the last step
	world  int               // number of nodes in it
}

// point aggregates consecutive steps.
type point struct {
	steps   int
	last    uint64    // number of the last step
	at      time.Time // when the first node completed it
	world   int       // number of nodes in it
	samples uint64
	seconds float64
	losses  float64
	spanned uint64  // the steps that its records stand for, which are more than steps if they are rounds
	final   float64 // the loss in the record of its last step
	changed bool    // since the last Poll
}

// add adds a step, from 1, or a round of local steps, which counts as its last step. Each node that took part has a record of it.
func (c *curve) add(r *journal.Record, took time.Duration) {
	p := c.point(r.Step)
	group, bit := r.Step/64, uint64(1)<<(r.Step%64)
	if c.seen[group]&bit != 0 {
		if r.Step == p.last && r.Time.Before(p.at) {
			p.at = r.Time
		}
		return
	}
	c.seen[group] |= bit
	if r.Step == r.UpdateSteps() {
		c.first = r.Step
	}
	if r.Step > p.last {
		p.last, p.at, p.world, p.final = r.Step, r.Time, r.World, number(r.Loss)
	}
	if r.Step > c.last {
		c.last, c.world = r.Step, r.World
	}
	p.steps++
	p.spanned += r.UpdateSteps()
	p.samples += r.Samples
	p.seconds += took.Seconds()
	p.losses += number(r.Loss)
	p.changed = true
}

// point returns the point of a step.
func (c *curve) point(step uint64) *point {
	if c.seen == nil {
		c.width, c.seen = 1, map[uint64]uint64{}
	}
	for (step-1)/c.width >= maxPoints {
		c.merge()
	}
	i := int((step - 1) / c.width)
	for len(c.points) <= i {
		c.points = append(c.points, point{})
	}
	return &c.points[i]
}

// merge halves the resolution.
func (c *curve) merge() {
	c.width *= 2
	half := c.points[:0]
	for i := 0; i < len(c.points); i += 2 {
		p := c.points[i]
		if i+1 < len(c.points) {
			p = p.join(c.points[i+1])
		}
		half = append(half, p)
	}
	c.points = half
}

// join adds the steps of the next point.
func (p point) join(next point) point {
	if next.steps == 0 {
		return p
	}
	next.steps += p.steps
	next.spanned += p.spanned
	next.samples += p.samples
	next.seconds += p.seconds
	next.losses += p.losses
	next.changed = next.changed || p.changed
	return next
}

// order makes the times of the points non-decreasing. Journals can violate that if a node resumed from an earlier checkpoint, or if the
// clocks of the nodes differ.
func (c *curve) order() {
	var next time.Time
	for i := len(c.points) - 1; i >= 0; i-- {
		p := &c.points[i]
		if p.steps == 0 {
			continue
		}
		if !next.IsZero() && p.at.After(next) {
			p.at, p.changed = next, true
		}
		next = p.at
	}
}

// columns returns the points that wanted accepts. An incomplete point is omitted while the run is training.
// losses has a value for each point.
func (c *curve) columns(clock clock, losses []float64, resting bool, wanted func(*point) bool) *Steps {
	s := &Steps{}
	rates := c.rates()
	for i := range c.points {
		p := &c.points[i]
		complete := resting || i < len(c.points)-1 || p.last == uint64(i+1)*c.width
		if p.steps == 0 || !complete || !wanted(p) {
			continue
		}
		s.Step = append(s.Step, p.last)
		s.At = append(s.At, clock.at(p.at))
		s.Loss = append(s.Loss, train.Number(losses[i]))
		s.Rate = append(s.Rate, rates[i])
		s.World = append(s.World, p.world)
	}
	if len(s.Step) == 0 {
		return nil
	}
	return s
}

// number returns NaN for a number that is missing.
func number(n *train.Number) float64 {
	if n == nil {
		return math.NaN()
	}
	return float64(*n)
}

// rates returns the throughput at each point: the samples per second of wall-clock time, over the point and as many
// earlier ones as span speedup.RateHorizon. The rates of single steps would not do, since their mean is dominated by
// the fast steps, while the slow ones take most of the time.
func (c *curve) rates() []float64 {
	all := make([]float64, len(c.points))
	var samples uint64
	var seconds float64
	first := 0
	for i, p := range c.points {
		samples, seconds = samples+p.samples, seconds+p.seconds
		for ; first < i && seconds-c.points[first].seconds >= speedup.RateHorizon; first++ {
			samples, seconds = samples-c.points[first].samples, seconds-c.points[first].seconds
		}
		if seconds > 0 {
			all[i] = float64(samples) / seconds
		}
	}
	return all
}

// rate returns the throughput at the last point, or 0 if there is none.
func (c *curve) rate() float64 {
	if len(c.points) == 0 {
		return 0
	}
	return c.rates()[len(c.points)-1]
}

// recent is the number of points over which the current duration of a step is measured.
const recent = 50

// stepTime returns the mean duration of the newest steps.
func (c *curve) stepTime() time.Duration {
	var sum point
	for i, found := len(c.points)-1, 0; i >= 0 && found < recent; i-- {
		found += min(1, c.points[i].steps) // most are empty if rounds are long
		sum = sum.join(c.points[i])
	}
	return time.Duration(sum.seconds / float64(max(1, sum.steps)) * float64(time.Second))
}

// isAhead reports whether the last step was completed after a record, and is later than that record's step.
func (c *curve) isAhead(r *journal.Record) bool {
	return c.last > r.Step && c.points[len(c.points)-1].at.After(r.Time)
}

// begin returns when the first step began, if a journal has it.
func (c *curve) begin(clock clock) (at float64, known bool) {
	if c.first == 0 {
		return 0, false
	}
	first := c.points[(c.first-1)/c.width]
	return clock.at(first.at) - first.seconds, true
}
