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
			p.Version++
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
		if f.Observe(Point{At: time.Unix(int64(p.second), 0), Version: uint64(1000 - p.left), Nodes: p.nodes, Train: p.left}); math.Abs(f.Left()-p.eta) > 1e-9 {
			t.Errorf("%+v: the ETA is %v", p, f.Left())
		}
	}
}

// playedRun plays a run of 100 steps of 8 samples, with five points a second.
type playedRun struct {
	Forecast
	p Point
}

// attempt plays an attempt at a step, in which the node computes and then waits for some seconds. It calls check after each point.
func (r *playedRun) attempt(step, computing, waiting int, check func()) {
	for i := range 5 * (computing + waiting) {
		r.p.At, r.p.Version, r.p.Update = r.p.At.Add(time.Second/5), uint64(step), 8
		r.p.Train = 8 * (float64(100-step) - min(1, float64(i)/float64(5*computing)))
		r.Observe(r.p)
		check()
	}
}

func within(got, want, share float64) bool { return math.Abs(got/want-1) <= share }

func TestANodeThatMostlyWaitsShowsTheRateOfTheCluster(t *testing.T) {
	r := playedRun{p: Point{Nodes: 2}}
	for step := range 5 {
		r.attempt(step, 4, 36, func() {
			if step == 0 && r.Rate() != 0 || step > 0 && !(within(r.Rate(), 0.2, 0.06) && within(r.Left(), float64(40*(100-step)), 0.06)) {
				t.Fatalf("step %d: %v samples/s and %v s left, for steps of 40 s", step, r.Rate(), r.Left())
			}
		})
	}
	r.attempt(5, 4, 4000, func() {})
	if r.Rate() > 0.01 {
		t.Errorf("%v samples/s after an hour without a step", r.Rate())
	}
}

func TestTheETADoesNotJumpWhenAStepIsRetried(t *testing.T) {
	r, last := playedRun{p: Point{Nodes: 1}}, 0.0
	for _, step := range []int{0, 0, 1, 1, 2, 3, 3, 3, 4} {
		r.attempt(step, 40, 0, func() {
			if r.Rate() > 0.201 || last > 0 && !within(r.Left(), last, 0.006) {
				t.Fatalf("step %d: %v samples/s, and the ETA goes from %v s to %v s", step, r.Rate(), last, r.Left())
			}
			last = r.Left()
		})
	}
	if !within(last, 95*40, 0.01) {
		t.Errorf("the ETA of 95 steps of 40 s is %v s", last)
	}
}

func TestASlowFirstStepIsForgotten(t *testing.T) {
	r := playedRun{p: Point{Nodes: 1}}
	for step, seconds := range []int{30, 10, 10} {
		r.attempt(step, seconds, 0, func() {})
	}
	if !within(r.Rate(), 0.8, 0.01) || !within(r.Left(), 970, 0.01) {
		t.Errorf("%v samples/s and %v s left, for 97 steps of 10 s", r.Rate(), r.Left())
	}
}

func TestTheRateIsPerWallClockTime(t *testing.T) {
	// An epoch has 1000 samples. Each is reported in its validation, after which a run may stop early.
	for name, c := range map[string]struct{ training, validation int }{ // in ticks of 0.1 s
		"validation takes as long as training": {100, 100},
		"an epoch between two reports":         {1, 0},
	} {
		var f Forecast
		p := Point{Nodes: 1, Update: 10, Train: 1e6, Validation: 1e5}
		tick := func(samples float64, validating bool) {
			p.At, p.Version = p.At.Add(time.Second/10), p.Version+1
			p.Train, p.Validating = p.Train-samples, validating
			f.Observe(p)
		}
		for range 50 {
			for i := range c.training {
				tick(1000/float64(c.training), i == c.training-1)
			}
			for i := range c.validation {
				tick(0, i < c.validation-1)
			}
		}
		want := 1000 / (0.1 * float64(c.training+c.validation))
		if !within(f.Rate(), want, 0.02) {
			t.Errorf("%s: %v samples/s, want %v", name, f.Rate(), want)
		}
		p.Validation = 0
		if tick(p.Train, false); !within(f.Rate(), want, 0.02) {
			t.Errorf("%s: %v samples/s after an early stop, want %v", name, f.Rate(), want)
		}
	}
}
