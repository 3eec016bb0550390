package web

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/observe"
)

// silentHistory is a History to which nothing is added.
type silentHistory struct {
	run observe.Run
	age time.Duration
}

func (h *silentHistory) Poll() (observe.Run, error) { return observe.Run{}, nil }
func (h *silentHistory) Run() observe.Run           { return h.run }
func (h *silentHistory) Age() time.Duration         { return h.age }
func (h *silentHistory) Abandoned() bool            { return h.age > 0 }

func TestAnOldJournalIsShownWithItsAge(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]string{
		"training": "waiting: a node to answer; the progress is as of 20s ago",
		"stopped":  "unreachable: the progress is as of 20s ago",
	} {
		current := observe.Progress{Rate: 100, Doing: "training"}
		h := &silentHistory{observe.Run{State: state, Progress: new(current)}, 20 * time.Second}
		source := &Files{Runs: []*File{{ID: "run", History: h}}}
		r := source.Read(t.Context()).Runs[0]
		looksActive := r.State == "waiting" && *r.Progress != observe.Progress{}
		if got := r.State + ": " + r.Waiting; got != want || looksActive {
			t.Errorf("got %q and %+v, want %q", got, r.Progress, want)
		}
		h.age = 0
		if r := source.Read(t.Context()).Runs[0]; r.State != state || r.Waiting != "" || *r.Progress != current {
			t.Errorf("a current run is %s for %q, with %+v", r.State, r.Waiting, r.Progress)
		}
	}
}
