package shard

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// randomShards returns a plan with shards of any form.
func randomShards(r *rand.Rand) Plan {
	p := Plan{N: 1 + r.IntN(3000), Global: 1 + r.IntN(200), Seed: r.Uint64(), Shards: &Shards{Run: r.IntN(20)}}
	p.Micro = 1 + r.IntN(p.Global)
	if r.IntN(2) == 0 {
		p.Shards.Window = 1 + r.IntN(300)
	}
	for at := 0; at < p.N && p.Seed%2 == 0; at += r.IntN(200) {
		p.Shards.Groups = append(p.Shards.Groups, at)
	}
	return p
}

func TestAnEpochVisitsEachSampleOnceAndEachMicrobatchStaysInItsShard(t *testing.T) {
	const seed = 96
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 500 {
		p := randomShards(r)
		if err := p.Validate(); err != nil {
			t.Fatal(err)
		}
		visits, steps := make([]int, p.N), uint64(p.StepsPerEpoch())
		for step := 3 * steps; step < 4*steps; step++ {
			count, sum := 0, uint64(0)
			for k := range p.Microbatches(step) {
				samples := p.Samples(step, k, nil)
				if len(samples) == 0 || len(samples) > p.Micro {
					t.Fatalf("%+v %+v: microbatch %d of step %d has %d samples", p, p.Shards, k, step, len(samples))
				}
				lo, hi := p.Shard(k)
				current, next := p.Upcoming(step, k)
				for j, i := range samples {
					if i < lo || i >= hi {
						t.Fatalf("%+v %+v: sample %d is not in shard %d, [%d, %d)", p, p.Shards, i, k, lo, hi)
					}
					if j == 0 && !slices.ContainsFunc(current, func(r Range) bool { return r.Lo <= i && i < r.Hi }) {
						t.Fatalf("%+v %+v: sample %d is not in %v, which precedes %v", p, p.Shards, i, current, next)
					}
					visits[i]++
					count, sum = count+1, sum+Mix(uint64(i))
				}
			}
			if count != p.Count(step) || sum != p.IDSum(step, func(i int) uint64 { return uint64(i) }) {
				t.Fatalf("%+v %+v: step %d does not have its count and its sum", p, p.Shards, step)
			}
		}
		if slices.Min(visits) != 1 || slices.Max(visits) != 1 {
			t.Fatalf("%+v %+v: samples are visited %d to %d times", p, p.Shards, slices.Min(visits), slices.Max(visits))
		}
	}
}

// Data that is sorted by its class would otherwise end each epoch with a step of one class.
func TestTheLastStepTakesFromAllShards(t *testing.T) {
	p := Plan{N: 1024 + 35, Global: 128, Micro: 16, Shards: &Shards{}}
	var sizes []int
	for k := range p.Microbatches(8) {
		sizes = append(sizes, len(p.Samples(8, k, nil)))
	}
	if want := []int{5, 5, 5, 4, 4, 4, 4, 4}; !slices.Equal(sizes, want) {
		t.Errorf("the microbatches have %v samples, want %v", sizes, want)
	}
}

func TestAWindowUsesOneGroupAtATime(t *testing.T) {
	p := Plan{N: 8000, Global: 40, Micro: 20, Seed: 1, Shards: &Shards{Window: 500, Run: 5}}
	for at := 0; at < p.N; at += 400 {
		p.Shards.Groups = append(p.Shards.Groups, at)
	}
	var orders [2][]int
	for step := range 2 * p.StepsPerEpoch() {
		epoch := p.Epoch(uint64(step))
		for _, i := range p.Samples(uint64(step), 1, nil) {
			orders[epoch] = append(orders[epoch], i/400)
		}
	}
	first, second := slices.Compact(orders[0]), slices.Compact(orders[1])
	if len(first) != 10 || len(second) != 10 || slices.IsSorted(first) || slices.Equal(first, second) {
		t.Errorf("the epochs visit the groups %v and %v, want two random orders of ten groups", first, second)
	}
}

func TestRunsAreConsecutiveAndChangeWithTheEpoch(t *testing.T) {
	p := Plan{N: 1 << 20, Global: 64, Micro: 32, Seed: 1, Shards: &Shards{Run: 16}}
	starts := map[int]bool{}
	for epoch := range 8 {
		samples := p.Samples(uint64(epoch*p.StepsPerEpoch()), 0, nil)
		if samples[15] != samples[0]+15 || samples[16] == samples[15]+1 || samples[31] != samples[16]+15 {
			t.Errorf("epoch %d begins with %v, want two runs of 16", epoch, samples)
		}
		starts[samples[0]%16] = true
	}
	if len(starts) < 3 {
		t.Errorf("the runs of eight epochs are cut at only these offsets: %v", starts)
	}
}
