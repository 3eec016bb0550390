package rig

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// update is a step of two samples, in which a rank computed microbatches [lo, hi) of four.
func update(version uint64, world, lo, hi int) *journal.Record {
	return &journal.Record{T: "step", Kind: "update", Transition: version, Generation: 1, World: world, Lo: lo, Hi: hi, Samples: 2, Watch: "w"}
}

func enters(view string) *journal.Record {
	return &journal.Record{T: "event", Kind: "view", View: view}
}

// divided is a run of two nodes that trained together, and then each alone, in views of one generation.
func divided() *journal.Timeline {
	evaluate := &journal.Record{T: "step", Kind: "evaluate", Transition: 3, Watch: "w"}
	a := []*journal.Record{enters("a"), update(1, 2, 0, 2), enters("b"), update(2, 1, 0, 4), evaluate}
	b := []*journal.Record{enters("a"), update(1, 2, 2, 4), enters("c"), update(2, 1, 0, 4), evaluate}
	return &journal.Timeline{Records: slices.Concat(a, b), Merger: &journal.Merger{Processes: []*journal.Process{
		{Source: &journal.Source{Node: "node-1"}, Records: a}, {Source: &journal.Source{Node: "node-2"}, Records: b},
	}}}
}

func TestCheckReportsWhatIsWrong(t *testing.T) {
	run := Run{Versions: 3, Microbatches: 4, Samples: 4}
	if bad := Check(divided(), run); len(bad) > 0 {
		t.Errorf("a correct run: %q", bad)
	}
	for want, spoil := range map[string]func(a, b []*journal.Record){
		"node-1 went back from state version 1 to 1":           func(a, _ []*journal.Record) { a[3].Transition = 1 },
		"a different state at version 2":                       func(_, b []*journal.Record) { b[3].Watch = "v" },
		"state version 3 is in no journal":                     func(a, _ []*journal.Record) { a[4].T = "epoch" },
		"state version 1, view a: microbatches computed twice": func(_, b []*journal.Record) { b[1].Lo = 1 },
		"microbatches computed twice: 4 of 4":                  func(_, b []*journal.Record) { b[1].Units = []int{1, 3} },
		"state version 2, view b: microbatches computed twice": func(_, b []*journal.Record) { b[2].View = "b" },
		"used 3 samples, want 4":                               func(a, b []*journal.Record) { a[1].Samples, b[1].Samples = 1, 1 },
	} {
		all := divided()
		spoil(all.Processes[0].Records, all.Processes[1].Records)
		if bad := strings.Join(Check(all, run), "\n"); !strings.Contains(bad, want) {
			t.Errorf("%q, want %q", bad, want)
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
	if odd, even := Median(times), Median([]float64{4, 1, 2, 9}); odd != 3 || even != 3 {
		t.Errorf("the medians are %d and %g, want 3", odd, even)
	}
}
