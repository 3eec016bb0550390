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
type Pace struct {
	waves   [][]float64 // times of the last steps by rank, as Speed.Wave; none if a rank has computed nothing
	threads []int       // by rank
	speeds  []Speed     // currently in effect
	since   int         // steps since they took effect

	assigned               []Range // the last result of Assign, for these arguments
	microbatches, rotation int
}

const (
	paceWindow = 7              // steps; also the interval at which speeds are reconsidered
	paceMemory = 3 * paceWindow // steps
	paceGain   = 0.10           // fraction of a step's time
	paceJump   = 0.50           // fraction of a step's time
)

// NewPace returns the Pace for a new view. It starts with an even assignment.
func NewPace(world int) *Pace {
	p := &Pace{waves: make([][]float64, world), threads: make([]int, world), speeds: make([]Speed, world)}
	for rank := range world {
		p.threads[rank], p.speeds[rank] = 1, Speed{1, 1}
	}
	return p
}

// Assign distributes the microbatches of a step: see the function [Assign]. The caller must not modify the result.
func (p *Pace) Assign(microbatches, rotation int) []Range {
	if p.assigned == nil || p.microbatches != microbatches || p.rotation != rotation {
		p.assigned = Assign(microbatches, p.speeds, rotation)
		p.microbatches = microbatches
		p.rotation = rotation
	}
	return p.assigned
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
	microbatches := 0
	for rank, r := range ranges {
		microbatches += r.Len()
		p.record(rank, r.Len(), work[rank])
	}
	if p.since++; p.since%paceWindow != 0 {
		return false
	}
	learned := p.measured(paceWindow)
	if p.gain(microbatches, learned) > paceJump {
		p.forget()
	} else if learned = p.measured(paceMemory); p.gain(microbatches, learned) <= paceGain {
		return false
	}
	p.speeds, p.since, p.assigned = learned, 0, nil
	return true
}

// gain returns the fraction of a step's time that an assignment for these speeds would save.
func (p *Pace) gain(microbatches int, speeds []Speed) float64 {
	now := slowest(p.Assign(microbatches, 0), speeds)
	if now == 0 {
		return 0
	}
	return 1 - slowest(Assign(microbatches, speeds, 0), speeds)/now
}

// forget keeps only the last paceWindow times of each rank.
func (p *Pace) forget() {
	for rank, seen := range p.waves {
		p.waves[rank] = append(seen[:0], latest(seen, paceWindow)...)
	}
}

// record stores a rank's time for a step. The times of an idle rank decay until it is assigned work again.
func (p *Pace) record(rank, n int, w Work) {
	seen := p.waves[rank]
	if n == 0 {
		for i := range seen {
			seen[i] *= 0.97
		}
		return
	}
	p.threads[rank] = max(1, w.Threads)
	waves := Speed{1, p.threads[rank]}.Takes(n)
	if len(seen) == paceMemory {
		seen = append(seen[:0], seen[1:]...)
	}
	p.waves[rank] = append(seen, max(1, float64(w.Nanos))/waves)
}

// measured returns the speeds over at most the given number of recent steps. A rank without timings counts as fast as the others.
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
