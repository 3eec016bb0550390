package agent

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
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

// slowHashDisk calls wait before the SHA-256 of a model is stored.
type slowHashDisk struct {
	checkpoint.FS
	wait func()
}

func (d slowHashDisk) RemoveAll(path string) error {
	if filepath.Base(path) == "whole.json" {
		d.wait()
	}
	return d.FS.RemoveAll(path)
}

func TestNodesExchangeAnswersWhileTheyHashTheModel(t *testing.T) {
	t.Parallel()
	task := taskWithBase(t)
	f, seed := newCluster(t, task), ""
	hashing, endHashing := context.WithTimeout(t.Context(), time.Minute)
	defer endHashing()
	var scorers [2]*Scoring
	var offered sync.WaitGroup
	for i, name := range []string{"a", "b"} {
		c := f.config(name, seed, 2)
		c.fs = slowHashDisk{checkpoint.OS(), func() { <-hashing.Done() }}
		c.Scoring = func(s *Scoring) { scorers[i] = s }
		started, start := context.WithCancel(hashing)
		c.Hashing = func(*step.Task, *checkpoint.Snapshot) { start() }
		offered.Go(func() { <-started.Done() })
		f.start(t.Context(), c)
		if seed == "" {
			seed = f.awaitSeed()
		}
	}
	offered.Wait()
	if hashing.Err() != nil {
		t.Fatal("the nodes did not offer their cores while they hashed")
	}

	team := scorers[0].Team()
	scorers[1].Team().Exchange([]scorecard.Answer{{Key: "an answer"}})
	_, err := scorers[0].Compute(hashing, nil, func(ctx context.Context) (*scorecard.Card, error) {
		for len(team.Exchange(nil)) == 0 && notify.Wait(ctx, nil, scoresPoll) {
		}
		return nil, ctx.Err()
	})
	if err != nil {
		t.Errorf("no answer has arrived: %v", err)
	}
	endHashing()
	f.wg.Wait()
	for _, s := range scorers {
		s.Close(t.Context())
	}
	for name, o := range f.out {
		if want := fitted(t, task); o.err != nil || o.StateSHA256 != want {
			t.Errorf("%s has the state %s (%v), want %s", name, o.StateSHA256, o.err, want)
		}
	}
}

func TestAStopAbandonsAnInitialStateThatNoCheckpointNeeds(t *testing.T) {
	t.Parallel()
	task := taskWithBase(t)
	a := must(newAgent(newCluster(t, task).config("a", "", 0), replica.Restarts{}))(t)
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
