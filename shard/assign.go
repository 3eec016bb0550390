package shard

import (
	"container/heap"
	"fmt"
)

// Range is a run of microbatches [Lo, Hi) of one step.
type Range struct{ Lo, Hi int }

// Len returns the number of microbatches in the range.
func (r Range) Len() int { return r.Hi - r.Lo }

// Speed is how fast a rank computes.
type Speed struct {
	Wave    float64 // time in which each thread computes one microbatch, in any unit; more than 0
	Threads int     // at least 1
}

// Takes returns the time for n microbatches. Each thread computes one at a time, in waves. If the last wave has fewer
// microbatches than there are threads, these share them, but for the part unshared of the work.
func (s Speed) Takes(n int) float64 {
	waves := float64(n / s.Threads)
	if rest := n % s.Threads; rest > 0 {
		waves += unshared + float64((1-unshared)*float64(rest))/float64(s.Threads)
	}
	return float64(waves * s.Wave)
}

// unshared is the part of a microbatch's time that more threads don't shorten, as in Amdahl's law. It is a few percent for large
// networks, and all for the smallest. It matters only for what a rank is expected to take with another number of microbatches than
// it has been measured with. A larger value would take work from a slightly slower rank with many threads, and give it back after the
// next measurement.
const unshared = 0.02

// Assign distributes the microbatches of a step such that the slowest rank is done as early as possible. result[rank] is the range
// of a rank. The ranges are contiguous, in the order of the ranks, and cover every microbatch once.
//
// Each microbatch goes to the rank that would be done first with it; of equals, to the one with the fewest microbatches, then to
// the lowest. So ranks of equal speed differ by one microbatch at most, and with more ranks than microbatches some ranges are
// empty.
//
// rotation moves the ranges by that number of ranks. With two ranks or more, a rotation of 1 has every microbatch computed by
// another rank. No result of training depends on speeds or rotation.
func Assign(microbatches int, speeds []Speed, rotation int) []Range {
	if microbatches < 0 || len(speeds) == 0 {
		panic(fmt.Sprintf("shard: assign %d microbatches to %d ranks", microbatches, len(speeds)))
	}
	ranges := make([]Range, len(speeds))
	at := 0
	for rank, n := range counts(microbatches, speeds) {
		ranges[rank] = Range{at, at + n}
		at += n
	}
	return rotate(ranges, rotation)
}

// rotate gives each rank the range of the rank by places further on.
func rotate(ranges []Range, by int) []Range {
	n := len(ranges)
	rotated := make([]Range, n)
	for rank := range ranges {
		rotated[rank] = ranges[((rank+by)%n+n)%n]
	}
	return rotated
}

// counts returns the number of microbatches of each rank.
func counts(microbatches int, speeds []Speed) []int {
	q := make(queue, len(speeds))
	for rank, s := range speeds {
		if !(s.Wave > 0) || s.Threads < 1 {
			panic(fmt.Sprintf("shard: rank %d needs %v for a microbatch on each of %d threads", rank, s.Wave, s.Threads))
		}
		q[rank] = worker{speed: s, rank: rank, done: s.Takes(1)}
	}
	heap.Init(&q)
	n := make([]int, len(speeds))
	for range microbatches {
		w := &q[0]
		n[w.rank]++
		w.count++
		w.done = w.speed.Takes(w.count + 1)
		heap.Fix(&q, 0)
	}
	return n
}

// worker is a rank that gets microbatches.
type worker struct {
	speed Speed
	rank  int
	count int     // microbatches so far
	done  float64 // when it would be done with one more
}

// queue is a heap; the first worker gets the next microbatch.
type queue []worker

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

func (q queue) Less(i, j int) bool {
	a, b := &q[i], &q[j]
	switch {
	case a.done != b.done:
		return a.done < b.done
	case a.count != b.count:
		return a.count < b.count
	}
	return a.rank < b.rank
}

// Push and Pop complete heap.Interface; the queue never grows or shrinks.
func (q *queue) Push(any) { panic("shard: a queue does not grow") }
func (q *queue) Pop() any { panic("shard: a queue does not shrink") }
