package speedup

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/shard"
)

const ms = 1e-3

// member is a node of one thread that trains. wave and link are in milliseconds.
func member(name string, wave, link float64) Node {
	return Node{Name: name, Speed: shard.Speed{Wave: wave * ms, Threads: 1}, Link: link * ms}
}

func standby(name string, wave, link float64) Node {
	n := member(name, wave, link)
	n.Standby, n.Ready = true, true
	return n
}

func with(n Node, change func(*Node)) Node {
	change(&n)
	return n
}

// tried returns a node that took the given number of milliseconds for an update alone.
func tried(n Node, alone float64) Node {
	n.Alone = alone * ms
	return n
}

func lacking(n Node, uncached int) Node {
	n.Uncached = uncached
	return n
}

func waiting(m *Model, wait float64) *Model {
	m.Wait = wait * ms
	return m
}

func before(m *Model, took float64) *Model {
	m.Before = took * ms
	m.Nodes[len(m.Nodes)-1].JustRested = true
	return m
}

func undone(m *Model, took float64) *Model {
	m.Nodes[0].Without = took * ms
	return m
}

// model returns a model of steps whose update takes 2 ms, and which take as long as it predicts.
func model(units int, nodes ...Node) *Model {
	m := &Model{Job: Job{Params: 100_000, Rounds: true}, Nodes: nodes, Units: units, Steps: 1, Update: 2 * ms}
	m.Took = m.cost(m.training()).total()
	return m
}

func TestTheTimeOfAnUpdate(t *testing.T) {
	for name, c := range map[string]struct {
		units int
		nodes []Node
		want  float64
	}{
		"alone":                          {8, []Node{member("a", 10, 0)}, 82},
		"alone, measured in a group":     {8, []Node{member("a", 10, 40)}, 70},
		"alone, as measured before":      {8, []Node{tried(member("a", 10, 40), 50)}, 50},
		"alone, and faster than before":  {8, []Node{tried(member("a", 10, 40), 500)}, 82},
		"three threads":                  {9, []Node{with(member("a", 10, 0), func(n *Node) { n.Speed.Threads = 3 })}, 32},
		"two nodes":                      {8, []Node{member("a", 10, 40), member("b", 10, 40)}, 40 + 20 + 2},
		"the slowest link counts":        {8, []Node{member("a", 10, 4), member("b", 10, 40)}, 40 + 20 + 2},
		"a node of a third of the speed": {8, []Node{member("a", 10, 0), member("b", 30, 0)}, 60 + 2},
		"more nodes than units":          {2, []Node{member("a", 10, 40), member("b", 10, 40), member("c", 10, 40), member("d", 10, 40)}, 10 + 30 + 2},
	} {
		if got := model(c.units, c.nodes...).Took / ms; math.Abs(got-c.want) > 1e-9 {
			t.Errorf("%s: %v ms, want %v", name, got, c.want)
		}
	}
}

