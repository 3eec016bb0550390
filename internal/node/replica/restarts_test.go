package replica

import (
	"testing"

	"github.com/dlnode/dlnode/cluster/view"
)

// All cases share one Restarts, in random order.
func TestEachCauseOfARestartHasItsOwnLimit(t *testing.T) {
	adopt := func(run byte, rows int) error {
		e := &AdoptError{IncompatibleError: &IncompatibleError{}}
		e.Other.Data[0], e.Other.Night.Rows = run, rows
		return e
	}
	var r Restarts
	for name, c := range map[string]struct {
		ended  error
		copies bool
		want   int
	}{
		"finished":         {nil, true, 0},
		"refused":          {&IncompatibleError{}, true, 0},
		"expelled":         {&ExpelledError{}, false, view.MaxReturns},
		"a run":            {adopt(1, 0), true, 1},
		"another run":      {adopt(2, 0), true, 1},
		"a run is lost":    {adopt(3, 0), false, 0},
		"a night restarts": {adopt(4, 9), false, triesOfANight},
	} {
		got := 0
		for got <= c.want && r.After(c.ended, func(*AdoptError) bool { return c.copies }) {
			got++
		}
		if got != c.want {
			t.Errorf("%s: %d restarts, want %d", name, got, c.want)
		}
	}
}
