package replica

import (
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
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
		ended    error
		possible bool
		want     int
	}{
		"finished":         {nil, true, 0},
		"refused":          {&IncompatibleError{}, true, 0},
		"expelled":         {&ExpelledError{}, false, view.MaxReturns},
		"a run":            {adopt(1, 0), true, triesOfAnAdoption},
		"a night":          {adopt(2, 9), true, triesOfAnAdoption},
		"impossible run":   {adopt(3, 0), false, 0},
		"impossible night": {adopt(4, 9), false, 0},
	} {
		got := 0
		for got <= c.want && r.After(c.ended, func(*AdoptError) bool { return c.possible }) {
			got++
		}
		if got != c.want {
			t.Errorf("%s: %d restarts, want %d", name, got, c.want)
		}
	}
}
