package replica

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
)

func TestTheRecentPriceHasOnlyTheWaitsOfTheLastWholeWindow(t *testing.T) {
	n := newNode(simTask(t), "a", 1)
	g := &generation{view: &view.View{Members: []view.Member{{ID: "a", Incarnation: 1}}}}
	// An update has 16 samples, and computes for half of its time.
	endWindow := func(updates, took, waited float64) {
		g.meter.window = timing{
			updates: updates, steps: updates, samples: 16 * updates, units: 1,
			took: took, waited: waited, slowest: took / 2,
			ranks: []rankTiming{{took: took / 2, samples: 16 * updates, threads: 1}},
		}
		n.assess(g)
	}
	check := func(when string, update, waitPerSample float64) {
		t.Helper()
		got, want := g.meter.recentPrice(), price{update / 2, update/2/16 + waitPerSample}
		if off := math.Abs(got.fixed-want.fixed) + math.Abs(got.perSample-want.perSample); !(off < 1e-12) {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	check("before any update", 0, 0)

	endWindow(4, 2, 32)
	check("while the caches fill", 0.5, 32.0/64)

	endWindow(4, 4, 8)
	const mean = (windowWeight*2 + 4) / (windowWeight*4 + 4)
	check("with shorter waits", mean, 8.0/64)

	endWindow(1, mean, 0)
	check("after the last step of the view", mean, 8.0/64)
}
