package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// slowData takes a millisecond for each sample, so that the run is not over before an expelled node has returned.
type slowData struct{ dataset.Dataset }

func (d slowData) Read(i int, x, y []float32) (uint64, error) {
	time.Sleep(time.Millisecond)
	return d.Dataset.Read(i, x, y)
}

// longTask returns a task twice, with slow and with fast data. With slow data, three nodes of two threads need 7 ms for each of
// its 400 steps.
func longTask(t testing.TB) (slow, fast *step.Task) {
	t.Helper()
	j, train, test, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 4}, 80
	if slow, err = step.NewTask(j, slowData{train}, test); err == nil {
		fast, err = step.NewTask(j, train, test)
	}
	if err != nil {
		t.Fatal(err)
	}
	return slow, fast
}

// runWithFault runs up to three nodes. The fault is injected into the node named faulty.
func runWithFault(t *testing.T, nodes int, faulty, flipText string) *testCluster {
	t.Helper()
	flip, err := fault.ParseFlip(flipText)
	if err != nil {
		t.Fatal(err)
	}
	slow, _ := longTask(t)
	f := newCluster(t, slow)
	var seed string
	for _, name := range []string{"a", "b", "c"}[:nodes] {
		c := f.config(name, seed, nodes)
		if name == faulty {
			c.Flip = flip
		}
		f.start(context.Background(), c)
		if seed == "" {
			seed = <-f.seed
		}
	}
	f.wg.Wait()
	return f
}

func TestFaultyNodeIsExpelledReturnsAndFinishes(t *testing.T) {
	t.Parallel()
	_, fast := longTask(t)
	want := fitted(t, fast)
	faults := []string{"parameter", "slot", "exponent", "metric", "gradient", "gradients"}
	if !longtest.Enabled() { // the nodes do the same after each kind of evidence
		faults = []string{"gradient"}
	}
	for i, what := range faults {
		evidence := map[bool]string{false: "the state of %s differs from that of 2 others", true: "%s compute"}[strings.HasPrefix(what, "gradient")]
		faulty := []string{"a", "c"}[i%2] // the node that the others joined, or another one
		t.Run(what+" of "+faulty, func(t *testing.T) {
			t.Parallel()
			f := runWithFault(t, 3, faulty, what+"@20")
			for name, o := range f.out {
				if o.err != nil || !o.Finished || o.StateSHA256 != want {
					t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
				}
			}
			for _, words := range []string{fmt.Sprintf(evidence, faulty), faulty + " expelled at step", "copying the state and rejoining (1 of 3)", faulty + " joined at step"} {
				if !f.reported(words) {
					t.Errorf("no event has %q:\n%s", words, strings.Join(f.events, "\n"))
				}
			}
		})
	}
}

func TestTwoNodesWithDifferentStatesEndTheRun(t *testing.T) {
	f := runWithFault(t, 2, "b", "parameter@20")
	for name, o := range f.out {
		if !errors.As(o.err, new(*step.FatalError)) || !strings.Contains(o.err.Error(), "no majority shows which node is faulty") {
			t.Errorf("%s ends with %v", name, o.err)
		}
	}
}

func TestNodeThatIsFaultyAgainAndAgainEnds(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	_, fast := longTask(t)
	want := fitted(t, fast)
	f := runWithFault(t, 3, "b", "parameter@40x9")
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
