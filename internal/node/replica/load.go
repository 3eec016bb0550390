package replica

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// LoadState returns the latest state in the store from which the task's run can resume, or the initial state if the store is empty. That
// can be a state of an earlier run that differs only in when it ends. notify receives events about corrupt files and about the step to
// resume from; their Time is zero.
func LoadState(t *step.Task, store *checkpoint.Store, notify func(report.Event)) (*step.State, error) {
	if err := store.Sweep(); err != nil {
		notify(report.Event{Kind: string(report.EventCorrupt), Text: fmt.Sprintf("cannot delete old temporary files: %v", err)})
	}
	runs, err := store.Trajectories()
	if err != nil {
		return nil, err
	}
	runs = slices.DeleteFunc(runs, func(r checkpoint.Run) bool { return t.IsOtherNight(r.ID, r.Job) })
	own := slices.ContainsFunc(runs, func(r checkpoint.Run) bool { return r.ID == t.Trajectory })
	var s *step.State
	if own || len(runs) == 0 {
		s, err = latestState(t, store, notify)
	} else {
		s = t.Start()
	}
	if err != nil {
		return nil, err
	}
	resumed := report.Event{Kind: string(report.EventResume), Step: s.Step, Text: fmt.Sprintf("resumes from the checkpoint of step %d", s.Step)}
	l := &longerRun{task: t, store: store, state: s}
	for _, r := range runs {
		if r.ID != t.Trajectory && r.Newest.Transition > l.state.Transition {
			l.tryRun(r)
		}
	}
	switch {
	case l.from != nil:
		resumed = report.Event{Kind: string(report.EventResume), Step: l.state.Step, Run: hex.EncodeToString(l.from[:]), Text: fmt.Sprintf(
			"continues a run of the same job with %s, from the checkpoint of step %d", ending(l.task.Job, l.earlier.Job), l.state.Step)}
	case !own && errors.Is(l.why, step.ErrWithinRound):
		notify(report.Event{Kind: string(report.EventResume), Run: hex.EncodeToString(l.rejected.ID[:]), Text: "trains from scratch: the shorter run of this job " +
			"ended within a round of local steps, and has no checkpoint from before that round"})
	case !own && len(runs) > 0:
		return nil, l.reject(runs[0])
	}
	if l.state.Transition > 0 {
		notify(resumed)
	}
	return l.state, nil
}

// latestState returns the latest valid state of the run in the store, or the initial state if there is none.
func latestState(t *step.Task, store *checkpoint.Store, notify func(report.Event)) (*step.State, error) {
	if versions, err := store.Versions(t.Trajectory); err == nil && slices.Equal(versions, []uint64{0}) {
		return t.Start(), nil // the task has that state, so reading it would only take time
	}
	snap, skipped, err := store.Latest(t.Trajectory)
	for _, s := range skipped {
		notify(report.Event{Kind: string(report.EventCorrupt), Text: fmt.Sprintf("skipped a corrupt checkpoint: %s: %s", s.Path, s.Reason)})
	}
	if errors.Is(err, checkpoint.ErrNone) {
		return t.Start(), nil
	}
	if err != nil {
		return nil, err
	}
	s, err := step.TakeSnapshot(t, snap)
	if err != nil {
		return nil, fmt.Errorf("checkpoint of state version %d: %w", snap.Transition, err)
	}
	return s, nil
}

// longerRun searches earlier runs for a state from which the task's run can resume.
type longerRun struct {
	task    *step.Task
	store   *checkpoint.Store
	state   *step.State // the newest so far
	from    *[32]byte   // the run that it belongs to; nil for the task's own
	earlier *step.Task  // of that run

	rejected *checkpoint.Run // an earlier run without a state to resume from
	why      error           // why its latest checkpoint is unusable
}

// tryRun adopts the latest state that a run shares with the task's run, if it is newer than the current one.
func (l *longerRun) tryRun(r checkpoint.Run) {
	earlier := l.task.Earlier(r.ID, r.Job)
	if earlier == nil {
		return
	}
	versions, why := l.store.Versions(r.ID)
	for _, v := range slices.Backward(versions) {
		if v <= l.state.Transition {
			return
		}
		s, err := l.load(earlier, v)
		if err != nil {
			why = cmp.Or(why, err)
			continue
		}
		if s.Transition > l.state.Transition {
			l.state, l.from, l.earlier = s, &r.ID, earlier
		}
		return
	}
	if why != nil { // else another process has removed the checkpoints meanwhile
		l.rejected, l.why = &r, why
	}
}

