// Package runlog reads the journals of all nodes of a run, compares them with a recomputation of the
// run's steps (Replay), and summarizes what happened (Explain).
package runlog

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// Log has the journals of all nodes of a run.
type Log struct {
	Dir         string
	Fingerprint string // of the run, in hex; "" if no node has begun to train; of the last one if it went on with another end
	Nodes       []string
	Records     []Record     // by time, without those in Flaws
	Flaws       []train.Flaw // lines that were changed, moved or removed after they were written
	Torn        int          // lines that a killed process did not complete
	Old         int          // lines without a checksum, written by old versions

	steps map[uint64][]Record // by the state version that they led to, without those rolled back
}

// Record is a line of a node's journal.
type Record struct {
	Node string
	train.Record
	run string // fingerprint of the run that the process trained; "" before it began
}

// ErrSeveralRuns is the error for a directory with journals of more than one run.
var ErrSeveralRuns = journal.ErrSeveralRuns

// Exists reports whether a directory is a run directory, with a journal.
func Exists(dir string) bool {
	_, err := journal.Paths(dir)
	return err == nil
}

// Open reads the journals of a run directory: that of a node, or that of a launch with one for each node. The error is
// fs.ErrNotExist if there is none, and ErrSeveralRuns if they are of different jobs or data.
func Open(dir string) (*Log, error) {
	paths, err := journal.Paths(dir)
	if err != nil {
		return nil, err
	}
	l := &Log{Dir: dir, steps: map[uint64][]Record{}}
	var runs journal.Lineage
	var undone journal.Undone
	for _, path := range paths {
		j, err := journal.Read(path)
		if err != nil {
			return nil, err
		}
		l.add(j, &runs, &undone)
	}
	if err := runs.Check(dir); err != nil {
		return nil, err
	}
	l.Fingerprint = undone.Current()
	l.Records = slices.DeleteFunc(l.Records, func(r Record) bool { return r.T == "step" && undone.Ended(r.run, &r.Record) })
	slices.SortStableFunc(l.Records, func(a, b Record) int { return a.Time.Compare(b.Time) })
	l.index(&undone)
	return l, nil
}

// add adds the journal of a node. The node's name is that in its start record, or else that of its directory.
func (l *Log) add(j *train.Journal, runs *journal.Lineage, undone *journal.Undone) {
	dir := filepath.Dir(j.Path)
	node := filepath.Base(dir)
	for _, r := range j.Records {
		if r.T == "start" && r.Node != "" && !r.Flawed {
			node = r.Node
		}
	}
	l.Nodes = append(l.Nodes, node)
	l.Flaws = append(l.Flaws, j.Flaws...)
	l.Torn += len(j.Torn)
	l.Old += j.Old
	var origin journal.Origin
	for _, r := range j.Records {
		start, started := origin.Next(&r)
		if started {
			runs.Add(start, dir)
		}
		undone.Add(&r, start, started)
		if !r.Flawed {
			l.Records = append(l.Records, Record{node, r, origin.Run})
		}
	}
}

// index fills in the steps.
func (l *Log) index(undone *journal.Undone) {
	for _, r := range l.Records {
		if r.T == "step" && !undone.RolledBack(&r.Record) {
			l.steps[r.Transition] = append(l.steps[r.Transition], r)
		}
	}
	for _, records := range l.steps {
		slices.SortStableFunc(records, func(a, b Record) int { return cmp.Compare(a.Node, b.Node) })
	}
}

// IsUpdate reports whether a record is that of a training step, not of an evaluation or the like.
func IsUpdate(r train.Record) bool { return r.T == "step" && r.Kind == string(step.Update) }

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
