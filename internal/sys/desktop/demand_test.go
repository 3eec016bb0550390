package desktop

import (
	"slices"
	"testing"
	"time"
)

func TestWhenAComputerIsBusy(t *testing.T) {
	type load []struct {
		seconds int
		free    float64
	}
	for name, c := range map[string]struct {
		load    load
		changes []int // in seconds: busy, idle, busy, ...
	}{
		"one long program":         {load{{10, 1}, {600, 0}, {60, 1}}, []int{12, 625}},
		"an equal share":           {load{{60, 0.5}}, []int{2}},
		"rare bursts":              {slices.Repeat(load{{1, 0}, {10, 1}}, 100), nil},
		"frequent bursts":          {slices.Repeat(load{{1, 0}, {3, 1}}, 100), []int{9}},
		"a burst during the rest":  {load{{2, 0}, {10, 1}, {1, 0}, {60, 1}}, []int{2, 27}},
		"between the thresholds":   {load{{100, 0.75}, {2, 0}, {200, 0.75}}, []int{102, 238}},
		"a build every minute":     {slices.Repeat(load{{10, 0}, {50, 1}}, 100), []int{2, 25, 62, 100, 122}},
		"the backoff is forgotten": {load{{2, 0}, {18, 1}, {2, 0}, {178, 1}, {2, 0}, {60, 1}}, []int{2, 17, 22, 52, 202, 217}},
	} {
		var d demand
		var changes []int
		now := 0
		for _, part := range c.load {
			for range part.seconds {
				now++
				if d.observe(time.Second, part.free) {
					changes = append(changes, now)
				}
			}
		}
		if !slices.Equal(changes, c.changes) {
			t.Errorf("%s: changes after %v s, want %v", name, changes, c.changes)
		}
	}
}

func TestOneLateSampleSufficesAndTheRestIsBounded(t *testing.T) {
	var d demand
	for i := range 20 {
		if !d.observe(5*time.Second, 0) || !d.observe(maxRest, 1) {
			t.Fatalf("round %d: %+v", i, d)
		}
	}
}
