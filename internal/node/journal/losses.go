package journal

import (
	"errors"
	"io/fs"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// Loss is the mean loss of a step.
type Loss struct {
	At    int64 // when the step was done, in milliseconds since 1970; 0 if that is not known, and negative if the step was skipped and has no loss
	Value float64
}

// Losses reads the loss of each step from a journal, also while that is being written.
type Losses struct {
	All      []Loss // by step: the first is that of step 1
	Searched uint64 // what is missing up to this step remains unknown: no other node had it either
	Changes  int    // goes up when All has changed before its end: after a rollback, and when a loss that was given up is found

	tail     *Tail
	start    uint64 // step of the state with which the node last began to train
	expelled bool   // the last event is that the others go on without this node
}

// NewLosses returns an empty Losses of the journal at path. Update reads it.
func NewLosses(path string) *Losses { return &Losses{tail: NewTail(path)} }

// Update reads the lines that are new. It is no error if there is no journal yet.
func (l *Losses) Update() error {
	if err := l.tail.Next(l.take); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (l *Losses) take(r *Record) {
	switch {
	case r.Flawed: // its step could be any number
	case r.T == "step" && r.Kind == string(step.Update):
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
	case r.T == "start":
		l.start = r.Step
	case r.EventKind() == report.EventRollback:
		l.undo(r.Step)
	case r.T == "event":
		l.expelled = r.EventKind() == report.EventExpelled && r.About == r.Node
	case r.T == "end" && l.expelled: // it has computed wrongly, and does not know since when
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

// maxLosses limits the memory that a damaged line can make Losses take.
const maxLosses = 1 << 30

// set sets the loss of a step unless it is known: a step that was computed again has the same one.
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
