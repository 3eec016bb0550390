package catchup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
)

// LogEntry is the result of the all-reduce of one state change. A learner that has the state
// before goes on to the next one with it (Replay), by the same code as the members, but without
// computing any gradient:
//
//	S(t+1) = Commit(S(t), entry(t))
//
// Nodes send it as JSON. The body of its Item is the mean gradient.
type LogEntry struct {
	Attempt  step.Attempt // the successful one
	ID       uint64       // of the attempt and its view
	Headers  [][]byte     // of all ranks
	Total    uint64       // the argument of Judge
	Elements int          // of the mean gradient; 0 if there is none
	Sum      uint32       // checksum of the mean gradient
}

// NewLogEntry returns the log entry of an attempt. It copies the mean gradient to dst, because
// Commit uses up the memory of mean.
func NewLogEntry(a *step.Attempt, id uint64, vd *step.Verdict, headers [][]byte, total uint64, mean, dst []float32, parallel step.ParallelFor) *Item {
	e := &LogEntry{Attempt: *a, ID: id, Headers: make([][]byte, len(headers)), Total: total}
	for i, b := range headers {
		e.Headers[i] = slices.Clone(b)
	}
	if a.Kind != step.Update || vd.Skip {
		e.Sum = step.Checksum(parallel, nil)
		return NewItem(ItemHead{Entry: e}, nil)
	}
	e.Elements, e.Sum = len(mean), step.CopyWithChecksum(parallel, dst, mean)
	return NewItem(ItemHead{Entry: e}, [][]float32{dst})
}

// Replay applies a log entry to the state. mean is the mean gradient, whose memory it uses up. It
// returns an error, and leaves s as it is, if the entry doesn't belong to s or was damaged, or if
// s differs from the state that the members had.
func Replay(t *step.Task, s *step.State, e *LogEntry, mean []float32, parallel step.ParallelFor) error {
	a := &e.Attempt
	if a.Transition != s.Transition || a.Kind != s.Next || a.Step != s.Step {
		return fmt.Errorf("the log entry is of state version %d (%s, step %d), the state has version %d (%s, step %d)", a.Transition, a.Kind, a.Step, s.Transition, s.Next, s.Step)
	}
	if want := step.NextAttempt(t, s); len(a.GradExps) != len(want.GradExps) || len(a.ScalarExps) != len(want.ScalarExps) || len(e.Headers) == 0 {
		return fmt.Errorf("the log entry of state version %d has %d and %d exponents and %d headers", a.Transition, len(a.GradExps), len(a.ScalarExps), len(e.Headers))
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
		return fmt.Errorf("the log entry of state version %d is of an attempt that failed", a.Transition)
	case step.HeaderWatchSum(e.Headers[0]) != step.WatchSum(s, parallel):
		return fmt.Errorf("the members had another state at version %d: they have rolled back since, or a bit has flipped in the memory of this node", s.Transition)
	case a.Kind == step.Update && !vd.Skip && e.Elements != step.SumLen(t):
		return fmt.Errorf("the log entry of state version %d has a gradient of %d elements, want %d", a.Transition, e.Elements, step.SumLen(t))
	case step.Checksum(parallel, [][]float32{mean[:e.Elements]}) != e.Sum:
		return fmt.Errorf("the gradient of state version %d was damaged on its way here", a.Transition)
	}
	step.Commit(t, s, a, vd, mean, parallel)
	return nil
}
