package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// cluster answers the questions of one of its nodes.
type cluster struct {
	mu    sync.Mutex
	asked map[string]int // by address
	past  map[string]observe.Run
}

func (c *cluster) status(_ context.Context, addr string) (*train.Status, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked[addr]++
	var id uint64
	if _, err := fmt.Sscanf(addr, "node-%d", &id); err != nil {
		return nil, err
	}
	return &train.Status{Ready: train.Ready{Incarnation: id, HTTP: "http://" + addr}, State: "training", Phases: train.PhaseMillis{Compute: float64(id)}}, nil
}

// ask is the Ask of a NodeConfig. Nodes without a page are not in past.
func (c *cluster) ask(_ context.Context, name string, _ int64, use func(string, []byte) bool) {
	for _, node := range slices.Sorted(maps.Keys(c.past)) {
		if b, err := json.Marshal(c.past[node]); err != nil || name != PastName || use(node, b) {
			return
		}
	}
}

func (c *cluster) questions() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.asked {
		n += k
	}
	return n
}

// book is a History that never changes.
type book observe.Run

func (b *book) Run() observe.Run           { return observe.Run(*b) }
func (b *book) Poll() (observe.Run, error) { return observe.Run{}, nil }

// startNode returns the Source of node-1 with a journal, in a bubble of synctest.
func startNode(t *testing.T, c *cluster, journal observe.Run) *Node {
	c.asked = map[string]int{}
	b := book(journal)
	n := NewNode(NodeConfig{
		Dir:  t.TempDir(),
		Open: func() (History, error) { return &b, nil }, Status: c.status, Ask: c.ask, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); n.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return n
}

// statusOf returns the status of node-1 in a view with some nodes, each with the generation in which it joined.
func statusOf(entries map[int]uint64) *train.Status {
	s := &train.Status{Ready: train.Ready{Node: "node-1", HTTP: "http://node-1", Trajectory: "run"}, State: "training", Job: "job", Scalars: []string{"loss"}}
	for i := 1; i <= 9; i++ {
		if entry, ok := entries[i]; ok {
			s.Members = append(s.Members, train.MemberStatus{
				Node: fmt.Sprintf("node-%d", i), Addr: fmt.Sprintf("node-%d", i), Incarnation: uint64(i), Entry: entry, Rank: len(s.Members), Role: "worker",
				Self: i == 1, Speed: float64(i),
			})
		}
	}
	return s
}

func TestAPageShowsAllNodesAndWhereElseItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		n := startNode(t, c, observe.Run{})
		if u := n.Read(t.Context()); len(u.Runs) > 0 {
			t.Errorf("before the first status there is %+v", u)
		}
		n.Report(statusOf(map[int]uint64{1: 1, 2: 1, 3: 1}))
		synctest.Wait()
		u := n.Read(t.Context())
		if want := []string{"http://node-1", "http://node-2", "http://node-3"}; !slices.Equal(u.Pages, want) {
			t.Errorf("pages %v, want %v", u.Pages, want)
		}
		var got []string
		for _, node := range u.Runs[0].Nodes {
			got = append(got, fmt.Sprintf("%s %s %.2f %v %v", node.Name, node.State, node.Share, node.Phases.Compute, node.Self))
		}
		want := []string{"node-1 training 0.17 0 true", "node-2 training 0.33 2 false", "node-3 training 0.50 3 false"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("nodes (-want +got):\n%s", diff)
		}
	})
}

// The page of node-2 fails over to this node, which nobody has watched yet.
func TestAPageGetsTheSettingsThatTheUserWrote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		about := observe.Run{Settings: map[string]any{"epochs": 3, "seed": 0}, Given: []string{"epochs"}}
		n := startNode(t, &cluster{}, observe.Run{})
		n.Describe(about)
		n.Report(statusOf(map[int]uint64{1: 1}))
		synctest.Wait()
		for name, s := range map[string]Source{"node": n, "files": &Files{Runs: []*File{{ID: "run", About: about, History: &book{}}}}} {
			if got := runChanges(observe.Run{}, s.Read(t.Context()).Runs[0]).Given; !slices.Equal(got, about.Given) {
				t.Errorf("%s: the stream has %q, want %q", name, got, about.Given)
			}
		}
	})
}

func TestANodeKnowsThePageOfADeadOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, &cluster{}, observe.Run{})
		n.Report(statusOf(map[int]uint64{1: 1, 2: 1}))
		synctest.Wait()
		alone := statusOf(map[int]uint64{1: 1})
		alone.Lost = []train.MemberStatus{{Node: "node-2", Role: "lost", Rank: -1}}
		n.Report(alone)
		if !n.Knows("http://node-2") || n.Knows("http://node-3") || n.Knows("") {
			t.Error("only the page of node-2 is that of a node that has died")
		}
		u := n.Read(t.Context())
		if last := u.Runs[0].Nodes[1]; last.Name != "node-2" || last.Role != "lost" || !slices.Equal(u.Pages, []string{"http://node-1"}) {
			t.Errorf("the dead node is %+v, the pages are %v", last, u.Pages)
		}
		n.Report(statusOf(map[int]uint64{1: 1, 2: 3}))
		if nodes := n.Read(t.Context()).Runs[0].Nodes; len(nodes) != 2 || nodes[1].Role != "worker" {
			t.Errorf("after its return: %+v", nodes)
		}
	})
}

