package tune

import (
	"cmp"
	"math"
	"slices"
)

// stopNames returns the names of the stopping rules, which prune unpromising trials.
func stopNames() []string {
	return []string{
		"none",      // every trial runs all epochs
		"median",    // prune a trial that is worse than the median of earlier trials at the same epoch
		"halving",   // successive halving: of 3, 9 or 27 trials, the best third continues after a third of the epochs, and so on
		"hyperband", // successive halving in brackets, each with fewer trials and more epochs per trial
	}
}

// Each rule compares a trial with a fixed set of other trials, so its decisions do not depend on the order of results.

// Need identifies a result that a decision depends on: that of a trial after a number of epochs, or at its end if earlier.
type Need struct{ Trial, Epochs int }

// Decision is the verdict of a stopping rule on a trial.
type Decision uint8

// The decisions.
const (
	Go   Decision = iota // continue with the next epoch
	Wait                 // pause until the needed results are available
	End                  // prune the trial
)

const (
	share      = 3  // the reduction factor: the best 1/share of a group continues
	maxGroup   = 27 // maximum number of trials in a halving bracket
	medianFrom = 5  // minimum number of earlier trials for the median rule
)

// Needs returns the results that Suggest(t, ...) uses.
func (s *Search) Needs(t int) []Need {
	if !s.models() {
		return nil
	}
	var out []Need
	for i := 0; i <= t-s.Lag; i++ {
		out = append(out, Need{i, s.rungs(i)[0]})
	}
	return out
}

// Pauses returns the epochs after which [Search.Keep] must be called for trial t before it continues.
func (s *Search) Pauses(t int) []int {
	if s.Stop == "median" {
		var out []int
		for e := 1; e < s.Epochs; e++ {
			out = append(out, e)
		}
		return out
	}
	rungs := s.rungs(t)
	return rungs[:len(rungs)-1]
}

// Keep decides whether trial t continues after a number of epochs. known holds the results so far, including those of running
// and paused trials. With Wait, it also returns the results that the decision is waiting for.
func (s *Search) Keep(t, epochs int, known []Result) (Decision, []Need) {
	if !slices.Contains(s.Pauses(t), epochs) {
		return Go, nil
	}
	results := byTrial(known)
	if s.Stop == "median" {
		return s.median(t, epochs, results)
	}
	return s.halve(t, epochs, results)
}

// reached reports whether a result satisfies a need.
func (n Need) reached(results map[int]Result) bool {
	r, ok := results[n.Trial]
	return ok && (r.Epochs >= n.Epochs || r.State != Paused)
}

// missing returns the needs that are not satisfied yet.
func missing(needs []Need, results map[int]Result) []Need {
	return slices.DeleteFunc(slices.Clone(needs), func(n Need) bool { return n.reached(results) })
}

// median applies the median rule, using the trials that had ended when trial t was suggested.
func (s *Search) median(t, epochs int, results map[int]Result) (Decision, []Need) {
	needs := []Need{{t, epochs}}
	for i := 0; i <= t-s.Lag; i++ {
		needs = append(needs, Need{i, epochs})
	}
	if wait := missing(needs, results); len(wait) > 0 {
		return Wait, wait
	}
	mine, ok := s.bestWithin(results[t], epochs)
	others, better := needs[1:], 0
	for _, n := range others {
		if score, ok := s.bestWithin(results[n.Trial], epochs); ok && s.Objective.Better(score, mine) {
			better++
		}
	}
	if ok && len(others) >= medianFrom && 2*better > len(others) {
		return End, nil
	}
	return Go, nil
}

// group is a bracket of competing trials: of those that reach a rung, the best third continues.
type group struct {
	first, size int
	rungs       []int // in epochs; the last is the full training length
}

// groupOf returns the group of a trial.
func (s *Search) groupOf(t int) group {
	most := 0 // rungs before the last one
	for n, e := share, s.Epochs/share; e >= 1 && n <= maxGroup; n, e = n*share, e/share {
		most++
	}
	if s.Stop == "halving" {
		size := power(most)
		return group{t / size * size, size, s.ladder(most)}
	}
	first := 0
	for {
		for rungs := most; rungs >= 0; rungs-- {
			size := (power(rungs)*(most+1) + rungs) / (rungs + 1) // so that each group costs about the same
			if t < first+size {
				return group{first, size, s.ladder(rungs)}
			}
			first += size
		}
	}
}

func power(n int) int {
	p := 1
	for range n {
		p *= share
	}
	return p
}

// ladder returns n rungs, followed by the full training length.
func (s *Search) ladder(n int) []int {
	out := make([]int, n+1)
	for i := range out {
		out[i] = max(1, s.Epochs/power(n-i))
	}
	return out
}

// halves reports whether the stopping rule is a form of successive halving.
func (s *Search) halves() bool { return s.Stop == "halving" || s.Stop == "hyperband" }

// rungs returns the epochs after which trial t is compared, followed by the full training length.
func (s *Search) rungs(t int) []int {
	if !s.halves() {
		return []int{s.Epochs}
	}
	return s.groupOf(t).rungs
}

// wholeBrackets rounds a number of trials up so that the last bracket is complete.
func (s *Search) wholeBrackets(trials int) int {
	if !s.halves() {
		return trials
	}
	g := s.groupOf(trials - 1)
	return g.first + g.size
}

// halve decides at a rung, once the results of all trials in the group that reached it are known.
func (s *Search) halve(t, epochs int, results map[int]Result) (Decision, []Need) {
	g := s.groupOf(t)
	racing := make([]int, g.size)
	for i := range racing {
		racing[i] = g.first + i
	}
	for _, rung := range g.rungs {
		needs := make([]Need, len(racing))
		for i, trial := range racing {
			needs[i] = Need{trial, rung}
		}
		if wait := missing(needs, results); len(wait) > 0 {
			return Wait, wait
		}
		slices.SortStableFunc(racing, func(a, b int) int { return s.compare(results[a], results[b], rung) })
		racing = racing[:max(1, len(racing)/share)]
		switch {
		case !slices.Contains(racing, t):
			return End, nil
		case rung == epochs:
			return Go, nil
		}
		slices.Sort(racing)
	}
	return Go, nil
}

// compare orders two results by their best score within a number of epochs, better first. Trials that failed in them come last.
func (s *Search) compare(a, b Result, epochs int) int {
	merit := func(r Result) float64 {
		if score, ok := s.bestWithin(r, epochs); ok {
			return -s.cost(score)
		}
		return math.NaN() // less than any number, for cmp.Compare
	}
	return cmp.Or(cmp.Compare(merit(b), merit(a)), cmp.Compare(a.Trial, b.Trial))
}