func TestWhichNodesTrain(t *testing.T) {
	for name, c := range map[string]struct {
		model      *Model
		rest, call []string
		reason     string
	}{
		"a fast network": {model: model(8, member("a", 10, 4), member("b", 10, 4))},
		"a slow network": {
			model(8, member("a", 11, 400), member("b", 10, 400)), []string{"a"}, nil,
			"a step takes 246 ms on 2 nodes, 200 ms of it in the all-reduce, and is estimated to take 70 ms on node b alone; using all nodes would pay off with a network " +
				"12 times as fast, or with a larger batch, or with sync: {virtual_workers: 2, local_steps: 25} in the job",
		},
		"a close case":                 {model(8, member("a", 10, 30), member("b", 11, 30)), []string{"b"}, nil, "close enough to try"},
		"a close case after the trial": {model: model(8, tried(member("a", 10, 30), 70), member("b", 9, 30))},
		"a gain within the noise":      {model: model(8, tried(member("a", 10, 58), 70), member("b", 10, 58))},
		"a trial that was slower":      {before(model(8, member("a", 10, 0), standby("b", 10, 400)), 70), nil, []string{"b"}, "82 ms on node a alone, and took 70 ms before"},
		"a trial that was about equal": {model: before(model(8, member("a", 10, 0), standby("b", 10, 400)), 78)},
		"an undo calls who has just rested, ready or not": {
			before(model(8, member("a", 10, 0), standby("b", 10, 400), with(standby("c", 10, 400), func(n *Node) { n.Ready = false })), 70), nil, []string{"c"}, "before",
		},
		"a rest that was undone":           {model: undone(model(8, member("a", 11, 400), member("b", 10, 400)), 300)},
		"slower now than after that rest":  {undone(model(8, member("a", 11, 400), member("b", 10, 400)), 200), []string{"a"}, nil, ""},
		"another rest than the undone one": {undone(model(8, member("a", 10, 400), member("b", 11, 400)), 300), []string{"b"}, nil, ""},
		"nodes without work": {
			model(2, member("a", 100, 80), member("b", 100, 80), member("c", 100, 80), member("d", 100, 80)), []string{"c", "d"}, nil,
			"with a network",
		},
		"one microbatch":               {model(1, member("a", 10, 4), member("b", 10, 4)), []string{"b"}, nil, "more than 1 microbatch"},
		"a very slow node":             {model(8, member("a", 10, 4), member("b", 200, 4)), []string{"b"}, nil, "equally fast"},
		"the link is still slow":       {model: model(8, member("a", 10, 0), standby("b", 10, 400))},
		"a gain too small to return":   {model: model(8, member("a", 10, 0), standby("b", 10, 70))},
		"the link has recovered":       {model(8, member("a", 10, 0), standby("b", 10, 4)), nil, []string{"b"}, "is estimated to take 44 ms on 2 nodes, and currently takes 82 ms on node a alone"},
		"after a return that failed":   {model: model(8, member("a", 10, 0), with(standby("b", 10, 4), func(n *Node) { n.Ready = false }))},
		"only the fast link returns":   {model(9, member("a", 10, 0), standby("b", 10, 400), standby("c", 10, 4)), nil, []string{"c"}, ""},
		"a slightly faster standby":    {model: model(8, member("a", 10, 0), standby("b", 8, 400))},
		"the member is under load":     {model(8, member("a", 30, 0), standby("b", 10, 400)), nil, []string{"b"}, "on node b alone"},
		"slower than it was alone":     {model(8, tried(member("a", 10, 40), 50), member("b", 10, 40)), []string{"b"}, nil, ""},
		"calling comes before resting": {model(8, member("a", 10, 400), member("b", 10, 400), standby("c", 2, 400)), nil, []string{"c"}, ""},

		"neither cache holds all": {model: model(8, lacking(member("a", 11, 400), 4), lacking(member("b", 10, 400), 4))},
		"a cache that has become too small": {
			model(8, lacking(member("a", 10, 0), 1), standby("b", 10, 400)), nil, []string{"b"}, "does not fit",
		},
		"waits that another node would halve": {
			waiting(model(8, member("a", 10, 0), standby("b", 10, 400)), 900), nil, []string{"b"}, "takes 982 ms",
		},
		"waits that a slow link would outweigh": {
			model: waiting(model(8, member("a", 10, 400), member("b", 10, 400), standby("c", 10, 600)), 400),
		},
		"waits that would double": {model: waiting(model(8, member("a", 11, 400), member("b", 10, 400)), 400)},
		"a rest that has caused waits": {
			waiting(before(model(8, member("a", 10, 0), standby("b", 10, 400)), 246), 300), nil, []string{"b"}, "382 ms",
		},
	} {
		got := c.model.Choose()
		if !slices.Equal(got.Rest, c.rest) || !slices.Equal(got.Call, c.call) || !strings.Contains(got.Reason, c.reason) {
			t.Errorf("%s: %+v\nwant rest %v, call %v, reason %q", name, got, c.rest, c.call, c.reason)
		}
	}
}

