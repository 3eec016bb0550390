package step

import (
	"bytes"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
)

// A finished run can be extended with more epochs or more early stopping patience. These fields only decide when a run ends, so the longer
// run passes through the same states as the shorter one. Only the shorter run's final state changes have to be undone.

// restore swaps the weights of the last epoch with those of the best. State.best then holds the last ones, from which the run can resume.
func (t *Task) restore(s *State) {
	s.willWrite()
	s.forgetChecksums()
	if !t.keepsLast() {
		copy(s.params, s.best)
		return
	}
	swap(s.params, s.best)
}

// restored reports whether the weights of an earlier epoch have been restored.
func (m *Meta) restored() bool {
	return (m.Next == Finish || m.Next == Done) && m.SavedEpoch() != len(m.History)
}

// Earlier returns the task of the run with the given fingerprint and canonical job, if that run differs from t's only in when it ends. It
// returns nil if anything else differs in job, data or initial state.
func (t *Task) Earlier(run [32]byte, canonical []byte) *Task {
	j := *t.Job
	j.Maths = j.EndingAs(canonical)
	if !bytes.Equal(j.Canonical(), canonical) {
		return nil
	}
	e := *t
	e.Job, e.canonical = &j, canonical
	e.identify()
	if e.Trajectory != run {
		return nil
	}
	return &e
}

// PastEndError is returned by GoOn for a state that lies beyond the end of the new run.
type PastEndError struct {
	Done  int  // epochs that the state has completed
	End   int  // epoch after which the new run ends
	Early bool // it ends by early stopping
}

func (e *PastEndError) Error() string {
	if e.Early {
		return fmt.Sprintf("%d epochs are complete, but with this patience early stopping ends the run after epoch %d", e.Done, e.End)
	}
	return fmt.Sprintf("%d epochs are complete, but the job has only %d", e.Done, e.End)
}

// GoOn converts a checkpoint of an earlier run (see Earlier) to a state from which this run resumes.
func (t *Task) GoOn(earlier *Task, snap *checkpoint.Snapshot) (*State, error) {
	s, err := FromSnapshot(earlier, snap)
	if err != nil {
		return nil, err
	}
	return t.Continue(earlier, s)
}

// Continue is GoOn for a state of the earlier run, which it modifies.
func (t *Task) Continue(earlier *Task, s *State) (*State, error) {
	if err := earlier.undoEnd(s); err != nil {
		return nil, err
	}
	if err := t.checkReaches(s); err != nil {
		return nil, err
	}
	if s.betweenEpochs() {
		t.endOrContinue(s)
	}
	return s, nil
}

// betweenEpochs reports whether the last state change has completed an epoch.
func (s *State) betweenEpochs() bool {
	n := len(s.History)
	return n > 0 && s.Next != Evaluate && s.Step == s.History[n-1].Step
}

// undoEnd reverts the state changes that ended the run, if it has ended.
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

// checkReaches returns an error if the run ends before state s, or skips it within a round.
func (t *Task) checkReaches(s *State) error {
	done := len(s.History)
	decided := s.History
	if s.Next == Evaluate && done > 0 {
		decided = s.History[:done-1]
	}
	var p stopping
	for i, e := range decided {
		epoch := i + 1
		if t.Job.EarlyStopping != nil && !e.WithinRound {
			t.observeStopping(&p, decided[:epoch])
		}
		early := epoch < t.Job.Epochs && !e.WithinRound && p.exhausted(t.Job.EarlyStopping, epoch)
		ends := early || epoch >= t.Job.Epochs
		if ends && (epoch < done || !s.betweenEpochs()) {
			return &PastEndError{done, epoch, early}
		}
	}
	return t.scheme.checkBetweenUpdates(t, s.Step)
}
