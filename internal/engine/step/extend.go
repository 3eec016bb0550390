package step

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A run can go on after its end: with more epochs, or with more patience before early stopping. Both
// fields decide nothing but when a run ends, so the longer run goes through the states of the shorter
// one. Only what the shorter one did to end has to be undone.

// restore exchanges the weights of the last epoch for those of the best. State.best then has the
// last ones, from which the run can go on. Runs of the released numerics don't keep them.
func (t *Task) restore(s *State) {
	if !t.keepsLast() {
		copy(s.params, s.best)
		return
	}
	for i, x := range s.best {
		s.params[i], s.best[i] = x, s.params[i]
	}
}

func (t *Task) keepsLast() bool { return numerics.Of(t.Job.Numerics) != numerics.Released }

// restored reports whether the weights are those of an epoch before the last.
func (s *State) restored() bool {
	return (s.Next == Finish || s.Next == Done) && s.best != nil && s.Stopping.BestEpoch != len(s.History)
}

// Earlier returns the task of another run that differs from t's at most in when it ends, nil if
// there is more to it: another job, other data, another start. canonical is the job of that run.
func (t *Task) Earlier(run [32]byte, canonical []byte) *Task {
	j := *t.Job
	j.Maths = j.EndingAs(canonical)
	if !bytes.Equal(j.Canonical(), canonical) {
		return nil
	}
	e := *t
	e.Job, e.canonical = &j, canonical
	if e.identify(); e.Trajectory != run {
		return nil
	}
	return &e
}

// ErrLastLost is the error of GoOn for a finished state that has only the weights of the best epoch.
var ErrLastLost = errors.New("it has the weights of the best epoch, not those of the last, from which training would go on")

// PastEndError is the error of GoOn for a state that the other run never has, since it ends before.
type PastEndError struct {
	Done  int  // epochs that the state has behind it
	End   int  // epoch after which the run ends
	Early bool // by early stopping
}

func (e *PastEndError) Error() string {
	if e.Early {
		return fmt.Sprintf("%d epochs are done, but with this patience early stopping ends the run after epoch %d", e.Done, e.End)
	}
	return fmt.Sprintf("%d epochs are done, but the job has only %d", e.Done, e.End)
}

// GoOn returns the state in a checkpoint of an earlier run, see Earlier, as a state of this one.
func (t *Task) GoOn(earlier *Task, snap *checkpoint.Snapshot) (*State, error) {
	s, err := FromSnapshot(earlier, snap)
	if err != nil {
		return nil, err
	}
	if err := earlier.undoEnd(s); err != nil {
		return nil, err
	}
	if err := t.checkBefore(s); err != nil {
		return nil, err
	}
	if s.betweenEpochs() {
		t.endOrGoOn(s)
	}
	return s, nil
}

// betweenEpochs reports whether the last state change has completed an epoch.
func (s *State) betweenEpochs() bool {
	n := len(s.History)
	return n > 0 && s.Next != Evaluate && s.Step == s.History[n-1].Step
}

// undoEnd takes back what has happened since the decision to end, if the run has ended.
func (t *Task) undoEnd(s *State) error {
	if s.restored() {
		if !t.keepsLast() {
			return ErrLastLost
		}
		t.restore(s)
		s.Transition--
	}
	if s.Next == Done {
		s.Transition--
	}
	s.Stopping.Stopped = 0
	return nil
}

// checkBefore returns an error if the run ends before state s, or passes over it in a round.
func (t *Task) checkBefore(s *State) error {
	done := len(s.History)
	decided := s.History
	if s.Next == Evaluate {
		decided = s.History[:done-1]
	}
	var p stopping
	for i, e := range decided {
		epoch := i + 1
		if t.Job.EarlyStopping != nil && !e.WithinRound {
			t.observeStopping(&p, decided[:epoch])
		}
		early := epoch < t.Job.Epochs && p.exhausted(t.Job.EarlyStopping)
		ends := early || epoch >= t.Job.Epochs
		if ends && (epoch < done || !s.betweenEpochs()) {
			return &PastEndError{done, epoch, early}
		}
	}
	return t.checkBetweenUpdates(s.Step)
}
