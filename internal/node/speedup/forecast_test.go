package speedup

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// The run is played with five points a second. Its steps vary by a fifth, and end with a wait in which nothing is computed.
func TestTheETAIsWithinAQuarterFromATenthOfTheRunOn(t *testing.T) {
	const batch = 8
	for name, c := range map[string]struct {
		epochs, steps, batches           int     // batches of a validation
		step, validation, feature, spill float64 // seconds for a batch
	}{
		"LoRA with steps of three minutes": {3, 30, 10, 180, 95, 0, 0},
		"as much validation as training":   {2, 40, 40, 10, 3.3, 0, 0},
		"frozen backbone":                  {20, 200, 50, 0.002, 0.001, 2, 0},
		"a cache for half of the features": {5, 200, 50, 0.5, 0.2, 2, 0.5},
	} {
		f, random := Forecast{Spill: c.spill}, rand.New(rand.NewPCG(1, 2))
		if c.feature > 0 {
			f.Features = float64(batch * (c.steps + c.batches))
		}
		p := Point{Nodes: 1, Update: batch, Train: float64(batch * c.epochs * c.steps), Validation: float64(batch * c.epochs * c.batches)}
		var now float64
		var etas []float64
		for i := range c.epochs * (c.steps + c.batches) {
			left, head, backbone := &p.Train, c.step, c.feature*(0.8+0.4*random.Float64())
			if p.Validating = i%(c.steps+c.batches) >= c.steps; p.Validating {
				left, head = &p.Validation, c.validation
			}
			if i >= c.steps+c.batches {
				backbone *= c.spill
			}
			before, took := *left, backbone+head*(0.8+0.4*random.Float64())
			for ; float64(len(etas))/5 < now+took; etas = append(etas, f.Left()) {
				at := float64(len(etas)) / 5
				p.At, *left = time.UnixMilli(int64(1000*at)), before-batch*min(1, (at-now)/(0.8*took))
				if f.Observe(p); now > 1000 && f.Rate() < batch/took/2 && !p.Validating {
					t.Fatalf("%s: %v samples/s after %v s", name, f.Rate(), at)
				}
			}
			now, *left = now+took, before-batch
			p.Busy, p.Backbone = p.Busy+time.Duration(took*1e9), p.Backbone+time.Duration(backbone*1e9)
		}
		worst := 0.0
		for i := len(etas) / 10; i < len(etas)*95/100; i++ { // the last steps alone vary by more
			worst = max(worst, math.Abs(etas[i]/(now-float64(i)/5)-1))
		}
		if t.Logf("%s: %.0f s, worst error %.1f %%", name, now, 100*worst); !(worst <= 0.25) {
			t.Fail()
		}
	}
}

func TestAPauseOrACopiedStateDoesNotChangeTheETA(t *testing.T) {
	var f Forecast
	for _, p := range []struct {
		second, nodes int
		left, eta     float64
	}{{0, 1, 1000, 0}, {1, 1, 990, 0}, {2, 1, 980, 98}, {3, 0, 980, 0}, {600, 1, 500, 50}, {601, 1, 490, 49}, {602, 2, 480, 0}, {603, 2, 460, 23}} {
		if f.Observe(Point{At: time.Unix(int64(p.second), 0), Nodes: p.nodes, Train: p.left}); math.Abs(f.Left()-p.eta) > 1e-9 {
			t.Errorf("%+v: the ETA is %v", p, f.Left())
		}
	}
}
