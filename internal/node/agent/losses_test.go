package agent

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
)

// losses reads the losses in the journal of a node.
func (f *testCluster) losses(name string) *journal.Losses {
	f.t.Helper()
	l := journal.NewLosses(filepath.Join(f.dir, name, rundir.JournalName))
	if err := l.Update(); err != nil {
		f.t.Fatal(err)
	}
	return l
}

func TestALateNodeCopiesTheLossesOfAllSteps(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	f := newCluster(t, task)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	finished := make(chan struct{})
	a := f.config("a", "", 0)
	a.Stay = true
	a.Epoch = func(e step.EpochState) {
		if e.Epoch.Epoch == task.Job.Epochs {
			close(finished)
		}
	}
	f.start(ctx, a)
	seed := f.awaitSeed()
	f.dog.Await("the last epoch", finished)
	for name, all := range map[string]bool{"b": true, "c": false} {
		late := f.config(name, seed, 0)
		late.AllLosses = all
		<-f.start(t.Context(), late)
	}
	stop()
	f.wg.Wait()
	want := f.losses("a").All
	if len(want) != int(f.out["a"].Step) || slices.ContainsFunc(want, func(l journal.Loss) bool { return l.At <= 0 }) {
		t.Fatalf("a has %d losses after %d steps", len(want), f.out["a"].Step)
	}
	if got := f.losses("b").All; !slices.Equal(got, want) {
		t.Errorf("b has %d losses, want the %d of a", len(got), len(want))
	}
	if got := f.losses("c").All; len(got) != 0 {
		t.Errorf("c has %d losses, and did not ask for them", len(got))
	}
}

func TestAStepDoesNotWaitForThoseWhoReadLosses(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	l := newLosses(filepath.Join(dir, rundir.JournalName), j)
	done := make(chan struct{})
	err = l.read(t.Context(), func(*journal.Losses) { // a long journal takes seconds
		go func() {
			defer close(done)
			l.committed(4, 5) // the first one after a resume
		}()
		select {
		case <-done:
		case <-time.After(busy):
			t.Error("the node stands still while its journal is read")
		}
	})
	if err != nil || l.missing != 4 {
		t.Errorf("losses are missing up to step %d, want 4 (%v)", l.missing, err)
	}
}

func TestGapsInTheLossesAreFoundInOrder(t *testing.T) {
	dir := t.TempDir()
	j := must(journal.Open(dir))(t)
	defer j.Close()
	l := newLosses(filepath.Join(dir, rundir.JournalName), j)
	l.write("b", 3, bytes.Repeat([]byte{1}, 2500*lossBytes)) // steps 3 to 2502, in several records
	l.write("b", 2510, bytes.Repeat([]byte{1}, lossBytes))
	for _, c := range []struct{ after, upTo, lo, hi uint64 }{
		{0, 1, 0, 1}, {0, 3000, 0, 2}, {2, 2502, 2502, 2502}, {2, 2505, 2502, 2505}, {2, 3000, 2502, 2509},
		{2509, 2510, 2510, 2510}, {2509, allSteps, 2510, allSteps}, {2600, 3000, 2600, 3000},
	} {
		if lo, hi, err := l.nextGap(t.Context(), c.after, c.upTo); lo != c.lo || hi != c.hi || err != nil {
			t.Errorf("the first gap in (%d, %d] is (%d, %d], want (%d, %d] (%v)", c.after, c.upTo, lo, hi, c.lo, c.hi, err)
		}
	}
}
