package fast

import (
	"math"
	"slices"
)

// alignment is that of the tensors in an arena, in bytes: a cache line.
const alignment = 64

// A lease is a part of an arena that holds one tensor after another, each of which overwrites the one before it.
type lease struct {
	tensors     []*tensor
	size        int // a multiple of alignment
	first, last int // indices of steps
	offset      int
}

// forever is the last step of a tensor that all iterations of a loop read.
const forever = math.MaxInt

// lastReads returns the index of the last step that reads each tensor.
func lastReads(steps []*step) map[*tensor]int {
	last := map[*tensor]int{}
	for i, s := range steps {
		for _, t := range s.reads {
			last[t] = max(last[t], i)
			if t.invariant && !s.once {
				last[t] = forever
			}
		}
	}
	return last
}

// placeInOutputs computes an operand in the memory of the output that will overwrite it. The cache misses of the output
// then overlap with the arithmetic of the earlier task. Outputs that replace inputs must have no place yet.
func placeInOutputs(outputs []*tensor, steps []*step, lastRead map[*tensor]int) {
	isFree := map[*tensor]bool{} // it lies in an output, which no earlier tensor uses
	for _, t := range outputs {
		isFree[t] = t.placed
	}
	for i, s := range slices.Backward(steps) {
		for _, r := range s.reuses {
			_, isOutput := isFree[r.operand]
			isLastRead := lastRead[r.operand] == i && !r.operand.placed && !isOutput
			if isFree[r.result] && isLastRead && r.operand.bytes() == r.result.bytes() {
				r.operand.placeIn(r.result, 0)
				isFree[r.result], isFree[r.operand] = false, true
			}
		}
	}
}

// leasesOf returns the leases of the results that have no place yet, in the order of their first steps.
func leasesOf(steps []*step, lastRead map[*tensor]int) []*lease {
	var leases []*lease
	holders := map[*tensor]*lease{}
	hold := func(l *lease, t *tensor, step int) {
		l.tensors, l.last = append(l.tensors, t), max(step, lastRead[t])
		holders[t] = l
	}
	for i, s := range steps {
		for _, r := range s.reuses {
			needsPlace := holders[r.result] == nil && !r.result.placed
			if l := holders[r.operand]; l != nil && lastRead[r.operand] == i && needsPlace {
				delete(holders, r.operand)
				hold(l, r.result, i)
			}
		}
		for _, t := range s.writes {
			if holders[t] == nil && !t.placed {
				leases = append(leases, &lease{size: roundUp(t.bytes(), alignment), first: i})
				hold(leases[len(leases)-1], t, i)
			}
		}
	}
	return leases
}

// placeAll gives each result that has no place one in the arena, and sets the arena's size.
func placeAll(arena *tensor, steps []*step, lastRead map[*tensor]int) {
	leases := leasesOf(steps, lastRead)
	bySize := slices.Clone(leases)
	slices.SortStableFunc(bySize, func(a, b *lease) int { return b.size - a.size })
	large := bySize[:min(len(bySize), maxPacked)]
	small := bySize[len(large):]
	arena.len = packInOrder(small, packBySize(large))
	for _, l := range leases {
		for _, t := range l.tensors {
			t.placeIn(arena, l.offset)
		}
	}
}

// maxPacked is the number of leases that packBySize gets, whose time is quadratic.
const maxPacked = 3000

// packBySize gives each lease, from the largest on, the lowest offset that is free during all of its steps (Pisarchyk
// and Lee 2020, "greedy by size"). It returns the end of the last one.
func packBySize(leases []*lease) (end int) {
	var placed []*lease // by offset
	for _, l := range leases {
		for _, other := range placed {
			if other.offset >= l.offset+l.size {
				break
			}
			if other.first <= l.last && l.first <= other.last {
				l.offset = max(l.offset, other.offset+other.size)
			}
		}
		at, _ := slices.BinarySearchFunc(placed, l.offset, func(p *lease, offset int) int { return p.offset - offset })
		placed = slices.Insert(placed, at, l)
		end = max(end, l.offset+l.size)
	}
	return end
}

// packInOrder places leases from an offset on, in the order of their steps. Each takes the memory of an ended lease of
// its size, if there is one. It returns the end of the last one.
func packInOrder(leases []*lease, offset int) (end int) {
	byEnd := slices.Clone(leases)
	slices.SortStableFunc(byEnd, func(a, b *lease) int { return a.last - b.last })
	slices.SortStableFunc(leases, func(a, b *lease) int { return a.first - b.first })
	free := map[int][]int{} // offsets, by size
	for _, l := range leases {
		for ; byEnd[0].last < l.first; byEnd = byEnd[1:] {
			free[byEnd[0].size] = append(free[byEnd[0].size], byEnd[0].offset)
		}
		if offsets := free[l.size]; len(offsets) > 0 {
			l.offset, free[l.size] = offsets[len(offsets)-1], offsets[:len(offsets)-1]
		} else {
			l.offset = offset
			offset += l.size
		}
	}
	return offset
}
