package shard

import (
	"container/heap"
	"fmt"
)

// Range is a range of microbatches [Lo, Hi) of one step.
type Range struct{ Lo, Hi int }

// Len returns the number of microbatches in the range.
func (r Range) Len() int { return r.Hi - r.Lo }

// Speed describes the compute speed of a rank.
type Speed struct {
	Wave    float64 // time for each thread to compute one microbatch, in any unit; must be positive
	Threads int     // at least 1
}

// Takes returns the estimated time for n microbatches. They are computed in waves of one per thread. If the last wave has fewer
// microbatches than there are threads, all threads share its work, except for a serial fraction.
func (s Speed) Takes(n int) float64 {
	waves := float64(n / s.Threads)
	if rest := n % s.Threads; rest > 0 {
		waves += serialFraction + float64((1-serialFraction)*float64(rest))/float64(s.Threads)
	}
	return float64(waves * s.Wave)
}

// serialFraction is the serial fraction of a microbatch's time, as in Amdahl's law. It is a few percent for large networks, and 1 for
// the smallest. It only affects the estimate for a number of microbatches other than the measured one. A larger value would take
// work from a slightly slower rank with many threads, and give it back after the next measurement.
const serialFraction = 0.02

// Assign distributes the microbatches of a step so that the slowest rank finishes as early as possible. It returns one range per
// rank. The ranges are contiguous, in rank order, and cover every microbatch once.
//
// Each microbatch goes to the rank that would finish it first; ties go to the rank with the fewest microbatches, then to the
// lowest rank. Ranks of equal speed therefore differ by at most one microbatch. With more ranks than microbatches, some ranges are
// empty.
//
// rotation shifts the ranges by that many ranks. With two or more ranks, a rotation of 1 moves every microbatch to a different
// rank. Training results depend on neither speeds nor rotation.
func Assign(microbatches int, speeds []Speed, rotation int) []Range {
	return AssignWithin(microbatches, speeds, nil, rotation)
}

// AssignWithin is like [Assign], but gives no rank more microbatches than it has room for, while another rank has room.
// A nil room is unlimited.
func AssignWithin(microbatches int, speeds []Speed, room []int, rotation int) []Range {
	if microbatches < 0 || len(speeds) == 0 {
		panic(fmt.Sprintf("shard: cannot assign %d microbatches to %d ranks", microbatches, len(speeds)))
	}
	ranges := make([]Range, len(speeds))
	at := 0
	for rank, n := range counts(microbatches, speeds, room) {
		ranges[rank] = Range{at, at + n}
		at += n
	}
	return rotate(ranges, rotation)
}

// rotate gives rank r the range of rank r+by.
func rotate(ranges []Range, by int) []Range {
	n := len(ranges)
	rotated := make([]Range, n)
	for rank := range ranges {
		rotated[rank] = ranges[((rank+by)%n+n)%n]
	}
	return rotated
}

// counts returns the number of microbatches of each rank.
func counts(microbatches int, speeds []Speed, room []int) []int {
	q := make(queue, len(speeds))
	for rank, s := range speeds {
		if !(s.Wave > 0) || s.Threads < 1 {
			panic(fmt.Sprintf("shard: invalid speed of rank %d: time %v on %d threads", rank, s.Wave, s.Threads))
		}
		q[rank] = worker{speed: s, rank: rank, room: microbatches, done: s.Takes(1)}
		if room != nil {
			q[rank].room = room[rank]
		}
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
	room  int
	count int     // microbatches so far
	done  float64 // when it would be done with one more
}

func (w *worker) isFull() bool { return w.count >= w.room }

// queue is a heap; the first worker gets the next microbatch.
type queue []worker

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

func (q queue) Less(i, j int) bool {
	a, b := &q[i], &q[j]
	switch {
	case a.isFull() != b.isFull():
		return b.isFull()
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
