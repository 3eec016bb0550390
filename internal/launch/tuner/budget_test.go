package tuner

import (
	"testing"

	"github.com/dlnode/dlnode/tune"
)

func TestTrialsShareTheMemoryOfTheMachine(t *testing.T) {
	const cpus, bytes = 8, 1000
	for _, c := range []struct {
		workers      int
		first, later int64 // the needs of trials
		want         Parallelism
		together     int // of the later trials
	}{
		{0, 10, 10, Parallelism{8, 1, 8}, 8},
		{0, 400, 400, Parallelism{2, 4, 8}, 2},
		{3, 400, 10, Parallelism{2, 4, 3}, 2},
		{0, 10, 300, Parallelism{8, 1, 8}, 3},
		{0, 10, 5000, Parallelism{8, 1, 8}, 1},
		{0, 5000, 5000, Parallelism{1, 8, 8}, 1},
	} {
		b := newBudget(Config{Search: &tune.Search{Trials: 20}, Workers: c.workers}, cpus, bytes, c.first)
		together := 0
		for b.tryReserve(c.later) {
			together++
		}
		if b.Parallelism != c.want || together != c.together || together > 1 && int64(together)*b.limit(c.later) > bytes {
			t.Errorf("%+v: got %+v, and %d trials with %d bytes each", c, b.Parallelism, together, b.limit(c.later))
		}
	}
}
