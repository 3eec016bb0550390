package journal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A run that goes on with more epochs gets another fingerprint. Its journals have the records of the shorter run before its
// own, and count as those of one run.

// Start is what a start record says, with the event before it that names another run.
type Start struct {
	Run       string // fingerprint
	Continues string // that of the run whose state it began with; "" if that was its own
	Version   uint64 // of that state
	Step      uint64 // of that state
}

// Origin finds out to which run the records of a journal belong.
type Origin struct {
	Run       string // fingerprint of the run that the process trains; "" before it began
	continues string // of the run that the next start continues
}

// Next takes the next record. If it is a start, started is true.
func (o *Origin) Next(r *Record) (s Start, started bool) {
	switch {
	case r.Flawed:
	case r.T == "open":
		o.continues = ""
	case r.T == "event" && r.Run != "":
		o.continues = r.Run
	case r.T == "start":
		o.Run = r.Text
		return Start{r.Text, o.continues, r.Transition, r.Step}, true
	}
	return Start{}, false
}

// ErrSeveralRuns is the error for a directory with journals of more than one run.
var ErrSeveralRuns = errors.New("the journals are of several runs")

// Lineage joins the runs that continue each other.
type Lineage struct {
	next map[string]string // from a run to another one of the same lineage; "" for one of each lineage
	dirs map[string]string // by run: a directory with a journal of it
}

// Add adds the run of a start in a journal of directory dir, and the run that it continues.
func (l *Lineage) Add(s Start, dir string) {
	if l.next == nil {
		l.next, l.dirs = map[string]string{}, map[string]string{}
	}
	l.dirs[s.Run] = cmp.Or(l.dirs[s.Run], dir)
	for _, run := range []string{s.Run, s.Continues} {
		if _, known := l.next[run]; !known && run != "" {
			l.next[run] = ""
		}
	}
	if a, b := l.root(s.Run), l.root(s.Continues); s.Continues != "" && a != b {
		l.next[b] = a
	}
}

func (l *Lineage) root(run string) string {
	for l.next[run] != "" {
		run = l.next[run]
	}
	return run
}

// Check returns ErrSeveralRuns if the runs in a directory are not of one lineage.
func (l *Lineage) Check(dir string) error {
	number := 0
	for _, next := range l.next {
		if next == "" {
			number++
		}
	}
	if number <= 1 {
		return nil
	}
	in := slices.Compact(slices.Sorted(maps.Values(l.dirs)))
	return fmt.Errorf("%s: %w (in %s): name the directory of one run", dir, ErrSeveralRuns, strings.Join(in, ", "))
}
