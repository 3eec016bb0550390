package shard

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// textCosts returns costs that are log-normal, with a standard deviation of about a third of their mean.
func textCosts(r *rand.Rand, n int) (costs []uint16) {
	for range n {
		costs = append(costs, uint16(1+3000*math.Exp(0.34*r.NormFloat64())))
	}
	return costs
}

func speedsOf(relative ...float64) (speeds []Speed) {
	for _, s := range relative {
		speeds = append(speeds, Speed{1 / s, 1})
	}
	return speeds
}

// dealTime returns when the slowest rank of a deal is done.
func dealTime(costs []uint16, speeds []Speed) (last float64) {
	order, ranges := Deal(costs, speeds, 0)
	for rank, r := range ranges {
		load := 0
		for _, mb := range order[r.Lo:r.Hi] {
			load += int(costs[mb])
		}
		last = max(last, speeds[rank].timeFor(load))
	}
	return last
}

func TestADealGivesEachMicrobatchToOneRank(t *testing.T) {
	t.Parallel()
	const seed = 1
	r := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		costs, speeds := textCosts(r, r.IntN(70)), speedsOf(1, 3, 0.01, 1, 2)[:1+r.IntN(5)]
		order, ranges := Deal(costs, speeds, 0)
		var all []int
		for _, share := range ranges {
			if !slices.IsSorted(order[share.Lo:share.Hi]) {
				t.Fatalf("seed %d: the share %v of %v does not ascend", seed, share, order)
			}
			all = append(all, order[share.Lo:share.Hi]...)
		}
		slices.Sort(all)
		if len(slices.Compact(all)) != len(costs) || len(order) != len(costs) {
			t.Fatalf("seed %d: %d microbatches are dealt as %v, %v", seed, len(costs), order, ranges)
		}
		if _, rotated := Deal(costs, speeds, 1); !slices.Equal(rotated, append(ranges[1:], ranges[0])) {
			t.Fatalf("seed %d: rotation turns %v into %v", seed, ranges, rotated)
		}
	}
}

func TestADealUsesMostOfTheSummedSpeeds(t *testing.T) {
	t.Parallel()
	const seed = 2
	r := rand.New(rand.NewPCG(seed, 0))
	ones := slices.Repeat([]float64{1}, 8)
	for _, fleet := range [][]float64{ones[:3], ones[:5], ones[:7], ones, {4, 2, 1, 1}, {1, 0.01}} {
		for n, want := range map[int]float64{16: 0.88, 32: 0.97} {
			var work, time, speed float64
			for range 100 {
				costs := textCosts(r, n)
				time += dealTime(costs, speedsOf(fleet...))
				for _, c := range costs {
					work += float64(c)
				}
			}
			for _, s := range fleet {
				speed += s
			}
			if share := work / time / speed; share < want {
				t.Errorf("seed %d: %d texts on %v use %.3f of the speed, want %v", seed, n, fleet, share, want)
			} else {
				t.Logf("%d texts on %v: %.3f", n, fleet, share)
			}
		}
	}
}

func TestAPaceDealsByTheLatestSpeeds(t *testing.T) {
	t.Parallel()
	p, costs := NewPace(2), slices.Repeat([]uint16{10}, 16)
	_, ranges := p.Deal(costs, 0)
	p.Observe(ranges, []Work{{Nanos: 800}, {Nanos: 2400}})
	if _, ranges = p.Deal(costs, 0); ranges[0].Len() != 12 {
		t.Errorf("a rank that is three times as fast gets %d of 16 microbatches, want 12", ranges[0].Len())
	}
}
