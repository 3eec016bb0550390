package web

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

func TestThePageOfAnEndedNodeSaysWhatBecomesOfTheRun(t *testing.T) {
	alone, two := map[int]uint64{1: 1}, map[int]uint64{1: 1, 2: 1}
	for name, c := range map[string]struct {
		nodes  map[int]uint64
		ending Ending
		want   string
	}{
		"the only node leaves":   {alone, Ending{}, "stopped: "},
		"all nodes leave":        {two, Ending{EndsRun: true}, "stopped: "},
		"another node continues": {two, Ending{}, "unreachable: "},
		"the run fails":          {two, Ending{errors.New("diverged"), true}, "stopped: diverged"},
		"only this node fails":   {two, Ending{Err: errors.New("bad disk")}, "unreachable: bad disk"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, s := startNode(t, &cluster{}, observe.Run{}), statusOf(c.nodes)
			s.State, s.Rate, s.Progress.Left = "waiting", 100, 60
			n.Report(s)
			n.End(c.ending)
			r := n.Read(t.Context()).Runs[0]
			if got := r.State + ": " + r.Error; got != c.want || r.Progress.Rate > 0 || r.Progress.Left > 0 {
				t.Errorf("%s: got %q with %+v, want %q", name, got, r.Progress, c.want)
			}
		})
	}
}

func TestARestartedNodeIsListedOnce(t *testing.T) {
	t.Parallel()
	s := statusOf(map[int]uint64{1: 1, 2: 3})
	s.Others = []train.MemberStatus{{Node: "node-2", Role: "standby", Incarnation: 99}}
	if nodes := newPeers(nil).nodes(s); len(nodes) != 2 || nodes[1].Role != "worker" {
		t.Errorf("got the nodes %+v", nodes)
	}
}

func TestAReplacedRunResetsTheStream(t *testing.T) {
	t.Parallel()
	update := func(id string, step uint64) observe.Update {
		steps := &observe.Steps{
			Step: []uint64{step}, At: []float64{1}, Loss: []train.Number{1}, Rate: []float64{1}, World: []int{1},
		}
		return observe.Update{Runs: []observe.Run{{ID: id, Name: "job", Steps: steps}}}
	}
	for name, c := range map[string]struct {
		to    observe.Update
		reset bool
	}{
		"it continues":    {update("a", 6), false},
		"another run":     {update("b", 6), true},
		"it begins again": {update("a", 1), true},
	} {
		if l := changes(update("a", 5), c.to); l.Reset != c.reset || (l.Runs[0].Name != "") != c.reset {
			t.Errorf("%s: got %+v", name, l)
		}
	}
}
