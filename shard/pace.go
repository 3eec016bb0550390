package shard

import (
	"fmt"
	"slices"
)

// Pace balances the load among the ranks of a view by their measured speeds. The ranks exchange their timings in every step, so
// all compute the same assignment without extra messages. It affects which rank computes what and how long a step takes, never the
// result.
//
// The speed of a rank is the median over its last 21 steps, which ignores brief slowdowns. The assignment changes only if that
// shortens a step by more than 10%, because a rank that gets different microbatches has prefetched the wrong samples. If the last
// 7 steps alone promise more than 50%, the speed of a rank has changed, and older timings are discarded.
//
// A rank without work is tried again after a while, since it may have become faster. From the second such trial that
// fails, the next one waits for 50 times the time that was lost.
//
// With [Shards], a rank that gets other microbatches has to load their shards. The Pace of such a plan therefore takes
// the mean of at least 3 steps and one second for each of these timings, and requires a gain of 20%.
type Pace struct {
	inertia
	span span // the steps since the last timing

	waves   [][]float64 // times of the last steps by rank, as Speed.Wave; none if a rank has computed nothing
	threads []int       // by rank
	speeds  []Speed     // currently in effect
	since   int         // timings since they took effect

	trials []trial // by rank
	pause  float64 // nanoseconds of steps that must pass before the times of idle ranks decay again

	room, latestRoom []int // currently in effect, and as of the last call of Limit; nil is unlimited
	caps             caps

	assigned               []Range // the last result of Assign, for these arguments
	microbatches, rotation int
}

const (
	paceWindow = 7              // timings; also the interval at which speeds are reconsidered
	paceMemory = 3 * paceWindow // timings
	paceJump   = 0.50           // fraction of a step's time

	pausePerLoss = 50 // so trials of idle ranks take about 2% of the time
)

// trial follows a rank that was idle for a whole window, through its first timings with work.
type trial struct {
	idle    int     // timings in a row without work
	without uint64  // span.slowest of the last of these
	left    int     // timings until the trial has succeeded; 0 if none is running
	lost    float64 // nanoseconds by which the rank has made these timings longer

	hasFailed bool // an earlier trial has; a single failure may come from a brief slowdown
}

// inertia says how reluctantly a Pace changes the assignment.
type inertia struct {
	spanSteps int     // a timing covers at least this many steps,
	spanNanos uint64  // and this much time of the slowest ranks
	minGain   float64 // fraction of a step's time
	idleDecay float64 // factor by which each timing shortens the times of a rank without work
}

// span holds sums over consecutive steps.
type span struct {
	steps   int
	slowest uint64    // nanoseconds of the slowest rank of each step
	nanos   []float64 // by rank
	waves   []float64 // by rank; 0 if it has computed nothing
}

// NewPace returns the Pace for a new view. It starts with an even assignment.
func NewPace(world int) *Pace {
	return newPace(world, inertia{spanSteps: 1, minGain: 0.10, idleDecay: 0.97})
}

// NewPace is like the function [NewPace], but suits the plan's [Shards] if it has any.
func (p Plan) NewPace(world int) *Pace {
	if p.Shards == nil {
		return NewPace(world)
	}
	return newPace(world, inertia{spanSteps: 3, spanNanos: 1e9, minGain: 0.20, idleDecay: 0.997})
}

func newPace(world int, i inertia) *Pace {
	p := &Pace{inertia: i, waves: make([][]float64, world), threads: make([]int, world), speeds: make([]Speed, world)}
	p.span.nanos, p.span.waves = make([]float64, world), make([]float64, world)
	p.trials = make([]trial, world)
	for rank := range world {
		p.threads[rank], p.speeds[rank] = 1, Speed{1, 1}
	}
	return p
}

// Assign distributes the microbatches of a step: see the function [Assign]. The caller must not modify the result.
func (p *Pace) Assign(microbatches, rotation int) []Range {
	if p.assigned == nil || p.microbatches != microbatches || p.rotation != rotation {
		p.assigned = p.caps.apply(AssignWithin(microbatches, p.speeds, p.room, rotation))
		p.microbatches = microbatches
		p.rotation = rotation
	}
	return p.assigned
}

// Limit records for how many microbatches of a step each rank has room: see [AssignWithin]. The assignment changes at
// once only if a rank has too many. Limit reports whether it changes.
func (p *Pace) Limit(microbatches int, room []int) (changed bool) {
	if slices.Equal(room, p.latestRoom) {
		return false
	}
	p.latestRoom = slices.Clone(room)
	before := p.Assign(microbatches, 0)
	for rank, r := range before {
		if r.Len() > room[rank] {
			p.room, p.assigned = p.latestRoom, nil
		}
	}
	return !slices.Equal(before, p.Assign(microbatches, 0))
}

// Work is a rank's timing for one step.
type Work struct {
	Nanos   uint64 // nanoseconds from the start to the end of its last microbatch
	Threads int    // number of compute threads; 0 counts as 1
}