func (l *longerRun) load(earlier *step.Task, version uint64) (*step.State, error) {
	snap, err := l.store.LoadVersion(earlier.Trajectory, version)
	if err != nil {
		return nil, err
	}
	s, err := step.TakeSnapshot(earlier, snap)
	if err != nil {
		return nil, err
	}
	return l.task.Continue(earlier, s)
}

// ending describes when an earlier run ended, as far as that differs.
func ending(now, then *job.Job) string {
	var parts []string
	if then.Epochs != now.Epochs {
		parts = append(parts, fmt.Sprintf("epochs: %d", then.Epochs))
	}
	if es := then.EarlyStopping; es != nil && es.Patience != now.EarlyStopping.Patience {
		parts = append(parts, fmt.Sprintf("early_stopping.patience: %d", es.Patience))
	}
	return strings.Join(parts, " and ")
}

// reject returns the error for a store none of whose runs can be resumed as the task's. other is one of them.
func (l *longerRun) reject(other checkpoint.Run) error {
	if l.rejected == nil {
		return &OtherRunError{Dir: l.store.Dir(), Differences: differences(l.task, other)}
	}
	return &OtherRunError{Dir: l.store.Dir(), Differences: job.Diff(l.task.Job.Canonical(), l.rejected.Job), Reason: l.why.Error()}
}

// OtherRunError reports a directory that has checkpoints of a different run.
type OtherRunError struct {
	Dir         string
	Differences []string // between the two runs
	Reason      string   // why the run can't be resumed although the job differs only in when it ends; "" if it differs in more
}

// lengthMatters ends the difference in epochs of two runs whose learning rates differ from the first step on.
const lengthMatters = " (the learning rate schedule depends on the length of the run)"

func (e *OtherRunError) Error() string {
	differences := strings.Join(e.Differences, "\n  ")
	kept := "these weights and the optimizer state"
	if slices.ContainsFunc(e.Differences, func(d string) bool { return strings.HasPrefix(d, "sync") }) { // rounds have a different optimizer state
		kept = "these weights"
	}
	choices := "To train from scratch, choose another directory with --dir; for a new run with " + kept +
		", add " + advice.Flag("fork", e.Dir).String() + " and a different --dir"
	switch {
	case e.Reason != "":
		return fmt.Sprintf("the run in %s can't be resumed with a different stopping condition:\n  %s\nReason: %s\n%s", e.Dir, differences, e.Reason, choices)
	case strings.Contains(differences, lengthMatters):
		return fmt.Sprintf("the run in %s can't change its number of epochs:\n  %s\nA fork (--fork) trains further. It keeps %s, and restarts the schedule;\n"+
			"its epochs are in addition to those of this run.", e.Dir, differences, kept)
	}
	return fmt.Sprintf("%s has checkpoints of another run:\n  %s\nOnce a run has started, only epochs and early_stopping.patience can change. %s", e.Dir, differences, choices)
}

// differences lists how the task's run differs from one in a store. It omits the fields that may change after a run has started.
func differences(t *step.Task, other checkpoint.Run) []string {
	there := t.Identity() // a store doesn't record the dataset of a run
	there.Numerics, there.Job = job.NumericsOf(other.Job), other.Job
	as := *t.Job
	if as.CanResume(there.Numerics) {
		as.Resume(there.Numerics)
	}
	as.Maths = as.EndingAs(other.Job)
	here := there
	here.Numerics, here.Job = numerics.Of(as.Numerics), as.Canonical()
	if here.Numerics == there.Numerics && bytes.Equal(here.Job, there.Job) {
		return []string{otherInputs(t)}
	}
	diff := here.Differences("here", "there", there)
	for i, d := range diff {
		if strings.HasPrefix(d, "epochs: ") {
			diff[i] += lengthMatters
		}
	}
	return diff
}

// ChangedInputs says what may have changed if another run has the task's job. It returns "" if the jobs differ.
func ChangedInputs(t *step.Task, other checkpoint.Run) string {
	if text := otherInputs(t); slices.Contains(differences(t, other), text) {
		return text
	}
	return ""
}

// otherInputs lists what may have changed if a stored run has the task's job but a different fingerprint.
func otherInputs(t *step.Task) string {
	switch {
	case t.Job.Weights != nil:
		return "the data or the weights in weights.from have changed"
	case t.ForkStart() != nil:
		return "the data has changed, or the existing run was not started from the --fork checkpoint"
	}
	return "the data has changed, or the run was started with --fork, which must be passed again"
}
