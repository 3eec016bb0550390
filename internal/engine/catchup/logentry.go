package catchup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// LogEntry is the result of the all-reduce of one state change. A learner that has the previous state applies it with Replay, which
// runs the same code as the members but computes no gradient:
//
//	S(t+1) = Commit(S(t), entry(t))
//
// Nodes send it as JSON. The body of its Item is the mean gradient: the summed vector, and the rows of any sparse
// tables. With a program, its carried values take the place of the rows.
type LogEntry struct {
	Attempt  step.Attempt // the successful attempt
	ID       uint64       // identifies the attempt and its view
	Headers  [][]byte     // by rank
	Total    uint64       // as passed to step.Judge
	Elements int          // length of the mean gradient; 0 if there is none
	Sum      uint32       // checksum of the mean gradient

	RowElements int    `json:",omitempty"` // length of the vector of rows; 0 if there is none
	RowSum      uint32 `json:",omitempty"` // its checksum
}

// NewLogEntry returns the log entry of an attempt. It copies the mean gradient to dst, because step.Commit overwrites mean.
func NewLogEntry(t *step.Task, a *step.Attempt, id uint64, vd *step.Verdict, r step.Reduced, dst []float32, parallel step.ParallelFor) *Item {
	e := &LogEntry{Attempt: *a, ID: id, Headers: make([][]byte, len(r.Headers)), Total: r.Total}
	for i, b := range r.Headers {
		e.Headers[i] = slices.Clone(b)
	}
	switch {
	case a.Kind == step.Update && !vd.Skip:
		e.Elements, e.Sum = len(r.Mean.Dense), step.CopyWithChecksum(parallel, dst, r.Mean.Dense)
	case a.Kind == step.Evaluate && len(r.Mean.Carried) > 0:
		// A learner asks for the gradient before it has the head, so the second vector must follow one.
		dst = make([]float32, step.SumLen(t))
		e.Elements, e.Sum = len(dst), step.Checksum(parallel, [][]float32{dst})
	default:
		e.Sum = step.Checksum(parallel, nil)
		return NewItem(ItemHead{Entry: e}, nil)
	}
	rows := append(packRows(t.Trained.SparseTables(), r.Mean.Tables), r.Mean.Carried...)
	e.RowElements, e.RowSum = len(rows), step.Checksum(parallel, [][]float32{rows})
	return NewItem(ItemHead{Entry: e}, [][]float32{dst, rows})
}

// Replay applies a log entry to the state. dense and rows are the vectors of its body, which it overwrites. It returns
// an error and leaves s unchanged if the entry is corrupt or doesn't follow s, or if s differs from the state that the
// members had.
func Replay(t *step.Task, s *step.State, e *LogEntry, dense, rows []float32, parallel step.ParallelFor) error {
	a, want := &e.Attempt, step.NextAttemptFor(t, s, e.Attempt.Fed)
	if a.Transition != s.Transition || a.Kind != want.Kind || a.Step != s.Step {
		return fmt.Errorf("the log entry is for state version %d (%s, step %d), but the state has version %d (%s, step %d)", a.Transition, a.Kind, a.Step, s.Transition, s.Next, s.Step)
	}
	if err := step.CheckLabel(t, a); err != nil {
		return fmt.Errorf("invalid log entry for state version %d: its batch: %w", a.Transition, err)
	}
	if err := step.Bind(t, s, a); err != nil {
		return fmt.Errorf("invalid log entry for state version %d: %w", a.Transition, err)
	}
	if len(a.GradExps) != len(want.GradExps) || len(a.ScalarExps) != len(want.ScalarExps) || len(e.Headers) == 0 {
		return fmt.Errorf("invalid log entry for state version %d: %d gradient exponents, %d scalar exponents, %d headers", a.Transition, len(a.GradExps), len(a.ScalarExps), len(e.Headers))
	}
	vd := step.Judge(t, a, step.AnonymousView(len(e.Headers)), nil, e.Headers, e.Total)
	switch {
	case vd.OutOfSync != nil:
		return vd.OutOfSync
	case vd.Fatal != nil:
		return vd.Fatal
	case vd.Faults != nil:
		return errors.New(vd.Faults[0].Evidence)
	case vd.Retry != nil:
		return fmt.Errorf("the log entry of state version %d records a failed attempt", a.Transition)
	case step.HeaderWatchSum(e.Headers[0]) != step.WatchSum(s, parallel):
		return fmt.Errorf("state mismatch with the cluster at version %d: the cluster has rolled back, or this node's memory is corrupt", s.Transition)
	case a.Kind == step.Update && !vd.Skip && e.Elements != step.SumLen(t):
		return fmt.Errorf("the log entry of state version %d has a gradient of %d elements, expected %d", a.Transition, e.Elements, step.SumLen(t))
	case step.Checksum(parallel, [][]float32{dense[:e.Elements]}) != e.Sum, step.Checksum(parallel, [][]float32{rows}) != e.RowSum:
		return fmt.Errorf("the gradient of state version %d was corrupted in transit", a.Transition)
	}
	mean := step.Gradient{Dense: dense}
	if !vd.Skip {
		var err error
		if mean.Tables, mean.Carried, err = splitRows(t, a, rows); err != nil {
			return fmt.Errorf("invalid log entry for state version %d: %w", a.Transition, err)
		}
	}
	step.Commit(t, s, a, vd, mean, parallel)
	return nil
}
