package main

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device/gpu"
)

func TestAFitFindsTheRateOfItsTrials(t *testing.T) {
	t.Parallel()
	guess := gpu.DefaultRates()[0]
	truth := gpu.Rate{Tile: guess.Tile, Latency: 2 * guess.Latency, Work: 1.3 * guess.Work, Fixed: guess.Fixed / 2}
	var trials []trial
	for _, side := range []int{256, 2048, 8192} {
		for _, terms := range []int{32, 256, 4096} {
			l := gpu.Launch{Tile: guess.Tile, Problem: gpu.Problem{Batch: 1, Rows: side, Columns: side, Terms: terms}}
			trials = append(trials, trial{Launch: l, time: launchNanoseconds + truth.Time(l.Problem)})
		}
	}
	got, err := fit(guess, trials)
	if err != nil {
		t.Fatal(err)
	}
	for _, each := range trials {
		if ratio := got.Time(each.Problem) / truth.Time(each.Problem); math.Abs(ratio-1) > 0.06 {
			t.Errorf("%v: the rate %+v gives %.2f times the time of %+v", each.Problem, got, ratio, truth)
		}
	}
}
