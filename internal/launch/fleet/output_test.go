package fleet

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/train"
)

// play is an Output with a clock and short methods for its inputs.
type play struct {
	t   *testing.T
	out *Output
	now time.Time
}

func newPlay(t *testing.T, nodes ...string) *play {
	p := &play{t, NewOutput(), time.Unix(1000, 0)}
	for _, id := range nodes {
		p.out.Process(p.now, supervise.Event{Kind: supervise.Started, ID: id, PID: 7, Attempt: 1})
	}
	return p
}

func (p *play) line(id string, l train.Line) {
	p.t.Helper()
	b, err := json.Marshal(l)
	if err != nil {
		p.t.Fatal(err)
	}
	p.out.Line(p.now, id, b)
}

func (p *play) event(id, kind string, generation uint64, node, text string) {
	p.t.Helper()
	p.line(id, train.Line{Event: &train.Event{Kind: kind, Generation: generation, Node: node, Text: text}})
}

func (p *play) progress(id string, step uint64, world int) {
	p.t.Helper()
	p.line(id, train.Line{Progress: &train.Progress{
		Node: id, Step: step, Steps: 100, Epoch: int(step)/20 + 1, Epochs: 5, World: world,
	}})
}

func (p *play) exits(id string, o supervise.Outcome) {
	p.out.Process(p.now, supervise.Event{Kind: supervise.Exited, ID: id, Exit: supervise.Exit{Signal: "killed"}, Outcome: o})
}

func (p *play) waits(d time.Duration) {
	p.now = p.now.Add(d)
	p.out.Tick(p.now)
}

