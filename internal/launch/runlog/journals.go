// Package runlog analyzes the journals of a run: Replay compares them with a recomputation of the steps, and Explain summarizes
// what happened.
package runlog

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// Log holds the journals of all nodes of a run.
type Log struct {
	Dir         string
	Fingerprint string // of the run that started last, in hex; "" if no node has started training
	Nodes       []string
	Flaws       []journal.Flaw // lines that were changed, moved or removed after they were written
	Torn        int            // number of lines that a killed process left incomplete
	Old         int            // number of lines that old versions wrote without a checksum

	timeline *journal.Timeline
	steps    map[uint64][]*journal.Record // by the state version that they produced, without those that were rolled back
}

// Exists reports whether dir is a run directory with a journal.
func Exists(dir string) bool {
	_, err := journal.Paths(dir)
	return err == nil
}

// Open reads the journals in the run directory of a node or of a launch. The error wraps fs.ErrNotExist if there is none, and
// journal.ErrSeveralRuns if they belong to different jobs or datasets.
func Open(dir string) (*Log, error) { return open(dir, journal.ReadTimeline) }

// OpenRun is like Open. Of a job with periods, it prefers the night with the fingerprint run to the latest.
func OpenRun(dir, run string) (*Log, error) {
	return open(dir, func(dir string) (*journal.Timeline, error) { return journal.ReadTimelineOf(dir, run) })
}

// Outline is Open for Explain, which needs no memory for steps.
func Outline(dir string) (*Log, error) { return open(dir, journal.ReadOutline) }

func open(dir string, read func(dir string) (*journal.Timeline, error)) (*Log, error) {
	t, err := read(dir)
	if err != nil {
		return nil, err
	}
	if err := t.CheckOneRun(); err != nil {
		return nil, err
	}
	l := &Log{Dir: dir, Fingerprint: t.Fingerprint(), Flaws: t.Flaws(), timeline: t, steps: map[uint64][]*journal.Record{}}
	l.Torn, l.Old = t.Lines()
	for _, s := range t.Sources {
		l.Nodes = append(l.Nodes, s.Node)
	}
	for _, r := range t.Records {
		if r.T == "step" && !t.RolledBack(r) {
			l.steps[r.Transition] = append(l.steps[r.Transition], r)
		}
	}
	for _, records := range l.steps {
		slices.SortStableFunc(records, func(a, b *journal.Record) int { return cmp.Compare(a.Node, b.Node) })
	}
	return l, nil
}

// Steps returns the steps that can be compared with a recomputation, in ascending order.
func (l *Log) Steps() (all []uint64) {
	for _, records := range l.steps {
		if r := records[0]; r.IsUpdate() && (r.Gradient != "" || r.Watch != "") {
			for back := range r.UpdateSteps() {
				all = append(all, r.Step-back)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
