package fleet

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/train"
)

func TestTheResultIsThatOfAllFinishedNodes(t *testing.T) {
	a := train.Result{Finished: true, Step: 9, ModelSHA256: "m", StateSHA256: "s", Checkpoint: "dir"}
	b := a
	b.Checkpoint = ""
	left := train.Result{Step: 4, ModelSHA256: "other"}
	got, err := agree(map[string]*train.Result{"node-1": &a, "node-2": &b, "node-3": &left})
	if err != nil || got == nil || got.ModelSHA256 != "m" || got.Checkpoint != "dir" {
		t.Errorf("agree: %+v, %v", got, err)
	}
	got, err = agree(map[string]*train.Result{"node-3": &left})
	if err != nil || got != nil {
		t.Errorf("agree without a finished node: %+v, %v", got, err)
	}
}

func TestANodeThatHasSkippedTheHashAgreesWithTheOthers(t *testing.T) {
	hashed := train.Result{Finished: true, Step: 9, ModelSHA256: "m", StateSHA256: "s", Checkpoint: "dir"}
	skipped := train.Result{Finished: true, Step: 9, Checkpoint: "dir"}
	if got, err := agree(map[string]*train.Result{"node-1": &skipped, "node-2": &hashed, "node-3": &skipped}); err != nil || got != &hashed {
		t.Errorf("agree: %+v, %v", got, err)
	}
	if got, err := agree(map[string]*train.Result{"node-1": &skipped}); err != nil || got != &skipped {
		t.Errorf("agree without any hash: %+v, %v", got, err)
	}
}

func TestOnlyAFinishedNodeThatExitsCleanlyConfirmsTheResult(t *testing.T) {
	results := map[string]*train.Result{"failed": {Finished: true}, "killed": {Finished: true}, "left": {}, "good": {Finished: true}}
	reports := []supervise.Report{
		{ID: "failed", Last: supervise.Exit{Status: 1}, Log: filepath.Join(t.TempDir(), "none.log")},
		{ID: "killed", Last: supervise.Exit{Signal: "killed"}},
		{ID: "left"},
		{ID: "silent"},
	}
	if err := unconfirmed(reports, results); err == nil || !strings.Contains(err.Error(), "\n  failed: ") || !strings.Contains(err.Error(), "\n  killed: ") {
		t.Errorf("%v, want how both finished nodes ended", err)
	}
	if err := unconfirmed(append(reports, supervise.Report{ID: "good"}), results); err != nil {
		t.Error(err)
	}
}

func TestAResultThatNoNodeCouldSaveIsAFailure(t *testing.T) {
	full := train.Result{Finished: true, Step: 9, ModelSHA256: "m", StateSHA256: "s", Error: "no space left on device"}
	saved := full
	saved.Error, saved.Checkpoint = "", "dir"
	if got, err := agree(map[string]*train.Result{"node-1": &full, "node-2": &full}); got != nil || err != nil {
		t.Errorf("agree: %+v, %v", got, err)
	}
	if got, err := agree(map[string]*train.Result{"node-1": &full, "node-2": &saved}); err != nil || got == nil || got.Error != "" {
		t.Errorf("agree with one that has saved it: %+v, %v", got, err)
	}
}

func TestARunThatFailsOnAllNodesIsAFailureThoughOneWasTooLateForIt(t *testing.T) {
	failed := supervise.Report{ID: "node-1", Outcome: supervise.Lost, Starts: 1, Last: supervise.Exit{Status: fatal}}
	late := supervise.Report{ID: "node-2", Outcome: supervise.Left, Starts: 1}
	err := failure([]supervise.Report{failed, late}, func(id string) *train.Result { return &train.Result{Error: "the loss of " + id} })
	f := (*Failure)(nil)
	if !errors.As(err, &f) || f.Status != fatal || !strings.Contains(f.Text, "the loss of node-1") {
		t.Errorf("%v", err)
	}
}

