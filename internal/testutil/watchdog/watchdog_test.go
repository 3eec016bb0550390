package watchdog

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// A recorder is a test that keeps its failures for itself.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Error(args ...any) { r.failures = append(r.failures, fmt.Sprint(args...)) }

func (r *recorder) Fatal(args ...any) {
	r.Error(args...)
	runtime.Goexit()
}

func TestATestThatHangsFailsWithTheStateOfEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		test := &recorder{TB: t}
		w := Start(test)
		w.Starting("a")
		w.Status("a", &report.Status{
			State:    "waiting",
			Progress: report.Progress{Step: 13, Generation: 2, Waiting: "2 nodes"},
			Others:   []report.MemberStatus{{Node: "a", Role: "coordinator"}},
		})
		for i := range lastEvents + 1 {
			w.Line("a", report.Line{Event: &report.Event{Text: fmt.Sprintf("event %d.", i)}})
		}
		w.Line("b", report.Line{Result: &report.Result{Step: 7, Reason: "left"}})

		began, ended := time.Now(), make(chan struct{})
		go func() {
			defer close(ended)
			w.Await("a third node", nil)
		}()
		<-ended
		if waited := time.Since(began); waited != limit {
			t.Errorf("the test has ended after %s, want %s", waited, limit)
		}
		got := strings.Join(test.failures, "\n")
		for _, want := range []string{
			"node a: waiting at step 13, generation 2, waiting for 2 nodes; a is coordinator",
			"event 1.", "event 12.", "node b: ended at step 7: left", "waiting for a third node",
		} {
			if !strings.Contains(got, want) || strings.Contains(got, "event 0.") {
				t.Fatalf("want %q and only the last events in:\n%s", want, got)
			}
		}
	})
}

func TestATestThatEndsIsNotFailedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cleanUp func()
		test := &endingTest{recorder{TB: t}, &cleanUp}
		Start(test)
		cleanUp()
		time.Sleep(limit + grace)
		synctest.Wait()
		if test.failures != nil {
			t.Errorf("the failures are %q", test.failures)
		}
	})
}

// An endingTest hands its cleanup function to its caller.
type endingTest struct {
	recorder
	cleanUp *func()
}

func (e *endingTest) Cleanup(f func()) { *e.cleanUp = f }