func TestALargeClusterKeepsTheNodesThatHaveWork(t *testing.T) {
	var nodes []Node
	for i := range 1000 {
		nodes = append(nodes, member(fmt.Sprint(i), 100, 1))
	}
	if c := model(1000, nodes...).Choose(); c.Rest != nil {
		t.Errorf("%d nodes rest: %s", len(c.Rest), c.Reason)
	}
}

func TestTheReportNamesTheBound(t *testing.T) {
	change := func(m *Model, f func(*Model)) *Model {
		f(m)
		m.Took = m.cost(m.training()).total()
		return m
	}
	slow := func() *Model { return model(8, member("a", 10, 400), member("b", 10, 400), member("c", 10, 400)) }
	for name, c := range map[string]struct {
		model               *Model
		factor              float64
		bound, reason, sync string
	}{
		"nothing":     {model(8, member("a", 100, 0), member("b", 100, 0)), 2, "none", "compute-bound", ""},
		"data":        {waiting(model(8, member("a", 100, 0), member("b", 100, 0)), 402), 2, "data", "costs 50 %", ""},
		"a slow node": {model(9, member("a", 100, 0), member("b", 200, 0)), 1.5, "slow node", "b has 0.50 of the speed of a", ""},
		"jitter":      {change(model(8, member("a", 100, 0), member("b", 100, 0)), func(m *Model) { m.Jitter = 0.4 }), 1, "slow node", "speeds vary", ""},
		"three units": {model(3, member("a", 100, 0), member("b", 100, 0)), 1.5, "units", "3 microbatches", ""},
		"three virtual workers": {
			change(model(3, member("a", 100, 0), member("b", 100, 0)), func(m *Model) { m.Job.LocalSteps = 1 }), 1.5, "units", "3 virtual workers", "",
		},
		"the update":  {model(2, member("a", 1, 0), member("b", 1, 0)), 1.33, "update", "33 % of a step", ""},
		"the network": {slow(), 0.23, "network", "89 % of a step on 3 nodes", "sync: {virtual_workers: 4, local_steps: 25}"},
		"with SGD":    {change(slow(), func(m *Model) { m.Job.Rounds = false }), 0.23, "network", "", "sync: {virtual_workers: 4, local_steps: 1}"},
		"in rounds": {
			change(slow(), func(m *Model) { m.Job.LocalSteps, m.Steps = 25, 25 }), 0.23, "network", "of a round", "sync: {virtual_workers: 8, local_steps: 100}",
		},
		"in the first rounds":  {change(slow(), func(m *Model) { m.Job.LocalSteps, m.Steps = 25, 4 }), 0.23, "network", "", ""},
		"nothing left to save": {change(slow(), func(m *Model) { m.Job.LocalSteps, m.Steps = 100, 100 }), 0.23, "network", "", ""},
		"on standby":           {model(8, member("a", 10, 0), standby("b", 10, 400)), 1, "network", "", "sync: {virtual_workers: 2, local_steps: 25}"},
	} {
		r := c.model.Report()
		if r.Factor != c.factor || r.Fastest != "a" || r.Bound != c.bound || !strings.Contains(r.Reason, c.reason) || r.Sync != c.sync {
			t.Errorf("%s: %+v", name, *r)
		}
	}
	if r := model(8, member("a", 10, 0)).Report(); r != nil {
		t.Errorf("a single node reports %+v", *r)
	}
}

func TestTheReportInWords(t *testing.T) {
	r := model(8, member("a", 10, 0), standby("b", 10, 400)).Report()
	// With sync, a step computes for 40 ms and updates for 2; a round sends for 200 × 1.34/6, quantizes for 0.4 and updates for 2.
	if want := rounded(82 / (42 + (200*1.34/6+2.4)/25)); r.SyncGain != want {
		t.Errorf("the gain of sync is %v, want %v", r.SyncGain, want)
	}
	for got, want := range map[string]string{
		r.Summary(): "1.00 times as fast as a alone (1 of 2 nodes, the others on standby); bound by the network: the all-reduce costs 83 % of a step on 2 nodes",
		r.Advice():  `a new run with "sync: {virtual_workers: 2, local_steps: 25}" in the job should train about 1.9 times as many samples per second`,
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
