package step

import (
	"errors"
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// end is what may differ between a run and the one that continues it.
type end struct{ epochs, patience int }

func endingTask(t *testing.T, version int, validates bool, e end) *Task {
	return changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.Numerics, j.Epochs = version, e.epochs
		if !validates {
			j.Validation, j.EarlyStopping.Monitor = nil, "loss"
		}
		j.EarlyStopping.Patience = e.patience
		if e.patience == 0 {
			j.EarlyStopping = nil
		}
	})
}

// statesOf returns a snapshot of each state of a run, by version, as if read from a disk.
func statesOf(t *testing.T, task *Task) (all []*checkpoint.Snapshot) {
	t.Helper()
	for r := solo(t, task, 1); ; r.advance(t) {
		all = append(all, Snapshot(task, r.state.clone()))
		if r.Done() {
			return all
		}
	}
}

// Each state of a run is a state of the run with another end, as long as that has not ended.
func TestARunResumesWithADifferentEnd(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version   int
		validates bool
		was, is   end
	}{
		{numerics.Newest, true, end{5, 9}, end{8, 9}},
		{numerics.Newest, true, end{8, 9}, end{5, 9}},
		{numerics.Newest, true, end{14, 1}, end{14, 3}},
		{numerics.Newest, true, end{14, 3}, end{14, 1}},
		{numerics.Newest, false, end{3, 0}, end{5, 0}},
		{numerics.Newest, false, end{5, 2}, end{6, 2}},
		{numerics.V2, true, end{5, 9}, end{8, 9}},
		{numerics.V2, true, end{14, 1}, end{14, 3}},
		{numerics.V2, false, end{3, 0}, end{5, 0}},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			was, is := endingTask(t, c.version, c.validates, c.was), endingTask(t, c.version, c.validates, c.is)
			earlier := is.Earlier(was.Trajectory, was.canonical)
			if earlier == nil {
				t.Fatal("the runs count as different")
			}
			had, want := statesOf(t, was), statesOf(t, is)
			at := -1 // the newest version that can be resumed
			for _, snap := range had {
				s, err := is.GoOn(earlier, snap)
				var past *PastEndError
				switch {
				case errors.As(err, &past):
					if snap.Epoch <= want[len(want)-1].Epoch && past.End != want[len(want)-1].Epoch {
						t.Errorf("version %d: %v; the run ends after epoch %d", snap.Transition, err, want[len(want)-1].Epoch)
					}
				case errors.Is(err, ErrLastLost) && c.version == numerics.V2:
				case err != nil:
					t.Errorf("version %d: %v", snap.Transition, err)
				case Digest(is, s) != checkpoint.Digest(want[s.Transition]):
					t.Errorf("version %d: the state differs from that of version %d of the other run:\n%s\n%s", snap.Transition, s.Transition, Snapshot(is, s).Meta, want[s.Transition].Meta)
				default:
					at = int(s.Transition)
				}
			}
			// All that both runs have is used, and a longer run resumes from the end of the shorter one.
			if both := min(len(want), len(had)) - 3; at < both {
				t.Errorf("the newest version that can be resumed is %d, want %d", at, both)
			}
		})
	}
}

func TestAnotherJobIsNoEarlierRun(t *testing.T) {
	t.Parallel()
	is := endingTask(t, numerics.Newest, true, end{8, 9})
	for name, change := range map[string]func(*job.Job){
		"seed":        func(j *job.Job) { j.Seed++ },
		"batch":       func(j *job.Job) { j.Batch.Global /= 2 },
		"numerics":    func(j *job.Job) { j.Numerics = numerics.V2 },
		"no stopping": func(j *job.Job) { j.EarlyStopping = nil },
	} {
		j := *is.Job
		change(&j)
		other := must(NewTask(&j, is.AllData, is.Test))(t)
		if is.Earlier(other.Trajectory, other.canonical) != nil {
			t.Errorf("another %s counts as the same run", name)
		}
	}
}
