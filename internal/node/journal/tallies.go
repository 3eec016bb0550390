package journal

import (
	"maps"
	"slices"
	"sort"
	"time"
)

// spans maps integers to values. Consecutive integers with the same value share one entry, so a long run needs few.
type spans[V comparable] []span[V]

// span gives the integers [lo, hi) a value. Spans are sorted and don't overlap.
type span[V comparable] struct {
	lo, hi uint64
	value  V
}

// put sets the value of n and returns the previous one, if there was one.
func (s *spans[V]) put(n uint64, v V) (old V, known bool) {
	all := *s
	i := sort.Search(len(all), func(i int) bool { return all[i].hi > n })
	if known = i < len(all) && all[i].lo <= n; known {
		if old = all[i].value; old == v {
			return old, true
		}
		rest := slices.DeleteFunc([]span[V]{{all[i].lo, n, old}, {n + 1, all[i].hi, old}}, func(p span[V]) bool { return p.lo == p.hi })
		all = slices.Replace(all, i, i+1, rest...)
		if len(rest) > 0 && rest[0].hi == n {
			i++
		}
	}
	if i > 0 && all[i-1].hi == n && all[i-1].value == v {
		all[i-1].hi++
	} else {
		all = slices.Insert(all, i, span[V]{n, n + 1, v})
	}
	*s = all
	return old, known
}

// durations counts durations by their first four digits.
type durations map[time.Duration]int

func (h durations) add(d time.Duration) {
	unit := time.Duration(1)
	for d.Abs()/unit >= 10_000 {
		unit *= 10
	}
	h[d.Truncate(unit)]++
}

// median returns 0 if there are no durations.
func (h durations) median() time.Duration {
	rest := 0
	for _, n := range h {
		rest += n
	}
	rest /= 2
	for _, d := range slices.Sorted(maps.Keys(h)) {
		if rest -= h[d]; rest < 0 {
			return d
		}
	}
	return 0
}
