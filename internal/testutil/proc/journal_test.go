package proc

import (
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// update is a step of two samples, in which a rank computed microbatches [lo, hi) of four.
func update(version uint64, world, lo, hi int) journal.Record {
	return journal.Record{T: "step", Kind: "update", Transition: version, Generation: 1, World: world, Lo: lo, Hi: hi, Samples: 2, Watch: "w"}
}

func enters(view string) journal.Record { return journal.Record{T: "event", Kind: "view", View: view} }

// divided is a run of two nodes that trained together, and then each alone, in views of one generation.
func divided() []Incarnation {
	evaluate := journal.Record{T: "step", Kind: "evaluate", Transition: 3, Watch: "w"}
	return []Incarnation{
		{"node-1", []journal.Record{enters("a"), update(1, 2, 0, 2), enters("b"), update(2, 1, 0, 4), evaluate}},
		{"node-2", []journal.Record{enters("a"), update(1, 2, 2, 4), enters("c"), update(2, 1, 0, 4), evaluate}},
	}
}

func TestCheckReportsWhatIsWrong(t *testing.T) {
	run := Run{Versions: 3, Microbatches: 4, Samples: 4}
	if bad := Check(divided(), run); len(bad) > 0 {
		t.Errorf("a correct run: %q", bad)
	}
	for _, c := range []struct {
		spoil func([]Incarnation)
		want  string
	}{
		{func(all []Incarnation) { all[0].Records[3].Transition = 1 }, "node-1 went back from state version 1 to 1"},
		{func(all []Incarnation) { all[1].Records[3].Watch = "v" }, "a different state at version 2"},
		{func(all []Incarnation) { all[0].Records, all[1].Records = all[0].Records[:4], all[1].Records[:4] }, "state version 3 is in no journal"},
		{func(all []Incarnation) { all[1].Records[1].Lo = 1 }, "state version 1, view a: microbatches computed twice"},
		{func(all []Incarnation) { all[1].Records[2].View = "b" }, "state version 2, view b: microbatches computed twice"},
		{func(all []Incarnation) { all[0].Records[1].Samples, all[1].Records[1].Samples = 1, 1 }, "used 3 samples, want 4"},
	} {
		all := divided()
		c.spoil(all)
		if bad := strings.Join(Check(all, run), "\n"); !strings.Contains(bad, c.want) {
			t.Errorf("%q, want %q", bad, c.want)
		}
	}
}

func TestQuantilesAreMeasuredTimes(t *testing.T) {
	times := []time.Duration{5, 1, 4, 2, 3}
	for q, want := range map[float64]time.Duration{0: 1, 0.5: 3, 0.99: 5, 1: 5} {
		if got := Quantile(times, q); got != want {
			t.Errorf("q %g: %d, want %d", q, got, want)
		}
	}
}
