package journal

import (
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

// Loss is the mean loss of a step.
type Loss struct {
	At    int64 // completion time in Unix milliseconds; 0 if the loss is unknown, negative if the step was skipped
	Value float64
}

// Losses reads the loss of each step from a journal, even while the journal is being written.
type Losses struct {
	All      []Loss // All[i] is the loss of step i+1
	Searched uint64 // losses that are missing up to this step are unavailable: no other node had them either
	Changes  int    // incremented when an earlier part of All changes: after a rollback, or when an unavailable loss is found

	Periods []report.Period // those that were scored, including those of earlier nights

	tail     *Tail
	start    uint64 // step from which the node last started training
	expelled bool   // the last event was this node's expulsion
}

// NewLosses returns an empty Losses for the journal at path. Call Update to read it.
func NewLosses(path string) *Losses { return &Losses{tail: NewTail(path)} }

// Update reads the new lines of the journal. A journal that doesn't exist yet is not an error.
func (l *Losses) Update() error { return files.IgnoreMissing(l.tail.Next(l.take)) }

func (l *Losses) take(r *Record) {
	switch {
	case r.Flawed: // its step could be any number
	case r.IsUpdate():
		loss := Loss{At: -r.Time.UnixMilli()}
		if r.Loss != nil {
			loss = Loss{-loss.At, float64(*r.Loss)}
		}
		for back := range r.UpdateSteps() { // the steps of a round share its mean loss
			l.set(r.Step-back, loss)
		}
	case r.T == "missed" && len(r.Losses) == 0:
		l.Searched = max(l.Searched, r.Step)
	case r.T == "missed" && len(r.Losses) == len(r.Times):
		for i, v := range r.Losses {
			l.set(r.Step+uint64(i), Loss{r.Times[i], float64(v)})
		}
	case r.T == "periods":
		l.Periods = MergePeriods(l.Periods, r.Periods)
	case r.T == "start":
		l.start = r.Step
	case r.EventKind() == report.EventRollback:
		l.undo(r.Step)
	case r.T == "event":
		l.expelled = r.EventKind() == report.EventExpelled && r.About == r.Node
	case r.T == "end" && l.expelled: // any of its results since the start may be incorrect
		l.undo(l.start)
	}
}

// undo drops the losses after a step.
func (l *Losses) undo(step uint64) {
	l.Searched = min(l.Searched, step)
	if step < uint64(len(l.All)) {
		l.All = l.All[:step]
		l.Changes++
	}
}

// maxLosses limits the memory that a corrupt line can make Losses allocate.
const maxLosses = 1 << 30

// set sets the loss of a step unless it is known: a recomputed step has the same loss.
func (l *Losses) set(step uint64, loss Loss) {
	if step == 0 || step > maxLosses {
		return
	}
	if missing := int(step) - len(l.All); missing > 0 {
		l.All = append(l.All, make([]Loss, missing)...)
	}
	if at := &l.All[step-1]; at.At == 0 {
		*at = loss
		if step <= l.Searched {
			l.Changes++
		}
	}
}
