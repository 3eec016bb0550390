package runlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
)

// writeJournal writes a node's journal. @N in a line stands for the time N milliseconds
// after some beginning.
func writeJournal(t *testing.T, dir, node string, lines ...string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, node), 0o755); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, line := range lines {
		before, after, found := strings.Cut(line, "@")
		var ms int
		if n, err := fmt.Sscanf(after, "%d", &ms); !found || n != 1 {
			t.Fatal(line, err)
		}
		at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(time.Duration(ms) * time.Millisecond)
		b.WriteString(before + `"time":"` + at.Format(time.RFC3339Nano) + `"` + strings.TrimLeft(after, "0123456789") + "\n")
	}
	if err := os.WriteFile(filepath.Join(dir, node, rundir.JournalName), []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// update returns the record of an update, ms milliseconds after the beginning.
func update(ms, version, generation, world, lo, hi int, more string) string {
	return fmt.Sprintf(`{"t":"step","kind":"update",@%d,"transition":%d,"step":%[2]d,"generation":%d,"world":%d,"lo":%d,"hi":%d,"ms":10%s}`,
		ms, version, generation, world, lo, hi, more)
}

func explain(t testing.TB, dir string) *Summary {
	t.Helper()
	l, err := Outline(dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := Explain(l)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestASummaryHasTheEventsAndTheCostOfFailures(t *testing.T) {
	dir := t.TempDir()
	// b is lost in step 3. Later a dies too. After a minute both start again from the checkpoint of
	// step 3 and compute two steps again. Then shares change, an attempt is repeated, and training stops
	// early.
	writeJournal(t, dir, "a",
		`{"t":"open",@0}`, `{"t":"start",@1,"node":"a","text":"0123456789abcdef"}`,
		`{"t":"event","kind":"view",@5,"generation":1,"text":"generation 1: 2 nodes (a, b) start with step 0"}`,
		update(10, 1, 1, 2, 0, 2, ""), update(20, 2, 1, 2, 0, 2, ""),
		`{"t":"event","kind":"lost",@60,"generation":2,"about":"b","step":2,"ms":25,"text":"b lost at step 2: stream reset; 1 node (a) continues with step 2 after 25 ms"}`,
		update(70, 3, 2, 1, 0, 4, ""),
		`{"t":"event","kind":"checkpoint",@75,"step":3,"text":"here/3"}`,
		update(80, 4, 2, 1, 0, 4, ""), update(90, 5, 2, 1, 0, 4, ""),
		`{"t":"open",@60000}`,
		`{"t":"event","kind":"resume",@60001,"step":3,"text":"resumes from the checkpoint of step 3"}`,
		`{"t":"start",@60002,"node":"a","step":3,"text":"0123456789abcdef"}`,
		`{"t":"event","kind":"view",@60005,"generation":1,"step":3,"text":"generation 1: 2 nodes (a, b) start with step 3"}`,
		update(60010, 4, 1, 2, 0, 2, ""), update(60020, 5, 1, 2, 0, 2, ""),
		`{"t":"event","kind":"pace",@60021,"generation":1,"step":5,"text":"microbatches by speed: a 1, b 3"}`,
		`{"t":"event","kind":"pace",@60025,"generation":1,"step":6,"text":"microbatches by speed: a 0, b 4"}`,
		update(60030, 6, 1, 2, 0, 0, `,"repeat":3,"nonfinite":1,"doubted":1`),
		`{"t":"event","kind":"early stop",@60031,"generation":1,"step":6,"text":"early stopping after epoch 1"}`,
		`{"t":"end",@60040,"step":6,"text":"finished"}`)
	writeJournal(t, dir, "b",
		`{"t":"open",@2}`, `{"t":"start",@3,"node":"b","text":"0123456789abcdef"}`,
		`{"t":"event","kind":"view",@6,"generation":1,"text":"generation 1: 2 nodes (a, b) start with step 0"}`,
		update(11, 1, 1, 2, 2, 4, ""), update(21, 2, 1, 2, 2, 4, ""),
		`{"t":"open",@60000}`, `{"t":"start",@60003,"node":"b","step":3,"text":"0123456789abcdef"}`,
		update(60011, 4, 1, 2, 2, 4, ""), update(60021, 5, 1, 2, 2, 4, ""),
		`{"t":"event","kind":"pace",@60021,"generation":1,"step":5,"text":"microbatches by speed: a 1, b 3"}`,
		update(60031, 6, 1, 2, 0, 4, `,"repeat":3,"nonfinite":1,"doubted":1`),
		`{"t":"event","kind":"early stop",@60032,"generation":1,"step":6,"text":"early stopping after epoch 1"}`,
		`{"t":"end",@60041,"step":6,"text":"finished"}`)
	var b strings.Builder
	if err := explain(t, dir).Write(&b, "run"); err != nil {
		t.Fatal(err)
	}
	want := `run: run fingerprint 0123456789abcdef, 2 nodes (a, b)
from 2026-01-02 03:04:05 to 2026-01-02 03:05:05, 1m0s

0:00:00.001  a starts with the state of step 0
0:00:00.003  b starts with the state of step 0
0:00:00.005  generation 1: 2 nodes (a, b) start with step 0
0:00:00.021  last record of b, after step 2: the process died
0:00:00.060  b lost at step 2: stream reset; 1 node (a) continues with step 2 after 25 ms
0:00:00.075  checkpoint of step 3
0:00:00.090  last record of a, after step 5: the process died
0:01:00.001  a: resumes from the checkpoint of step 3
0:01:00.002  a starts again (start 2) with the state of step 3
0:01:00.003  b starts again (start 2) with the state of step 3
0:01:00.005  generation 1: 2 nodes (a, b) start with step 3
0:01:00.031  early stopping after epoch 1
0:01:00.040  a, b ended at step 6: finished

membership changes
AT           CHANGE                          NOTICED AFTER  NEXT STEP AFTER  RECOMPUTED
0:00:00.020  b lost                          15 ms          50 ms            -
0:00:00.090  all nodes were lost; restarted  -              59.92 s          2 state changes

failures     2, which delayed the run by 40 ms (0.1 % of its time)
pauses       1, 59.92 s in total, with no nodes or fewer than min_nodes running
steps        6, usually 10 ms apart; 2 state changes recomputed after failures
retries      1 with other exponents, 1 for results that were not finite, 1 for sums that did not match
shares       changed 2 times; computed in total: a 62 %, b 38 %
checkpoints  1

NODE  STARTS  DEATHS  STEPS  MICROBATCHES  TIME IN STEPS  WAITED FOR DATA  LAST RECORD
a     2       1       8      20            80 ms          0 ms             0:01:00.040
b     2       1       5      12            50 ms          0 ms             0:01:00.041
`
	if diff := cmp.Diff(want, b.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// Nodes that leave and are started again an hour later have not failed.
func TestAPauseIsNotAFailure(t *testing.T) {
	dir := t.TempDir()
	writeJournal(t, dir, "a",
		`{"t":"open",@0}`, `{"t":"start",@1,"node":"a","text":"0123456789abcdef"}`,
		update(10, 1, 1, 1, 0, 4, ""), update(20, 2, 1, 1, 0, 4, ""), `{"t":"end",@30,"step":2,"text":"left"}`,
		`{"t":"open",@3600000}`, `{"t":"start",@3600001,"node":"a","step":2,"text":"0123456789abcdef"}`,
		update(3600010, 3, 1, 1, 0, 4, ""), `{"t":"end",@3600020,"step":3,"text":"finished"}`)
	s := explain(t, dir)
	if failures, delay, _ := s.Cost(); failures != 0 || delay != 0 || len(s.Changes) != 1 || describeChange(s.Changes[0]) != "all nodes had left; resumed" {
		t.Errorf("%d failures cost %v: %+v", failures, delay, s.Changes)
	}
}

// Below min_nodes the others wait for somebody to start a node. The failure has only cost what came before.
func TestWaitingForMinNodesIsAPause(t *testing.T) {
	dir := t.TempDir()
	writeJournal(t, dir, "a",
		`{"t":"open",@0}`, `{"t":"start",@1,"node":"a","text":"0123456789abcdef"}`,
		update(10, 1, 1, 2, 0, 4, ""), update(20, 2, 1, 2, 0, 4, ""),
		`{"t":"event","kind":"waiting",@1020,"step":2,"text":"waiting for 2 nodes (min_nodes), 1 so far (a)"}`,
		`{"t":"event","kind":"lost",@3601000,"generation":2,"about":"b","step":2,"ms":3600900,"text":"b lost at step 2"}`,
		update(3601020, 3, 2, 2, 0, 4, ""), `{"t":"end",@3601030,"step":3,"text":"finished"}`)
	s := explain(t, dir)
	failures, delay, _ := s.Cost()
	if pauses, total := s.Pauses(); failures != 1 || delay != 990*time.Millisecond || pauses != 1 || total != time.Hour {
		t.Errorf("%d failures cost %v, %d pauses took %v", failures, delay, pauses, total)
	}
}

// A launch that is rejected, because its job is another one, has not failed while it trained.
func TestARejectedStartIsNotAFailure(t *testing.T) {
	dir := t.TempDir()
	writeJournal(t, dir, "a",
		`{"t":"open",@0}`, `{"t":"start",@1,"node":"a","text":"0123456789abcdef"}`,
		update(10, 1, 1, 1, 0, 4, ""), update(20, 2, 1, 1, 0, 4, ""), `{"t":"end",@30,"step":2,"text":"left"}`,
		`{"t":"open",@60000}`,
		`{"t":"open",@120000}`, `{"t":"start",@120001,"node":"a","step":2,"text":"0123456789abcdef"}`,
		update(120010, 3, 1, 1, 0, 4, ""), `{"t":"end",@120020,"step":3,"text":"finished"}`)
	s := explain(t, dir)
	if failures, _, _ := s.Cost(); failures != 0 || s.Nodes[0].Starts != 2 || s.Nodes[0].Deaths != 0 {
		t.Errorf("%d failures, %+v", failures, s.Nodes[0])
	}
	rejected := func(e Event) bool { return e.Text == "a did not start training: see its log" }
	if !slices.ContainsFunc(s.Events, rejected) {
		t.Errorf("no event says that a start was rejected: %v", s.Events)
	}
}

// Steps of two runs must not be compared with each other, whether their journals are in two directories or in one.
func TestJournalsOfSeveralRunsAreRejected(t *testing.T) {
	start := func(ms int, run string) string {
		return fmt.Sprintf(`{"t":"start",@%d,"node":"a","text":"%s"}`, ms, run)
	}
	two, one := t.TempDir(), t.TempDir()
	writeJournal(t, two, "a", start(1, "01"))
	writeJournal(t, two, "b", start(1, "02"))
	writeJournal(t, one, "a", start(1, "01"), update(10, 1, 1, 1, 0, 4, ""), start(20, "02"), update(30, 1, 1, 1, 0, 4, ""))
	for _, dir := range []string{two, one} {
		if _, err := Open(dir); !errors.Is(err, journal.ErrSeveralRuns) || !strings.Contains(err.Error(), filepath.Join(dir, "a")) {
			t.Errorf("opening a log of two runs: %v", err)
		}
	}
}

func TestAnEmptyJournalHasASummary(t *testing.T) {
	dir := t.TempDir()
	writeJournal(t, dir, "a")
	if err := explain(t, dir).Write(&strings.Builder{}, "run"); err != nil {
		t.Error(err)
	}
}

// After step 3 a gradient is found to be wrong. a rolls back to step 1 and computes step 2 again, and
// after a restart step 3.
func TestStepsBeforeARollbackAreIgnored(t *testing.T) {
	dir := t.TempDir()
	writeJournal(t, dir, "a", `{"t":"start",@1,"node":"a","text":"0123456789abcdef"}`,
		update(10, 1, 4, 2, 0, 2, `,"gradient":"01"`), update(20, 2, 4, 2, 0, 2, `,"gradient":"bad"`), update(30, 3, 4, 2, 0, 2, `,"gradient":"bad"`),
		`{"t":"event","kind":"fault",@35,"generation":4,"about":"b","step":3,"text":"b computes otherwise"}`,
		`{"t":"event","kind":"recall",@40,"generation":4,"step":1,"text":"rolled back from step 3 to step 1"}`,
		update(50, 2, 5, 1, 0, 4, `,"gradient":"02"`), `{"t":"open",@60000}`, update(60010, 3, 1, 1, 0, 4, `,"gradient":"03"`))
	writeJournal(t, dir, "b", `{"t":"start",@1,"node":"b","text":"0123456789abcdef"}`,
		update(10, 1, 4, 2, 2, 4, `,"gradient":"01"`), update(20, 2, 4, 2, 2, 4, `,"gradient":"bad"`))
	l, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	var left []string
	for version := range uint64(4) {
		for _, r := range l.steps[version] {
			left = append(left, fmt.Sprintf("%s %d %s", r.Node, version, r.Gradient))
		}
	}
	if want := []string{"a 1 01", "b 1 01", "a 2 02", "a 3 03"}; !cmp.Equal(left, want) {
		t.Error(cmp.Diff(want, left))
	}
	if steps := l.Steps(); !slices.Equal(steps, []uint64{1, 2, 3}) || !Exists(dir) || Exists(t.TempDir()) {
		t.Errorf("steps %v can be compared, want 1 to 3; the run exists: %v", steps, Exists(dir))
	}
}

func TestTheStepsOfALongRunAreNotKept(t *testing.T) {
	dir := t.TempDir()
	const steps = 2000
	for rank, node := range []string{"a", "b"} {
		lines := []string{`{"t":"open",@0}`, `{"t":"start",@1,"text":"0123456789abcdef"}`}
		for i := 1; i <= steps; i++ {
			lines = append(lines, update(10*i+rank, i, 1, 2, rank, 1+3*rank, ""), fmt.Sprintf(`{"t":"event","kind":"epoch",@%d,"step":%d}`, 10*i+rank, i))
		}
		writeJournal(t, dir, node, lines...)
	}
	if l, err := Outline(dir); err != nil || len(l.timeline.Records) != 2 {
		t.Fatalf("want only the start of each node, got %+v (%v)", l, err)
	}
	s := explain(t, dir)
	if s.Steps != steps || s.Interval != 10*time.Millisecond || s.computedShares() != "a 25 %, b 75 %" {
		t.Errorf("%d steps, %v apart, shares %s", s.Steps, s.Interval, s.computedShares())
	}
}