// shows checks the output since the last call. Progress is written as "node step/epoch".
func (p *play) shows(want ...string) {
	p.t.Helper()
	var got []string
	for _, t := range p.out.Take() {
		if t.Progress != nil {
			t.Text = fmt.Sprintf("%s %d/%d", t.Progress.Node, t.Progress.Step, t.Progress.Epoch)
		}
		if t.Epoch != nil {
			t.Text = fmt.Sprintf("%s ends %d", t.Epoch.Node, t.Epoch.Epoch)
		}
		got = append(got, t.Text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		p.t.Fatalf("shown (-want +got):\n%s", diff)
	}
}

func TestAnEventIsShownOnce(t *testing.T) {
	p := newPlay(t, "node-1", "node-2", "node-3")
	for _, id := range []string{"node-1", "node-2", "node-3"} {
		p.event(id, "view", 1, "", "three start")
	}
	p.shows("three start")
	p.event("node-2", "lost", 2, "node-1", "node-1 lost after 3 ms")
	p.event("node-3", "lost", 2, "node-1", "node-1 lost after 4 ms")
	p.shows("node-1 lost after 3 ms")
	p.event("node-2", "lost", 3, "node-1", "node-1 lost again")
	p.shows("node-1 lost again")
}

func TestTheFirstSharesOfAGenerationAreShownAndExplained(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.event("node-1", "pace", 1, "", "microbatches by speed: node-1 0, node-2 4")
	p.event("node-2", "pace", 1, "", "microbatches by speed: node-1 0, node-2 4")
	p.event("node-1", "pace", 1, "", "microbatches by speed: node-1 2, node-2 2")
	p.shows("microbatches by speed: node-1 0, node-2 4 (for now: steps are faster without the nodes that get 0, as on a machine with fewer free CPUs than nodes; the result is the same)")
	p.event("node-1", "pace", 2, "", "microbatches by speed: node-1 10, node-2 20")
	p.shows("microbatches by speed: node-1 10, node-2 20 (for now: faster nodes get more; the result is the same)")
}

func TestTwoNodesLostAtOnceAreBothShown(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.event("node-1", "lost", 2, "node-3", "node-3 lost")
	p.event("node-2", "lost", 2, "node-4", "node-4 lost")
	p.shows("node-3 lost", "node-4 lost")
}

func TestAnOpeningThatSaysWhyReplacesAVagueOne(t *testing.T) {
	p := newPlay(t, "node-1", "node-4")
	p.event("node-1", "view", 1, "", "one starts")
	p.shows("one starts")

	p.event("node-4", "view", 2, "", "generation 2 starts")
	p.waits(100 * time.Millisecond)
	p.shows()
	p.event("node-1", "joined", 2, "", "node-4 joined")
	p.waits(time.Second)
	p.shows("node-4 joined")

	p.event("node-1", "joined", 3, "", "node-5 joined")
	p.event("node-4", "view", 3, "", "generation 3 starts")
	p.waits(time.Second)
	p.shows("node-5 joined")

	p.event("node-1", "view", 4, "", "generation 4 starts") // no other node has a better one
	p.event("node-1", "lost", 5, "the ring", "the ring was lost")
	p.shows("generation 4 starts")
	p.waits(time.Second)
	p.shows("the ring was lost")
}

func TestEventsOutsideAGenerationAreComparedByText(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.event("node-1", "waiting", 0, "node-1", "waiting for 2 more nodes")
	p.event("node-2", "waiting", 0, "node-2", "waiting for 2 more nodes")
	p.event("node-2", "waiting", 0, "node-2", "waiting for 1 more node")
	p.shows("waiting for 2 more nodes", "waiting for 1 more node")
}

func TestAnEventOfOneNodeGetsItsName(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.event("node-1", "copied", 2, "", "copied the state")
	p.event("node-2", "copied", 2, "", "copied the state")
	p.event("node-2", "checkpoint failed", 0, "", "no space left")
	p.event("node-2", "checkpoint failed", 0, "", "no space left")
	p.shows("node-1: copied the state", "node-2: copied the state", "node-2: no space left")
}

func TestProgressIsOfOneReporter(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.progress("node-2", 1, 2)
	p.progress("node-1", 1, 2)
	p.progress("node-2", 2, 2)
	p.progress("node-1", 2, 2)
	p.shows("node-2 1/1", "node-2 2/1")
}

func TestAnotherNodeTakesOverAsReporter(t *testing.T) {
	gone := map[string]func(p *play){
		"it died":         func(p *play) { p.exits("node-1", supervise.Lost) },
		"it is silent":    func(p *play) { p.waits(2 * reporterTimeout) },
		"it dropped out":  func(p *play) { p.progress("node-1", 5, 0) },
		"it was replaced": func(p *play) { p.out.node("node-1").alive = false },
	}
	for name, happens := range gone {
		t.Run(name, func(t *testing.T) {
			p := newPlay(t, "node-1", "node-2")
			p.progress("node-1", 5, 2)
			happens(p)
			p.out.Take()
			p.progress("node-2", 6, 1)
			p.shows("node-2 6/1")
			p.progress("node-1", 0, 0) // started again, or not back in yet
			p.progress("node-2", 7, 1)
			p.shows("node-2 7/1")
		})
	}
}

func TestTheEndOfAnEpochIsShownOnce(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	ends := func(id string, epoch int) { p.line(id, train.Line{Epoch: &train.EpochEnd{Node: id, Epoch: epoch}}) }
	ends("node-2", 1)
	ends("node-2", 2)
	ends("node-1", 1)
	ends("node-1", 2)
	ends("node-1", 3)
	p.shows("node-2 ends 1", "node-2 ends 2", "node-1 ends 3")
	p.exits("node-1", supervise.Lost)
	p.exits("node-2", supervise.Lost)
	p.out.Take()
	ends("node-1", 3) // again, from an older checkpoint
	p.shows("node-1 ends 3")
}

func TestOnlyUnexpectedEndsAreShown(t *testing.T) {
	p := newPlay(t, "node-1", "node-2", "node-3", "node-4")
	p.out.Killed("node-1")
	p.exits("node-1", supervise.Lost)
	p.exits("node-2", supervise.Finished)
	p.exits("node-3", supervise.Left)
	p.shows()
	p.exits("node-4", supervise.Lost)
	p.shows("node-4 ended by signal: killed; not restarting it: ")
	p.out.Process(p.now, supervise.Event{Kind: supervise.Started, ID: "node-4", PID: 9, Attempt: 2})
	p.shows("node-4 restarted as process 9 (start 2)")
}

func TestLeavingIsShownOnceForAllNodes(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	for _, id := range []string{"node-1", "node-2"} {
		p.out.Process(p.now, supervise.Event{Kind: supervise.Leaving, ID: id})
	}
	if all := p.out.Take(); len(all) != 1 {
		t.Errorf("%d lines, want 1: %v", len(all), all)
	}
}

func TestARestartForgetsTheLastResult(t *testing.T) {
	p := newPlay(t, "node-1")
	p.line("node-1", train.Line{Result: &train.Result{Step: 3}})
	if r := p.out.Result("node-1"); r == nil || r.Step != 3 {
		t.Fatalf("result %+v, want step 3", r)
	}
	p.out.Process(p.now, supervise.Event{Kind: supervise.Started, ID: "node-1", Attempt: 2})
	if r := p.out.Result("node-1"); r != nil {
		t.Errorf("result %+v of a process that is gone", r)
	}
}

func TestGenerationsRestartAfterTheEndOfAllNodes(t *testing.T) {
	p := newPlay(t, "node-1", "node-2")
	p.event("node-1", "view", 1, "", "two start")
	p.event("node-1", "view", 2, "", "two start again") // held
	p.out.Killed("node-1")
	p.out.Killed("node-2")
	p.exits("node-1", supervise.Lost)
	p.shows("two start")
	p.exits("node-2", supervise.Lost)
	p.shows("two start again")
	p.event("node-1", "view", 1, "", "two start from a checkpoint")
	p.shows("two start from a checkpoint")
}

func TestRejectedViewsAreNotShown(t *testing.T) {
	p := newPlay(t, "node-1")
	p.event("node-1", "refused", 1, "node-2", "node-2 refused the proposed view")
	p.shows()
}

func TestANodeThatIsLateForTheEndIsStopped(t *testing.T) {
	p := newPlay(t, "node-1", "node-2", "node-3")
	p.line("node-1", train.Line{Result: &train.Result{Finished: true}})
	p.exits("node-2", supervise.Lost)
	p.out.Take()
	if ids := p.out.Unfinished(); !slices.Equal(ids, []string{"node-3"}) {
		t.Fatalf("%v are unfinished, want node-3", ids)
	}
	p.out.Unfinished()
	p.shows("the job has ended; stopping node-3")
}

func TestOtherOutputIsShownWithTheNodesName(t *testing.T) {
	p := newPlay(t, "node-1")
	p.out.Line(p.now, "node-1", []byte("hello"))
	p.shows("node-1: hello")
	if all := p.out.Take(); !slices.Equal(all, nil) {
		t.Errorf("shown twice: %v", all)
	}
}

func TestASilentNodeIsNamedOnce(t *testing.T) {
	o, now := NewOutput(), time.Unix(0, 0)
	for id, step := range map[string]uint64{"frozen": 5, "slow": 5, "ending": 10} {
		o.Process(now, supervise.Event{Kind: supervise.Started, ID: id})
		o.Report(now, id, train.Line{Progress: &train.Progress{Step: step, Steps: 10}})
	}
	var got []string
	for range 60 {
		now = now.Add(time.Second)
		o.Report(now, "slow", train.Line{Progress: &train.Progress{Step: 5, Steps: 10}})
		got = append(got, o.Unheard(now)...)
	}
	if len(got) != 1 || got[0] != "frozen has not reported for 30s" {
		t.Errorf("got %q", got)
	}
}
