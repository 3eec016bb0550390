package journal

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
)

// writeNight writes a night with some steps as a node does, after it has rotated any earlier journal.
func writeNight(t *testing.T, dir, job, run string, day, steps int) {
	t.Helper()
	_, missing := os.Stat(rundir.Dir(dir).Journal())
	w, err := Open(dir)
	if err == nil && missing == nil {
		err = w.Rotate()
	}
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC)
	w.Write(Record{T: "start", Time: at, Text: run, Night: &Night{Job: job}})
	for step := range uint64(steps) {
		w.Write(Record{T: "step", Time: at, Kind: "update", Transition: step + 1, Step: step + 1})
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestAMergerFollowsTheLatestNight(t *testing.T) {
	dir := t.TempDir()
	m := NewMerger(dir)
	var runs []string // of each step
	for i, night := range []struct {
		node, run string
		steps     int
		want      []string
	}{
		{"node-1", "a", 1, []string{"a"}},
		{"node-2", "a", 1, []string{"a", "a"}},
		{"node-1", "b", 3, []string{"b", "b", "b"}}, // longer than the journal that was read
		{"node-2", "c", 1, []string{"c"}},
	} {
		writeNight(t, filepath.Join(dir, night.node), "job", night.run, i+1, night.steps)
		err := m.Update(func() { runs = nil }, func(s *Source, r *Record) {
			if r.T == "step" {
				runs = append(runs, s.Run)
			}
		})
		if err = errors.Join(err, m.CheckOneRun()); err != nil || !slices.Equal(runs, night.want) || m.Flaws() != nil {
			t.Fatalf("%s on %s: steps of %q, flaws %v, error %v", night.run, night.node, runs, m.Flaws(), err)
		}
	}
	earlier, err := ReadTimelineOf(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	if earlier.Fingerprint() != "a" || len(earlier.Sources) != 2 || earlier.Flaws() != nil {
		t.Errorf("night %s in %d journals, flaws %v", earlier.Fingerprint(), len(earlier.Sources), earlier.Flaws())
	}
}

func TestNightsOfDifferentJobsAreSeveralRuns(t *testing.T) {
	dir := t.TempDir()
	writeNight(t, filepath.Join(dir, "node-1"), "job", "a", 1, 1)
	writeNight(t, filepath.Join(dir, "node-2"), "other", "b", 2, 1)
	timeline, err := ReadTimeline(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := timeline.CheckOneRun(); !errors.Is(err, ErrSeveralRuns) {
		t.Errorf("got %v", err)
	}
}

func TestRotationRemovesOnlyTheOwnEventFiles(t *testing.T) {
	dir := rundir.Dir(t.TempDir())
	writeNight(t, string(dir), "job", "a", 1, 1)
	own := filepath.Join(dir.TrainEvents(), rundir.EventFilePrefix+"1.dlnode.2")
	foreign := filepath.Join(dir.TrainEvents(), rundir.EventFilePrefix+"1.host.2")
	err := os.Mkdir(dir.TrainEvents(), 0o777)
	if err = errors.Join(err, os.WriteFile(own, nil, 0o666), os.WriteFile(foreign, nil, 0o666)); err != nil {
		t.Fatal(err)
	}
	writeNight(t, string(dir), "job", "b", 2, 1)
	left, err := os.ReadDir(dir.TrainEvents())
	if err != nil || len(left) != 1 || left[0].Name() != filepath.Base(foreign) {
		t.Errorf("files %v, error %v", left, err)
	}
}

func TestOnlyTheCopiesOfTheLatestNightsAreKept(t *testing.T) {
	dir := t.TempDir()
	writeNight(t, filepath.Join(dir, "node-other"), "another job", "x", 1, 1)
	for day, run := range []string{"a", "b", "c", "d", "e"} {
		writeNight(t, filepath.Join(dir, "node-1"+run), "job", run, day+1, 1)
		writeNight(t, filepath.Join(dir, "node-2"+run), "job", run, day+1, 1)
	}
	if err := PruneNights(dir); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(dir, "node-*"))
	if err != nil || len(left) != 9 || filepath.Base(left[0]) != "node-1b" || filepath.Base(left[4]) != "node-2b" {
		t.Errorf("%v are left, error %v; want all but those of night a", left, err)
	}
}
