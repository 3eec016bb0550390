package shard

import (
	"fmt"
	"slices"
)

// Pace distributes microbatches by the measured speeds of the ranks of a view. The ranks exchange their times with every step, so
// all of them compute the same distribution without another message. It decides which rank computes what and how long that takes,
// never the result.
//
// The speed of a rank is the median of its last paceMemory steps, so that a few steps in which the machine did something else do
// not count. The speeds in force are replaced only if that makes a step shorter by more than paceGain, since a rank that gets other
// microbatches has read the wrong samples ahead. If the last paceWindow steps alone promise more than paceJump, a rank has become
// slower or faster, and older times are forgotten.
type Pace struct {
	waves   [][]float64 // times of the last steps by rank, as Speed.Wave; none if a rank has computed nothing
	threads []int       // by rank
	speeds  []Speed     // in force
	since   int         // steps since they came into force

	assigned               []Range // the last result of Assign, for these arguments
	microbatches, rotation int
}

const (
	paceWindow = 7              // steps, also between two looks at the speeds
	paceMemory = 3 * paceWindow // steps
	paceGain   = 0.10           // part of a step's time
	paceJump   = 0.50           // part of a step's time
)

// NewPace returns the pace of a new view. All ranks get the same number of microbatches at first.
func NewPace(world int) *Pace {
	p := &Pace{waves: make([][]float64, world), threads: make([]int, world), speeds: make([]Speed, world)}
	for rank := range world {
		p.threads[rank], p.speeds[rank] = 1, Speed{1, 1}
	}
	return p
}

// Assign distributes the microbatches of a step: see the function Assign. The caller must not change the result.
func (p *Pace) Assign(microbatches, rotation int) []Range {
	if p.assigned == nil || p.microbatches != microbatches || p.rotation != rotation {
		p.assigned, p.microbatches, p.rotation = Assign(microbatches, p.speeds, rotation), microbatches, rotation
	}
	return p.assigned
}

// Work is the time that a rank needed for a step.
type Work struct {
	Nanos   uint64 // from the start to the end of its last microbatch
	Threads int    // that computed; 0 counts as 1
}

// Observe takes the times of all ranks for a step, with the ranges that they computed. It reports whether the next step is
// distributed differently.
func (p *Pace) Observe(ranges []Range, work []Work) (changed bool) {
	if len(ranges) != len(p.waves) || len(work) != len(p.waves) {
		panic(fmt.Sprintf("shard: %d ranges and %d times of %d ranks", len(ranges), len(work), len(p.waves)))
	}
	microbatches := 0
	for rank, r := range ranges {
		microbatches += r.Len()
		p.learn(rank, r.Len(), work[rank])
	}
	if p.since++; p.since%paceWindow != 0 {
		return false
	}
	learned := p.learned(paceWindow)
	if p.gain(microbatches, learned) > paceJump {
		p.forget()
	} else if learned = p.learned(paceMemory); p.gain(microbatches, learned) <= paceGain {
		return false
	}
	p.speeds, p.since, p.assigned = learned, 0, nil
	return true
}

// gain returns which part of a step's time would be saved if the microbatches were distributed for these speeds.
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

// learn adds a rank's time for a step. The times of a rank without work shrink, until it gets some again.
func (p *Pace) learn(rank, n int, w Work) {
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

// learned returns the speeds by the last steps at most. A rank without times counts as fast as the others.
func (p *Pace) learned(steps int) []Speed {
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

// median returns the middle value, the lower of two; 1 of none.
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
