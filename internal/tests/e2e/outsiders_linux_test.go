package e2e

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

var slowJoiners = flag.Bool("slow-joiners", false, "run TestSlowJoiners, which takes three minutes with -parallel 8")

// slowJoin is a run of one node, which a second node joins over a slow link.
type slowJoin struct {
	rate   float64 // bit/s
	units  int     // of the hidden layer, each of which adds 0.9 kB to the state
	steps  int
	step   time.Duration // by which each step is slowed down
	member bool          // the node must become a member
	out    bool          // the node must be left out
}

// The steps sleep, so the runs need little CPU time. Each is timed from its first view to the exit of its first
// node, and compared with a run of one process at the same time.
func TestSlowJoiners(t *testing.T) {
	if !*slowJoiners {
		t.Skip("make slow-joiners runs it")
	}
	needProgram(t)
	const quick = 100 * time.Millisecond
	for name, c := range map[string]slowJoin{
		"2MB-200kbit":          {rate: 200e3, units: 2300, steps: 1200, step: quick, out: true},
		"2MB-1Mbit":            {rate: 1e6, units: 2300, steps: 1200, step: quick, out: true},
		"2MB-10Mbit":           {rate: 10e6, units: 2300, steps: 1200, step: quick},
		"2MB-1Mbit-slow-steps": {rate: 1e6, units: 2300, steps: 12, step: 10 * time.Second, member: true},
		"500MB-1Mbit":          {rate: 1e6, units: 560_000, steps: 12, step: 10 * time.Second, out: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.run(t)
		})
	}
}

func (c slowJoin) run(t *testing.T) {
	const global = 4
	j := job{name: "slow-joiner", yaml: fmt.Sprintf(`name: slow-joiner
data: {synthetic: {samples: %d, test_samples: 4, features: 64, classes: 10}}
model: [{dense: {units: %d, activation: relu}}, {dense: {units: 10, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.001}}
batch: {global: %d, microbatch: 2}
epochs: 1
`, c.steps*global, c.units, global)}
	f, control, net := newFleet(t, j), newFleet(t, j), newNetwork(t, 2)
	check(t, net.Set(1, rig.Link{Rate: c.rate}))
	check(t, f.brakeFile().Slow(f.dir, c.step))
	check(t, control.brakeFile().Slow(control.dir, c.step))
	first, alone := f.start("a", rig.Node{Place: net.Place(0), Standby: true}), control.start("alone", rig.Node{})
	firstEnd, aloneEnd := timeOfExit(first), timeOfExit(alone)
	f.reach(1)
	late := f.start("b", rig.Node{Place: net.Place(1), Standby: true})
	duration := func(p *process, end <-chan time.Time) time.Duration {
		select {
		case at := <-end:
			return at.Sub(p.event("view").Time)
		case <-time.After(time.Duration(c.steps)*c.step + *timeout):
			t.Fatalf("%s does not end", p.ID)
			return 0
		}
	}
	took, usual := duration(first, firstEnd), duration(alone, aloneEnd)
	f.want = alone.outcome()
	first.finish()
	late.exit()

	t.Logf("the run took %.1f s, and %.1f s without the joining node", took.Seconds(), usual.Seconds())
	for _, e := range late.Output().Events {
		t.Logf("%5.1f s: %s", e.Time.Sub(late.Started).Seconds(), e.Text)
	}
	if !c.member && took-usual > usual/10 {
		t.Error("it has lost more than a tenth")
	}
	_, joined := first.Output().Event("joined")
	why, out := late.Output().Event(string(report.EventLeftOut))
	if c.member && (!joined || out) || c.out && (joined || !strings.Contains(why.Text, "bit/s")) {
		t.Errorf("joined: %v; left out: %q", joined, why.Text)
	}
	if c.member {
		late.finish()
	}
}

// timeOfExit returns a channel that receives the time at which a process ends.
func timeOfExit(p *process) <-chan time.Time {
	at := make(chan time.Time, 1)
	go func() {
		<-p.Done()
		at <- time.Now()
	}()
	return at
}
