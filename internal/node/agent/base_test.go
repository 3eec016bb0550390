package agent

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// forkedTask returns a task that starts trained.
func forkedTask(t *testing.T) *step.Task {
	task := smallTask(t)
	return must(task.WithStart(step.Snapshot(task, task.Start())))(t)
}

// olderForkedTask is like forkedTask, but the results of the base are not part of its state.
func olderForkedTask(t *testing.T) *step.Task {
	return must(forkedTask(t).WithNumerics(numerics.UnrankedStart.Last()))(t)
}

// baseRecords returns the validations of the base in the journal of a node.
func (f *testCluster) baseRecords(name string) []journal.Record {
	all := must(journal.Read(filepath.Join(f.dir, name, rundir.JournalName)))(f.t).Records
	return slices.DeleteFunc(all, func(r journal.Record) bool { return r.T != "base" })
}

func TestNodesValidateTheBaseTogether(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	f := newCluster(t, forkedTask(t))
	f.run(t.Context(), f.config("a", "", 2), f.config("b", "", 2))
	f.checkFinished(fitted(t, f.task))
	a, b := f.baseRecords("a"), f.baseRecords("b")
	if len(a) != 1 || len(b) != 1 || a[0].Node != "a" || b[0].Node != "b" || !slices.Equal(a[0].Values, b[0].Values) {
		t.Errorf("a has recorded %+v, and b %+v", a, b)
	}
	if !f.reported("before training: val_loss ") {
		t.Errorf("the events are %q", f.events)
	}
}

func TestANodeThatComesLaterCopiesTheResultsOfTheBase(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	f := newCluster(t, olderForkedTask(t))
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	first := f.config("a", "", 1)
	first.brake = func(attempt context.Context, _ uint64) {
		leave()
		<-attempt.Done()
	}
	f.run(ctx, first)
	config := func(name string) Config {
		c, shown := f.config(name, "", 2), &signal{text: "before training: val_loss ", seen: make(chan struct{})}
		c.Log = slog.New(slog.NewTextHandler(shown, nil))
		c.brake = func(attempt context.Context, step uint64) { // the run must outlast the copy
			if step > 0 && name == "b" {
				notify.Wait(attempt, shown.seen, busy)
			}
		}
		return c
	}
	f.run(t.Context(), config("a"), config("b"))
	f.checkFinished(fitted(t, f.task))
	if a, b := f.baseRecords("a"), f.baseRecords("b"); len(a) != 1 || len(b) != 1 || b[0].Node != "a" || !slices.Equal(a[0].Values, b[0].Values) {
		t.Errorf("a has recorded %+v, and b %+v", a, b)
	}
}

func TestTheBaseIsNotValidatedAgainAfterAStopInTheFirstStep(t *testing.T) {
	t.Parallel()
	f := newCluster(t, forkedTask(t))
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	c := f.config("a", "", 1)
	c.brake = func(attempt context.Context, _ uint64) {
		leave()
		<-attempt.Done()
	}
	if o := f.run(ctx, c); o.err != nil || o.Step != 0 || len(f.baseRecords("a")) != 1 {
		t.Fatalf("stopped at step %d with %+v: %v", o.Step, f.baseRecords("a"), o.err)
	}
	f.run(t.Context(), f.config("a", "", 1))
	f.checkFinished(fitted(t, f.task))
	if n := len(f.baseRecords("a")); n != 1 {
		t.Errorf("the base was validated %d times", n)
	}
}
