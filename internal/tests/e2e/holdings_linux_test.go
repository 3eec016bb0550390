package e2e

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
)

// hasEvent returns a condition on the text of the events so far.
func hasEvent(text string) func(rig.Output) bool {
	return func(o rig.Output) bool {
		return slices.ContainsFunc(o.Events, func(e train.Event) bool { return strings.Contains(e.Text, text) })
	}
}

// The first machine fails while the second has the data, but not the state. The second remembers that across a restart.
func TestAMachineWithoutTheStateWaitsAndThenWarns(t *testing.T) {
	inParallel(t)
	j := network{samples: 200, features: 16, units: 512, epochs: 1e6, global: 96, micro: 16, every: 1e6}.job("wide")
	o := office{newFleet(t, j), newNetwork(t, 2)}
	check(t, o.Set(0, rig.Link{Rate: 300e3}))
	a := o.node(0, "a", nil, "run", "--listen", o.job.file)
	o.reach(10)
	b := o.node(1, "b", nil, "join", o.IP(0))
	b.await("the data", hasEvent("this node has a copy of all data"))
	o.until("a record of the first machine's step", func() bool {
		records, _ := filepath.Glob(filepath.Join(o.dir, "b", "joined-*.json")) // the pattern is valid
		return len(records) == 1 && strings.Contains(readFile(t, records[0]), `"Ahead"`)
	})
	a.kill()
	if hasEvent("turned off")(a.Output()) || hasEvent("joined at")(a.Output()) {
		t.Fatalf("the first machine takes the second for a holder:\n%s", a.log())
	}
	b.await("a wait", func(o rig.Output) bool { return strings.HasPrefix(o.Progress.Waiting, "the state of step ") })
	if _, out := o.command(1, "s3cret-one", "status", "127.0.0.1"); !strings.Contains(out, "waiting   for the state of step ") || b.progress().Step > 0 {
		t.Errorf("the second machine is at step %d, and its status is:\n%s", b.progress().Step, out)
	}
	b.kill()
	<-b.Done()
	o.node(1, "b", nil, "join", "--wait-for-state=0", o.IP(0)).await("a warning", hasEvent("recomputing from step 0: the state of step "))
}

func TestAStoppedRunIsResumedWithoutItsFirstMachineOnlyOnRequest(t *testing.T) {
	inParallel(t)
	o := office{newFleet(t, endless()), newNetwork(t, 2)}
	a := o.node(0, "a", nil, "run", "--listen", "--expect=2", "--expect-for=60s", o.job.file)
	b := o.node(1, "b", nil, "join", o.IP(0))
	a.await("its release", hasEvent("the run continues if this machine is turned off"))
	var status train.Status
	_, out := o.command(1, "s3cret-one", "status", "--json", o.IP(0))
	check(t, json.Unmarshal([]byte(out), &status))
	if h := status.Holdings; len(h) != 2 || !h[0].MayTurnOff || !h[1].MayTurnOff {
		t.Errorf("the holdings are %+v", h)
	}
	if code, out := o.command(0, "s3cret-one", "stop", o.IP(0)); code != 0 || a.exit() != 0 || b.exit() != 0 {
		t.Fatalf("stop: exit code %d, %s", code, out)
	}
	b = o.node(1, "b", nil, "join", o.IP(0))
	o.until("a hint", func() bool { return strings.Contains(b.log(), "add --resume") })
	b.signal(syscall.SIGTERM)
	b.exit()
	o.node(1, "b", nil, "join", "--resume", o.IP(0)).ready()
}

// Two joined machines finish a run without the first.
func TestJoinedMachinesEndWithScoresThatOneOfThemComputes(t *testing.T) {
	inParallel(t)
	o := office{newRun(t, brief()), newNetwork(t, 3)}
	o.brake()
	a := o.node(0, "a", nil, "run", "--listen", "--expect=3", "--expect-for=60s", o.job.file)
	joined := []*process{o.node(1, "b", nil, "join", o.IP(0)), o.node(2, "c", nil, "join", o.IP(0))}
	for _, p := range joined {
		p.await("the data", hasEvent("this node has a copy of all data"))
		p.awaitWorld(3)
	}
	a.kill()
	o.release()
	computed := 0
	for i, p := range joined {
		p.finish()
		if !strings.Contains(p.log(), "Scores on ") || len(o.copies(p.ID)) > 0 {
			t.Errorf("%s has no scores, or has kept the data:\n%s", p.ID, p.log())
		}
		computed += strings.Count(p.log(), "Scoring the saved model")
		_, printed, _ := strings.Cut(p.log(), " dir=")
		dir := strings.Fields(printed)[0]
		for _, args := range [][]string{{"eval", dir}, {"history", dir}, {"export", dir, filepath.Join(o.dir, p.ID+".onnx")}} {
			if code, out := o.command(i+1, "s3cret-one", args...); code != 0 {
				t.Errorf("%s: exit code %d, %s", args, code, out)
			}
		}
	}
	if computed != 1 {
		t.Errorf("the scores were computed %d times", computed)
	}
}

// Both machines use jumbo frames, and the switch does not, so that even the TLS handshake fails.
func TestAnMTUThatTheNetworkDoesNotCarryIsNamed(t *testing.T) {
	inParallel(t)
	o := office{newFleet(t, endless()), newNetwork(t, 2)}
	for i := range 2 {
		check(t, o.Configure(i, "link set eth0 mtu 9000 gso_max_segs 1"))
	}
	o.node(0, "a", nil, "run", "--listen", "--min-nodes=2", o.job.file).ready()
	b := o.node(1, "b", nil, "join", o.IP(0))
	o.until("the cause", func() bool { return strings.Contains(b.log(), "the MTU of the machines") })
}
