// Package runlog analyzes the journals of a run: Replay compares them with a recomputation of the steps, and Explain summarizes
// what happened.
package runlog

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
)

// Log holds the journals of all nodes of a run.
type Log struct {
	Dir         string
	Fingerprint string // of the run that started last, in hex; "" if no node has started training
	Nodes       []string
	Records     []Record       // ordered by time, without those in Flaws; see also Outline
	Flaws       []journal.Flaw // lines that were changed, moved or removed after they were written
	Torn        int            // number of lines that a killed process left incomplete
	Old         int            // number of lines that old versions wrote without a checksum

	merger *journal.Merger
	steps  map[uint64][]Record // by the state version that they produced, without those that were rolled back
}

// Record is a line of a node's journal.
type Record struct {
	Node string
	journal.Record
	source *journal.Source
	run    string // fingerprint of the run that the process trained; "" before it started
}

// Exists reports whether dir is a run directory with a journal.
func Exists(dir string) bool {
	_, err := journal.Paths(dir)
	return err == nil
}

// Open reads the journals in the run directory of a node or of a launch. The error wraps fs.ErrNotExist if there is none, and
// journal.ErrSeveralRuns if they belong to different jobs or datasets.
func Open(dir string) (*Log, error) { return open(dir, func(*journal.Record) bool { return true }) }

// Outline is Open for Explain, which needs no memory for steps. Records has only the starts, ends and notable events, and the last
// record between two of these.
func Outline(dir string) (*Log, error) {
	return open(dir, func(r *journal.Record) bool {
		return r.T == "open" || r.T == "start" || r.T == "end" || r.T == "event" && !journal.Routine(r.EventKind())
	})
}

// open reads the records that pass keep. Of consecutive other records it keeps the last one, with their highest step.
func open(dir string, keep func(*journal.Record) bool) (*Log, error) {
	m := journal.NewMerger(dir)
	l := &Log{Dir: dir, merger: m, steps: map[uint64][]Record{}}
	err := m.ReadAll(func(s *journal.Source, r *journal.Record) {
		next := Record{"", *r, s, s.Run}
		if n := len(l.Records) - 1; n >= 0 && l.Records[n].source == s && !keep(&l.Records[n].Record) && !keep(r) {
			next.Step = max(next.Step, l.Records[n].Step)
			l.Records = l.Records[:n]
		}
		l.Records = append(l.Records, next)
	})
	if err := cmp.Or(err, m.CheckOneRun()); err != nil {
		return nil, err
	}
	l.Fingerprint, l.Flaws = m.Fingerprint(), m.Flaws()
	l.Torn, l.Old = m.Lines()
	for _, s := range m.Sources {
		l.Nodes = append(l.Nodes, s.Node)
	}
	l.Records = slices.DeleteFunc(l.Records, func(r Record) bool { return r.T == "step" && m.Superseded(r.run, &r.Record) })
	slices.SortStableFunc(l.Records, func(a, b Record) int { return a.Time.Compare(b.Time) })
	for i := range l.Records {
		r := &l.Records[i]
		if r.Node = r.source.Node; r.T == "step" && !m.RolledBack(&r.Record) {
			l.steps[r.Transition] = append(l.steps[r.Transition], *r)
		}
	}
	for _, records := range l.steps {
		slices.SortStableFunc(records, func(a, b Record) int { return cmp.Compare(a.Node, b.Node) })
	}
	return l, nil
}

// IsUpdate reports whether a record is that of a training step, not of an evaluation or the like.
func IsUpdate(r journal.Record) bool { return r.T == "step" && r.Kind == string(step.Update) }

// Steps returns the steps that can be compared with a recomputation, in ascending order.
func (l *Log) Steps() (all []uint64) {
	for _, records := range l.steps {
		if r := records[0]; IsUpdate(r.Record) && (r.Gradient != "" || r.Watch != "") {
			for back := range r.UpdateSteps() {
				all = append(all, r.Step-back)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