func TestDifferentResultsAreListedByNode(t *testing.T) {
	a := train.Result{Finished: true, Step: 9, ModelSHA256: "m", StateSHA256: "s"}
	b := a
	b.StateSHA256 = "odd"
	_, err := agree(map[string]*train.Result{"node-1": &b, "node-2": &a, "node-3": &a})
	want := "the results of the nodes differ:\n" +
		"  node-2, node-3: step 9, model m, state s\n" +
		"  node-1: step 9, model m, state odd"
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestAFailureListsEachReasonOnceAndHasTheCommonStatus(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	text := "time=1 msg=hello\ndlnode: an older one\ntime=2 msg=hello\ndlnode: bad things:\n  first\n  second\n"
	if err := os.WriteFile(log, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	bad := func(id string, status int, log string) supervise.Report {
		return supervise.Report{ID: id, Outcome: supervise.Lost, Starts: 1, Last: supervise.Exit{Status: status}, Log: log}
	}
	reported := func(id string) *train.Result {
		if id == "node-3" {
			return &train.Result{Error: "its own error"}
		}
		return nil
	}
	err := failure([]supervise.Report{bad("node-1", 4, log), bad("node-2", 4, log), bad("node-3", 4, "")}, reported)
	want := "no node finished:\n" +
		"  node-1, node-2: exited with status 4: bad things:\n  first\n  second\n" +
		"  node-3: its own error"
	f := (*Failure)(nil)
	if !errors.As(err, &f) || f.Text != want || f.Status != 4 {
		t.Errorf("got  %v\nwant %s", err, want)
	}
	err = failure([]supervise.Report{bad("node-1", 4, ""), bad("node-2", 2, "")}, reported)
	if !errors.As(err, &f) || f.Status != 1 {
		t.Errorf("different statuses: %v", err)
	}
}

func TestLeavingIsNotAFailure(t *testing.T) {
	none := func(string) *train.Result { return nil }
	lost := supervise.Report{ID: "node-1", Outcome: supervise.Lost, Starts: 1, Last: supervise.Exit{Signal: "killed"}}
	left := supervise.Report{ID: "node-2", Outcome: supervise.Left, Starts: 1}
	never := supervise.Report{ID: "node-3", Outcome: supervise.Left}
	if err := failure([]supervise.Report{lost, left, never}, none); err != nil {
		t.Error(err)
	}
	left.Last = supervise.Exit{Signal: "killed"} // it did not leave in time
	err := failure([]supervise.Report{lost, left, never}, none)
	if err == nil || !strings.HasSuffix(err.Error(), "\n  node-1, node-2: ended by signal: killed") {
		t.Errorf("killed while leaving: %v", err)
	}
}

func TestACrashIsShownFromItsFirstLine(t *testing.T) {
	log := "time=1 msg=x\npanic: no way\n\n" + strings.Repeat("goroutine\n", 100)
	if got := endOf(log); !strings.HasPrefix(got, "panic: no way\n") || strings.Count(got, "\n") >= maxLines {
		t.Errorf("got %q", got)
	}
	if got := endOf("one\ntwo\n\n"); got != "two" {
		t.Errorf("got %q, want the last line", got)
	}
	if got := endOf(""); got != "" {
		t.Errorf("got %q of an empty log", got)
	}
}

func TestTheReasonOfAnEndNamesMemory(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, []byte("fatal error: runtime: out of memory\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for exit, want := range map[supervise.Exit]string{
		{Signal: "aborted"}:                   "crashed: fatal error: runtime: out of memory",
		{Signal: "killed", OutOfMemory: true}: "was killed by the system: out of memory",
		{Signal: "killed"}:                    "ended by signal: killed",
	} {
		if got := endReason(supervise.Report{Last: exit, Log: log}, nil); !strings.HasPrefix(got, want) || exitStatus(exit) != 1 {
			t.Errorf("got %q and status %d, want %q and 1", got, exitStatus(exit), want)
		}
	}
}
