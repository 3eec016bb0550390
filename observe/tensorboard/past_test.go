package tensorboard

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/train"
)

// summariesOf returns the histograms and images of a node, by run, tag and epoch, and fails if one is there twice.
func summariesOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, run := range []string{rundir.TrainEventsName, rundir.ValidationEventsName} {
		of, _, err := (&log{dir: filepath.Join(dir, run)}).summaries(0, 100)
		if err != nil {
			t.Fatal(err)
		}
		for _, epoch := range slices.Sorted(maps.Keys(of)) {
			for _, message := range of[epoch] {
				e := parseEvent(message)
				name := run + "/" + e.tag + "/" + string(rune('0'+e.step))
				if all[name] != "" {
					t.Errorf("%s is there twice", name)
				}
				all[name] = string(encode(e.value))
			}
		}
	}
	return all
}

// A node that was away gets the histograms and images of that time from another one, also of an epoch that this one is still writing.
func TestANodeCopiesTheHistogramsThatItMissed(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	old, late := &node{t: t, dir: t.TempDir()}, &node{t: t, dir: t.TempDir()}
	old.begin()
	late.begin()
	var epochs []train.EpochState
	asked := 0
	late.events.cfg.Ask = func(ctx context.Context, name string, from int64, use func(string, []byte) bool) {
		asked++
		answer, err := late.events.Past(ctx, from) // a node that asks lets nobody wait for it
		if err != nil || len(answer) > 0 {
			t.Errorf("the late node serves %d bytes of epoch %d (%v)", len(answer), from, err)
		}
		received := make(chan []byte)
		go func() {
			answer, err := old.events.Past(ctx, from)
			if err != nil {
				t.Error(err)
			}
			received <- answer
		}()
		if from == 3 {
			old.events.Epoch(epochs[2])
		}
		if name != pastName || !use("old", <-received) {
			t.Errorf("the answer about epoch %d is not enough", from)
		}
	}
	if _, err := train.FitStates(t.Context(), task, 1, func(e train.EpochState) {
		epochs = append(epochs, e)
		switch e.Epoch.Epoch {
		case 1, 2:
			old.events.Epoch(e)
		case 3: // the others have ended three epochs
			for _, e := range epochs {
				late.events.Epoch(train.EpochState{Epoch: e.Epoch, Task: task})
			}
		case 4: // the late node has joined after the last step, and is missing its gradient; its parameters are others so that the test sees whose it writes
			old.events.Epoch(e)
			state := bridge.Of(&e)
			*state = step.NewEpochState(state.Task, e.Epoch, state.Task.Start(), nil)
			late.events.Epoch(e)
		}
	}); err != nil {
		t.Fatal(err)
	}
	old.kill()
	late.kill()
	want := summariesOf(t, old.dir)
	if diff := cmp.Diff(want, summariesOf(t, late.dir)); diff != "" || len(want) < 9 {
		t.Errorf("%d histograms and images, -old +late:\n%s", len(want), diff)
	}
	if asked != 3 { // for epochs 1, 3 and 4: the second has none
		t.Errorf("asked %d times", asked)
	}
}

func TestARequestForAnUnwrittenEpochEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := New(Config{Dir: t.TempDir()}).Past(ctx, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a writer that has not started: got %v, want %v", err, fs.ErrNotExist)
	}
	n := &node{t: t, dir: t.TempDir()}
	n.begin()
	if answer, err := n.events.Past(ctx, 1); answer != nil || err != nil {
		t.Errorf("got %d bytes (%v), want no answer", len(answer), err)
	}
	n.events.Close(false)
	if err := n.journal.Close(); err != nil {
		t.Fatal(err)
	}
}
