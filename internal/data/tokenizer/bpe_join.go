package tokenizer

import "slices"

// shortWord is the number of tokens up to which a linear scan after each merge is faster than a heap.
const shortWord = 32

// join applies merges to ids in place until none applies, and returns the new length.
func (m *bytePair) join(s *scratch, ids []int32) int {
	if len(ids) > shortWord {
		return m.joinLong(s, ids)
	}
	var next [shortWord]merge // what ids[i] and ids[i+1] become
	none := merge{rank: maxRank}
	look := func(i int) merge {
		if found, ok := m.merges[[2]int32{ids[i], ids[i+1]}]; ok {
			return found
		}
		return none
	}
	for i := range len(ids) - 1 {
		next[i] = look(i)
	}
	for len(ids) > 1 {
		best := 0
		for i := 1; i < len(ids)-1; i++ {
			if next[i].rank < next[best].rank {
				best = i
			}
		}
		if next[best].rank == maxRank {
			break
		}
		ids[best] = next[best].id
		copy(ids[best+1:], ids[best+2:])
		copy(next[best:], next[best+1:len(ids)-1])
		ids = ids[:len(ids)-1]
		if best > 0 {
			next[best-1] = look(best - 1)
		}
		if best < len(ids)-1 {
			next[best] = look(best)
		}
	}
	return len(ids)
}

// maxRank is the rank of a pair that has no merge.
const maxRank = 1<<31 - 1

// joinLong is join for long words, in time n log n. Links skip ids that were merged into their left neighbour.
func (m *bytePair) joinLong(s *scratch, ids []int32) int {
	const merged = -1
	s.links = s.links[:0]
	for i := range ids {
		s.links = append(s.links, link{int32(i - 1), int32(i + 1)})
	}
	links, heap := s.links, s.heap[:0]
	look := func(left int32) {
		right := links[left].right
		if int(right) == len(ids) {
			return
		}
		if found, ok := m.merges[[2]int32{ids[left], ids[right]}]; ok {
			heap.push(candidate{found.rank, left, ids[left], ids[right], found.id})
		}
	}
	for i := range ids {
		look(int32(i))
	}
	for len(heap) > 0 {
		c := heap.pop()
		right := links[c.at].right
		if ids[c.at] != c.a || int(right) == len(ids) || ids[right] != c.b {
			continue // one of them has been merged with another neighbour
		}
		ids[c.at], ids[right] = c.id, merged
		links[c.at].right = links[right].right
		if after := links[c.at].right; int(after) < len(ids) {
			links[after].left = c.at
		}
		if before := links[c.at].left; before >= 0 {
			look(before)
		}
		look(c.at)
	}
	s.heap = heap
	return len(slices.DeleteFunc(ids, func(id int32) bool { return id == merged }))
}

// link holds the indices of a token's neighbors.
type link struct{ left, right int32 }

// candidate is a merge of the ids a and b, where a is at index at.
type candidate struct{ rank, at, a, b, id int32 }

// Before orders by rank, then from left to right.
func (c candidate) Before(other candidate) bool {
	return c.rank < other.rank || c.rank == other.rank && c.at < other.at
}
