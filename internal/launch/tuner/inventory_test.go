package tuner

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/tune"
)

// twoResults are those of a search whose best trial is trial 1.
var twoResults = []tune.Result{
	{Trial: 0, Epochs: 1, Curve: []float64{0.7}, Score: 0.7},
	{Trial: 1, Epochs: 1, Curve: []float64{0.3}, Score: 0.3},
}

func TestAnInventoryLacksOnlyWhatTheSearchNeeds(t *testing.T) {
	s := &tune.Search{Trials: 2, Best: 1}
	result, model := Holding{Stage: 4, Epochs: 1}, Holding{Stage: 4, Epochs: 1, Version: 9, Final: true}
	worse := tune.Result{Trial: 4, Epochs: 1, Curve: []float64{0.9}, Score: 0.9}
	inv := &Inventory{append(slices.Clone(twoResults), worse), Holdings{4: result, 0: result, 1: {Stage: 4, Epochs: 1, Version: 9}, 2: {Version: 5}}}
	for about, c := range map[string]struct {
		other Holdings
		has   bool
	}{
		"the same results":           {Holdings{0: result, 1: result}, true},
		"a superseded result":        {Holdings{0: {Stage: 1, Epochs: 1}}, true},
		"a new result":               {Holdings{2: {Stage: 1, Epochs: 1}}, false},
		"the model of a worse trial": {Holdings{4: model}, true},
		"the first model":            {Holdings{0: model}, false},
		"the best model":             {Holdings{1: model}, false},
		"an earlier checkpoint":      {Holdings{2: {Version: 4}}, true},
		"a later checkpoint":         {Holdings{2: {Version: 6}}, false},
		"another unfinished trial":   {Holdings{3: {Version: 1}}, false},
	} {
		if got := inv.Has(s, c.other); got != c.has {
			t.Errorf("%s: Has is %v", about, got)
		}
	}
	if inv.Complete(s) {
		t.Error("the search is complete without its best model")
	}
	if inv.Holdings[1] = model; !inv.Complete(s) {
		t.Error("the search is not complete with its best model")
	}
}

func TestTheBestTrialIsTrainedAgainOnlyIfItsMachineHasFailed(t *testing.T) {
	for kind, want := range map[cluster.Kind]tune.Verb{cluster.Left: tune.Rest, cluster.Failed: tune.Train} {
		cfg := Config{Search: &tune.Search{Trials: 2, Best: 1}, Dir: Dir(t.TempDir()), Gossip: &cluster.Config{}, Guest: &Guest{}, Ended: func(Ended) {}}
		p, other := newPeers(newTuner(cfg)), view.Fact{ID: "b", Incarnation: 1}
		m := message{tune.Message{From: other.Node().String(), Seq: 1, Results: twoResults}, []int{1}}
		_, err := p.take(m)
		check(t, err)
		p.event(cluster.Event{Kind: kind, Fact: other})
		m.Seq, m.Runs = 2, []tune.Run{{Trial: 1}} // a late message changes nothing
		_, err = p.take(m)
		check(t, err)
		if w := p.t.look(); w.Verb != want || want == tune.Train && w.Trial != 1 {
			t.Errorf("after the event %v, a worker gets %+v", kind, w)
		}
	}
}

func TestACommentDoesNotChangeASpec(t *testing.T) {
	spec := Spec{Text: []byte("tune: {trials: 2}")}
	for text, want := range map[string]bool{"tune:\n  trials: 2 # few": true, "tune: {trials: 3}": false} {
		if got := spec.Equal(Spec{Text: []byte(text)}); got != want {
			t.Errorf("%q: Equal is %v", text, got)
		}
	}
}