// Observe records the timings of all ranks for a step, with the ranges that they computed. It reports whether the assignment
// changes for the next step.
func (p *Pace) Observe(ranges []Range, work []Work) (changed bool) {
	if len(ranges) != len(p.waves) || len(work) != len(p.waves) {
		panic(fmt.Sprintf("shard: got %d ranges and %d timings for %d ranks", len(ranges), len(work), len(p.waves)))
	}
	microbatches := p.addStep(ranges, work)
	if p.span.steps < p.spanSteps || p.span.slowest < p.spanNanos {
		return false
	}
	p.endSpan()
	if p.since++; p.since%paceWindow != 0 {
		return false
	}
	learned := p.measured(paceWindow)
	if p.gain(microbatches, learned) > paceJump {
		p.forget()
	} else if learned = p.measured(paceMemory); p.gain(microbatches, learned) <= p.minGain {
		return false
	}
	p.speeds, p.room, p.since, p.assigned = learned, p.latestRoom, 0, nil
	return true
}

// gain returns the fraction of a step's time that an assignment for these speeds would save.
func (p *Pace) gain(microbatches int, speeds []Speed) float64 {
	now := slowest(p.Assign(microbatches, 0), speeds)
	if now == 0 {
		return 0
	}
	return 1 - slowest(p.caps.apply(AssignWithin(microbatches, speeds, p.latestRoom, 0)), speeds)/now
}

// forget keeps only the last paceWindow times of each rank.
func (p *Pace) forget() {
	for rank, seen := range p.waves {
		p.waves[rank] = append(seen[:0], latest(seen, paceWindow)...)
	}
}

// addStep adds a step to the span, and returns its number of microbatches.
func (p *Pace) addStep(ranges []Range, work []Work) (microbatches int) {
	var slowest uint64
	for rank, r := range ranges {
		if r.Len() == 0 {
			continue
		}
		microbatches += r.Len()
		slowest = max(slowest, work[rank].Nanos)
		p.threads[rank] = max(1, work[rank].Threads)
		p.span.nanos[rank] += max(1, float64(work[rank].Nanos))
		p.span.waves[rank] += Speed{1, p.threads[rank]}.Takes(r.Len())
	}
	p.span.steps++
	p.span.slowest += slowest
	return microbatches
}

// endSpan records a timing of each rank, and begins the next span.
func (p *Pace) endSpan() {
	p.pause = max(0, p.pause-float64(p.span.slowest))
	for rank, waves := range p.span.waves {
		p.pause = max(p.pause, pausePerLoss*p.trials[rank].observe(waves > 0, p.span.nanos[rank], p.span.slowest))
	}
	for rank, waves := range p.span.waves {
		p.record(rank, p.span.nanos[rank], waves)
	}
	p.span.steps, p.span.slowest = 0, 0
	clear(p.span.nanos)
	clear(p.span.waves)
}

// observe adds a timing. It returns the time that a trial has lost, if that has just failed and is not the first.
func (t *trial) observe(hasWork bool, nanos float64, slowest uint64) (lost float64) {
	if !hasWork {
		if t.left > 0 && t.hasFailed {
			lost = t.lost
		}
		*t = trial{idle: t.idle + 1, without: slowest, hasFailed: t.hasFailed || t.left > 0}
		return lost
	}
	if t.idle >= paceWindow {
		t.left = 2 * paceMemory
	}
	t.idle, t.left = 0, max(0, t.left-1)
	t.lost += max(0, nanos-float64(t.without))
	return 0
}

// record stores a rank's time for some waves. The times of an idle rank decay until it is assigned work again.
func (p *Pace) record(rank int, nanos, waves float64) {
	seen := p.waves[rank]
	if waves == 0 {
		for i := 0; i < len(seen) && p.pause == 0; i++ {
			seen[i] *= p.idleDecay
		}
		return
	}
	if len(seen) == paceMemory {
		seen = append(seen[:0], seen[1:]...)
	}
	p.waves[rank] = append(seen, nanos/waves)
}

// measured returns the speeds over at most the given number of recent timings. A rank without timings
// counts as fast as the others.
func (p *Pace) measured(steps int) []Speed {
	speeds := make([]Speed, len(p.waves))
	var known []float64
	for rank, seen := range p.waves {
		speeds[rank] = Speed{median(latest(seen, steps)), p.threads[rank]}
		if len(seen) > 0 {
			known = append(known, speeds[rank].Wave)
		}
	}
	for rank, seen := range p.waves {
		if len(seen) == 0 {
			speeds[rank].Wave = median(known)
		}
	}
	return speeds
}

// latest returns the last n values, or all if they are fewer.
func latest(values []float64, n int) []float64 { return values[max(0, len(values)-n):] }

// median returns the lower median, or 1 if there are no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 1
	}
	var few [paceMemory]float64 // on the stack
	sorted := append(few[:0], values...)
	slices.Sort(sorted)
	return sorted[(len(sorted)-1)/2]
}

// slowest returns the time after which the last rank is done.
func slowest(ranges []Range, speeds []Speed) (t float64) {
	for rank, r := range ranges {
		t = max(t, speeds[rank].Takes(r.Len()))
	}
	return t
}