func TestOtherNodesAreAskedOnceAndThenOneAtATimeForWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		n := startNode(t, c, observe.Run{})
		all := map[int]uint64{1: 1, 2: 1, 3: 1, 4: 1, 5: 1, 6: 1}
		for range 100 {
			n.Report(statusOf(all))
			time.Sleep(time.Second)
		}
		if got := c.questions(); got != 5 {
			t.Errorf("without watchers, 5 nodes were asked %d times", got)
		}
		for range 20 {
			n.Read(t.Context())
			time.Sleep(interval)
		}
		if got := c.questions() - 5; got < 5 || got > 20 {
			t.Errorf("20 reads have asked %d times", got)
		}
	})
}

// kept has the predictions of another node.
type kept struct{ samples *observe.Predictions }

func (k *kept) AddTo(r *observe.Run)  { r.Samples = k.samples }
func (k *kept) Inherit(r observe.Run) { k.samples = r.Samples }

func TestANodeThatJoinsLateKnowsThePast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		column := func(step ...uint64) *observe.Steps {
			s := &observe.Steps{Step: step}
			for _, i := range step {
				s.At, s.Loss = append(s.At, float64(10*i)), append(s.Loss, train.Number(i))
				s.Rate, s.World = append(s.Rate, 1), append(s.World, 1)
			}
			return s
		}
		old := observe.Run{
			Progress: &observe.Progress{At: 35}, Steps: column(1, 2, 3), Epochs: []observe.Epoch{{Number: 1, At: 20}},
			Events: []observe.Event{{ID: "a", At: 5}, {ID: "b", At: 34}},
		}
		own := observe.Run{Progress: &observe.Progress{At: 5}, Steps: column(3, 4), Events: []observe.Event{{ID: "b", At: 4}, {ID: "c", At: 5}}}
		own.Steps.At = []float64{1, 5}
		old.Samples = &observe.Predictions{Epoch: 1}
		c := &cluster{past: map[string]observe.Run{"node-3": old}}
		n := startNode(t, c, own)
		n.cfg.Samples = &kept{}
		n.Report(statusOf(map[int]uint64{1: 4, 2: 1, 3: 1}))
		synctest.Wait()
		r := n.Read(t.Context()).Runs[0]
		if diff := cmp.Diff([]float64{10, 20, 30, 35}, r.Steps.At); diff != "" {
			t.Errorf("times of the steps (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff([]observe.Event{{ID: "a", At: 5}, {ID: "b", At: 34}, {ID: "c", At: 35}}, r.Events); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
		if r.Progress.At != 35 {
			t.Errorf("the run takes %v s, want 35", r.Progress.At)
		}
		if r.Samples == nil || r.Samples.Epoch != 1 {
			t.Errorf("predictions %+v, want those of epoch 1", r.Samples)
		}
		if p, err := files.ReadOptionalJSON[*past](rundir.Dir(n.cfg.Dir).Past()); err != nil || p == nil || p.Shift != 30 {
			t.Errorf("for its next process there is %+v, %v", p, err)
		}
		again, err := n.Past(t.Context(), 0) // for the next one
		next := observe.Run{}
		if err := errors.Join(err, json.Unmarshal(again, &next)); err != nil || len(next.Steps.Step) != 4 || next.Samples == nil {
			t.Errorf("the past has the steps %v and the predictions %v (%v)", next.Steps, next.Samples, err)
		}
	})
}

// stepsAt returns points, the first of them at a time, and one each second.
func stepsAt(at float64, step ...uint64) *observe.Steps {
	n := len(step)
	s := &observe.Steps{Step: step, Loss: make([]train.Number, n), Rate: make([]float64, n), World: make([]int, n)}
	for i := range step {
		s.At = append(s.At, at+float64(i))
	}
	return s
}

// All nodes were killed. This one was in the run before, and comes back after the others.
func TestANodeKeepsAPastThatOthersAreMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		theirs := observe.Run{Progress: &observe.Progress{At: 4}, Steps: stepsAt(1, 3, 4, 5), Epochs: []observe.Epoch{{Number: 2, At: 2}}}
		own := observe.Run{Progress: &observe.Progress{At: 14}, Steps: stepsAt(1, 1, 2), Epochs: []observe.Epoch{{Number: 1, At: 2}}}
		n := startNode(t, &cluster{past: map[string]observe.Run{"node-2": theirs}}, own)
		n.Report(statusOf(map[int]uint64{1: 4, 2: 1}))
		synctest.Wait()
		r := n.past.Load().with(own)
		if !slices.Equal(r.Steps.Step, []uint64{1, 2, 3, 4, 5}) || !slices.Equal(r.Steps.At, []float64{1, 2, 11, 12, 13}) {
			t.Errorf("steps %v at %v", r.Steps.Step, r.Steps.At)
		}
		if len(r.Epochs) != 2 || r.Epochs[0].At != 2 || r.Epochs[1].At != 12 {
			t.Errorf("epochs %+v", r.Epochs)
		}
	})
}

