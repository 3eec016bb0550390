package observe

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// span is an interval in which a node was running.
type span struct{ begin, end time.Time }

// minPause is the shortest gap without a running node that counts as a pause. A shorter gap is a restart of a node.
const minPause = 10 * time.Second

// clock converts wall-clock time to run time, which starts at 0 and excludes pauses.
type clock struct {
	begin  time.Time
	pauses []span
}

// clockOf returns the clock of a run. A process counts as running from the start of training, since it may first wait long for its data.
func clockOf(processes []*journal.Process) (c clock) {
	var spans []span
	for _, p := range processes {
		spans = append(spans, span{p.First, p.First})
		if !p.Started.IsZero() {
			spans = append(spans, span{p.Started, p.Last})
		}
	}
	if len(spans) == 0 {
		return c
	}
	slices.SortFunc(spans, func(a, b span) int { return a.begin.Compare(b.begin) })
	c.begin = spans[0].begin
	end := spans[0].end
	for _, s := range spans {
		if s.begin.Sub(end) >= minPause {
			c.pauses = append(c.pauses, span{end, s.begin})
		}
		if s.end.After(end) {
			end = s.end
		}
	}
	return c
}

// at returns the time of the run in seconds.
func (c clock) at(t time.Time) float64 {
	ran := t.Sub(c.begin)
	for _, p := range c.pauses {
		if t.After(p.begin) {
			ran -= min(p.end.Sub(p.begin), t.Sub(p.begin))
		}
	}
	return max(0, ran).Seconds()
}

// Elapsed returns the time of the run at a moment, in seconds. It is negative before the start of the run.
func (h *History) Elapsed(t time.Time) float64 {
	c := clockOf(h.merger.Processes)
	if t.Before(c.begin) {
		return t.Sub(c.begin).Seconds()
	}
	return c.at(t)
}

// continues reports whether all times computed with the old clock remain valid.
func (c clock) continues(old clock) bool {
	n := len(old.pauses)
	return c.begin.Equal(old.begin) && len(c.pauses) >= n && slices.Equal(c.pauses[:n], old.pauses)
}
