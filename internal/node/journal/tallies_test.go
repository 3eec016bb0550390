package journal

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestSpansBehaveLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s spans[int]
		m := map[uint64]int{}
		for range 60 {
			n, v := rapid.Uint64Range(0, 12).Draw(t, "n"), rapid.IntRange(1, 3).Draw(t, "v")
			if old, known := s.put(n, v); old != m[n] || known != (m[n] != 0) {
				t.Fatalf("%d had %d, %t, want %d", n, old, known, m[n])
			}
			m[n] = v
		}
	})
}

func TestTalliesOfALongRunStaySmall(t *testing.T) {
	var s spans[int]
	h := durations{}
	for n := range uint64(50_001) {
		s.put(n+100, 1) // one side of a partition is ahead
		s.put(n, 2)
		h.add(time.Millisecond + time.Duration(n)*20)
	}
	if len(s) != 2 || len(h) > 1001 || h.median() != 1500*time.Microsecond {
		t.Errorf("%d spans, %d durations, median %v", len(s), len(h), h.median())
	}
}
