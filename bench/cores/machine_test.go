package cores

import (
	"testing"
	"time"
)

func TestIdleThreadsTakeTheLastPartsOfOthers(t *testing.T) {
	for _, c := range []struct {
		parts   []time.Duration
		threads int
		want    time.Duration
	}{
		{[]time.Duration{1, 2, 3}, 1, 7},
		{[]time.Duration{1, 2, 3}, 3, 4},
		{[]time.Duration{1, 1, 5, 4}, 2, 8},
		{[]time.Duration{9, 1, 1, 1}, 2, 10},
	} {
		if got := makespan(c.parts, c.threads, 1); got != c.want {
			t.Errorf("%v take %v on %d threads, want %v", c.parts, got, c.threads, c.want)
		}
	}
}
