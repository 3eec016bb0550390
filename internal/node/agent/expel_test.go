package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// longTask returns a task of 400 steps.
func longTask(t testing.TB) *step.Task {
	return changedTask(t, testjobs.Small, func(j *job.Job) { j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 4}, 80 })
}

// runWithFault runs up to three nodes, and injects a fault into one. So that the run is not over before an expelled node has returned,
// the steps are slow until a node has ended, or an event contains awaited unless that is empty.
func runWithFault(t *testing.T, nodes int, faulty, flip, awaited string) *testCluster {
	t.Helper()
	f := newCluster(t, longTask(t))
	f.mayFail = []string{"a", "b", "c"} // the callers check how each node ends
	slow := slowUntil(func() bool {
		if awaited != "" && f.reported(awaited) {
			return true
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.out) > 0
	})
	var all []Config
	for _, name := range []string{"a", "b", "c"}[:nodes] {
		c := f.config(name, "", nodes)
		c.brake = slow
		if name == faulty {
			c.Flip = must(fault.ParseFlip(flip))(t)
		}
		all = append(all, c)
	}
	f.run(t.Context(), all[0], all[1:]...)
	return f
}

func TestFaultyNodeIsExpelledReturnsAndFinishes(t *testing.T) {
	t.Parallel()
	want := fitted(t, longTask(t))
	// The nodes do the same after each kind of evidence. Package sim tests how they find it.
	for i, what := range longtest.Or([]string{"gradient"}, []string{"parameter", "metric", "gradient", "gradients"}) {
		evidence := map[bool]string{false: "the state of %s differs from that of 2 others", true: "%s compute"}[strings.HasPrefix(what, "gradient")]
		faulty := []string{"a", "c"}[i%2] // the node that the others joined, or another one
		t.Run(what+" of "+faulty, func(t *testing.T) {
			t.Parallel()
			f := runWithFault(t, 3, faulty, what+"@20", faulty+" joined at step")
			f.checkFinished(want)
			for _, words := range []string{fmt.Sprintf(evidence, faulty), faulty + " expelled at step", "copying the state and rejoining (1 of 3)", faulty + " joined at step"} {
				if !f.reported(words) {
					t.Errorf("no event has %q:\n%s", words, strings.Join(f.events, "\n"))
				}
			}
		})
	}
}

func TestTwoNodesWithDifferentStatesEndTheRun(t *testing.T) {
	t.Parallel()
	f := runWithFault(t, 2, "b", "parameter@20", "")
	for name, o := range f.out {
		if !errors.As(o.err, new(*step.FatalError)) || !strings.Contains(o.err.Error(), "no majority shows which node is faulty") {
			t.Errorf("%s ends with %v", name, o.err)
		}
	}
}

func TestNodeThatIsFaultyAgainAndAgainEnds(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	want := fitted(t, longTask(t))
	f := runWithFault(t, 3, "b", "parameter@40x9", "")
	for name, o := range f.out {
		expelled := (*replica.ExpelledError)(nil)
		switch {
		case name == "b" && (!errors.As(o.err, &expelled) || !expelled.Final || !strings.Contains(expelled.Evidence, "b differs")):
			t.Errorf("b ends with %v", o.err)
		case name != "b" && (o.err != nil || o.StateSHA256 != want):
			t.Errorf("%s: error %v, state %s, want %s", name, o.err, o.StateSHA256, want)
		}
	}
}