// All nodes were killed. This one and node-2 are new, and only node-3 was in the run before.
func TestANewNodeOfAResumedRunKnowsTheBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := observe.Run{Progress: &observe.Progress{At: 2}, Steps: stepsAt(1, 3, 4)}
		old := observe.Run{Progress: &observe.Progress{At: 12}, Steps: stepsAt(1, 1, 2)}
		n := startNode(t, &cluster{past: map[string]observe.Run{"node-2": own, "node-3": old}}, own)
		s := statusOf(map[int]uint64{1: 1, 2: 1, 3: 1})
		s.Progress.Step = 4
		n.Report(s)
		time.Sleep(2 * settleTime)
		r := n.past.Load().with(own)
		if !slices.Equal(r.Steps.Step, []uint64{1, 2, 3, 4}) || !slices.Equal(r.Steps.At, []float64{1, 2, 11, 12}) {
			t.Errorf("steps %v at %v", r.Steps.Step, r.Steps.At)
		}
	})
}

// Its journal is missing the steps between the two.
func TestAJoiningNodeCopiesThePastAtOnceAndAgainAsAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{past: map[string]observe.Run{}}
		n := startNode(t, c, observe.Run{})
		for _, tt := range []struct {
			name  string
			entry uint64 // of this node; 0 while it joins
			at    float64
			want  float64
		}{{"joining", 0, 10, 10}, {"still joining", 0, 20, 10}, {"a member", 2, 30, 30}, {"for long", 2, 40, 30}} {
			c.past["node-2"] = observe.Run{Progress: &observe.Progress{At: tt.at}}
			s := statusOf(map[int]uint64{1: tt.entry, 2: 1})
			s.Members[1].Role = tt.name // something has changed
			n.Report(s)
			synctest.Wait()
			if got := n.past.Load().Run.Progress.At; got != tt.want {
				t.Errorf("%s: the past until %v is known, want %v", tt.name, got, tt.want)
			}
		}
	})
}

func TestThePageOfANodeOnStandbyFollowsTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{past: map[string]observe.Run{}}
		n := startNode(t, c, observe.Run{})
		for _, step := range []uint64{1, 7} {
			c.past["node-2"] = observe.Run{Progress: &observe.Progress{At: 1}, Events: []observe.Event{{ID: "a", Step: step}}}
			s := statusOf(nil)
			s.State, s.Progress.Transition, s.Progress.Waiting = "standby", step, "work"
			s.Others = []train.MemberStatus{{Node: "node-1", Role: "standby", Rank: -1, Self: true, Lag: 3}}
			s.Speedup = &train.Speedup{Factor: 1, Fastest: "node-2", Training: 1, Standby: 1, Sync: "sync: {}", SyncGain: 2}
			n.Report(s)
			n.Read(t.Context())
			synctest.Wait()
			r := n.Read(t.Context()).Runs[0]
			synctest.Wait()
			if r.State != "training" || r.Waiting != "" || r.Progress.World != 1 || r.Nodes[0].Lag != 3 || len(r.Events) != 1 || r.Events[0].Step != step {
				t.Errorf("with the state of step %d the page has %+v", step, r)
			}
			if want := (observe.Speedup{Summary: s.Speedup.Summary(), Advice: s.Speedup.Advice()}); *r.Speedup != want {
				t.Errorf("speedup %+v, want %+v", *r.Speedup, want)
			}
		}
	})
}

func TestTheReportingNodeMayChange(t *testing.T) {
	p := newPeers(nil)
	for _, self := range []string{"a", "b"} {
		s := &train.Status{Members: []train.MemberStatus{{Node: "a", Self: self == "a"}, {Node: "b", Self: self == "b"}}}
		s.Node = self
		if p.changed(s); len(p.nodes(s)) != 2 {
			t.Errorf("got the nodes %+v", p.nodes(s))
		}
	}
}

func TestAnOldStatusIsShownWithItsAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, &cluster{}, observe.Run{})
		s := statusOf(map[int]uint64{1: 1})
		s.Rate = 100
		n.Report(s)
		if r := n.Read(t.Context()).Runs[0]; r.Waiting != "" || r.Progress.Rate != 100 {
			t.Errorf("a current status waits for %q, at the rate %v", r.Waiting, r.Progress.Rate)
		}
		time.Sleep(time.Minute)
		if age := n.Status().Progress.Age; age != 60 {
			t.Errorf("the status for the metrics has the age %v", age)
		}
		const want = "a node to answer; the progress is as of 1m0s ago"
		if r := n.Read(t.Context()).Runs[0]; r.State != "waiting" || r.Waiting != want || r.Progress.Rate != 0 {
			t.Errorf("an old status is %s for %q, at the rate %v", r.State, r.Waiting, r.Progress.Rate)
		}
	})
}
