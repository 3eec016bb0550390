package agent

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// taskWithBase has adapters on a shared base, and saves only at its end.
func taskWithBase(t *testing.T) *step.Task {
	adapters := func() (*job.Job, dataset.Dataset, dataset.Dataset, error) {
		j, train, err := testjobs.Prompted("lora: {rank: 2}")
		return j, train, nil, err
	}
	return withOtherStart(t, changedTask(t, adapters, func(j *job.Job) { j.Checkpoint.SharedBase, j.Checkpoint.EverySteps = true, 0 }))
}

// stoppingDisk calls stop when a checkpoint other than the initial state gets its name.
type stoppingDisk struct {
	checkpoint.FS
	stop func()
}

func (d stoppingDisk) Rename(from, to string) error {
	if name := filepath.Base(to); strings.HasPrefix(name, "0") && strings.Trim(name, "0") != "" {
		d.stop()
	}
	return d.FS.Rename(from, to)
}

func TestAStopWaitsOnlyForTheHashOfASmallModel(t *testing.T) {
	t.Parallel()
	task := taskWithBase(t)
	want := fitted(t, task)
	for name, large := range map[string]bool{"small": false, "large": true} {
		f := newCluster(t, task)
		c := f.config(name, "", 0)
		if large {
			c.quickHashBytes = 1
		}
		if o := f.run(cancelled(), c); o.err != nil || o.Finished || (o.ModelSHA256 == "") != large {
			t.Errorf("%s, stopped at its start: %+v", name, o)
		}

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		f = newCluster(t, task)
		c.Dir, c.Checkpoints, c.fs = f.dir, filepath.Join(f.dir, "checkpoints"), stoppingDisk{checkpoint.OS(), stop}
		o := f.run(ctx, c)
		if o.err != nil || !o.Finished || o.Checkpoint == "" || (o.ModelSHA256 == "") != large {
			t.Errorf("%s, stopped at its end: %+v", name, o)
		}
		saved := must(must(checkpoint.Open(checkpoint.OS(), c.Checkpoints))(t).Load(o.Checkpoint))(t)

		c.fs = nil
		if o := f.run(t.Context(), c); o.StateSHA256 != want || o.ModelSHA256 != fmt.Sprintf("%x", checkpoint.ModelDigest(saved)) {
			t.Errorf("%s, started again: %+v, want the state %s", name, o, want)
		}
	}
}

func TestAStopAbandonsAnInitialStateThatNoCheckpointNeeds(t *testing.T) {
	t.Parallel()
	task := taskWithBase(t)
	a := must(newAgent(newCluster(t, task).config("a", "", 0), 0))(t)
	defer a.report.close()
	defer a.cancel()
	a.saver = must(newSaver(a))(t)
	a.saver.prepare = func() {
		for !a.saver.abandoned.Load() { // stop sets it, and offers nothing to wait on
			runtime.Gosched()
		}
		a.keepStart()
	}
	a.saver.start(1)
	a.saver.stop()
	if versions := must(a.saver.store.Versions(task.Trajectory))(t); len(versions) > 0 {
		t.Errorf("the store has the versions %v", versions)
	}
}
