package shard

import (
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// computed simulates steps of m microbatches and returns how many each rank has in the end. A microbatch takes rank r cost[r](step)
// on one of its threads.
func computed(p *Pace, m, steps int, threads []int, cost func(rank, step int) float64) (counts []int) {
	for step := range steps {
		ranges := p.Assign(m, 0)
		work := make([]Work, len(ranges))
		for rank, r := range ranges {
			work[rank] = Work{uint64(Speed{cost(rank, step), threads[rank]}.Takes(r.Len())), threads[rank]}
		}
		p.Observe(ranges, work)
	}
	for _, r := range p.Assign(m, 0) {
		counts = append(counts, r.Len())
	}
	return counts
}

func TestASlowRankGetsLessWithinTwentySteps(t *testing.T) {
	slowFrom := func(from int, who int, factor float64) func(int, int) float64 {
		return func(rank, step int) float64 {
			if rank == who && step >= from {
				return 1e6 * factor
			}
			return 1e6
		}
	}
	one := []int{1, 1, 1}
	for _, c := range []struct {
		name    string
		m       int
		threads []int
		cost    func(int, int) float64
		want    []int
	}{
		{"all alike", 12, one, slowFrom(0, 0, 1), []int{4, 4, 4}},
		{"a third of the speed", 21, one, slowFrom(0, 2, 3), []int{9, 9, 3}},
		{"slow later", 21, one, slowFrom(80, 2, 3), []int{9, 9, 3}},
		{"much too slow", 6, one, slowFrom(0, 1, 100), []int{3, 0, 3}},
		{"twice the threads", 12, []int{2, 1, 1}, slowFrom(0, 0, 1), []int{6, 3, 3}},
		{"a little slower", 12, one, slowFrom(0, 0, 1.05), []int{4, 4, 4}},
	} {
		steps := 20
		if c.name == "slow later" {
			steps += 80
		}
		if got := computed(NewPace(3), c.m, steps, c.threads, c.cost); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestARankThatHasRecoveredIsTriedAgain(t *testing.T) {
	got := computed(NewPace(2), 8, 400, []int{1, 1}, func(rank, step int) float64 {
		if rank == 1 && step < 20 {
			return 100e6
		}
		return 1e6
	})
	if !slices.Equal(got, []int{4, 4}) {
		t.Errorf("380 steps after it has recovered: %v, want 4 and 4", got)
	}
}

func TestAFewSlowStepsChangeNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		when := rapid.IntRange(0, 3).Draw(t, "first")
		p := NewPace(3)
		got := computed(p, 12, 60, []int{1, 1, 1}, func(rank, step int) float64 {
			if rank == step%3 && step%4 == when { // each is held up in a twelfth of its steps
				return 50e6
			}
			return 1e6
		})
		if !slices.Equal(got, []int{4, 4, 4}) {
			t.Fatalf("%v, want 4 each", got)
		}
	})
}

func TestRanksWithTheSameTimesHaveTheSameDistribution(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		world := rapid.IntRange(1, 6).Draw(t, "world")
		a, b := NewPace(world), NewPace(world)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			m := rapid.IntRange(1, 20).Draw(t, "microbatches")
			rotation := rapid.IntRange(0, 2).Draw(t, "rotation")
			ranges := a.Assign(m, rotation)
			b.Assign(rapid.IntRange(0, 9).Draw(t, "asked in between"), 0)
			if !slices.Equal(ranges, b.Assign(m, rotation)) {
				t.Fatal("two ranks have different distributions")
			}
			work := make([]Work, world)
			for rank := range work {
				work[rank] = Work{rapid.Uint64().Draw(t, "nanos"), rapid.IntRange(-1, 64).Draw(t, "threads")}
			}
			if a.Observe(ranges, work) != b.Observe(ranges, work) {
				t.Fatal("two ranks conclude differently")
			}
		}
	})
}

// Step times vary at random for processes with a quota of CPU time. The seeds are fixed, since a bound that holds for any seed would
// be too wide to mean anything.
func TestTheDistributionSettlesWhereStepTimesVary(t *testing.T) {
	const runs, steps = 500, 200
	changes := 0
	for seed := range uint64(runs) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		p := NewPace(3)
		slow := []float64{1e6, 1e6, 3e6}
		for range steps {
			ranges := p.Assign(48, 0)
			work := make([]Work, 3)
			for rank, r := range ranges {
				work[rank] = Work{uint64(slow[rank] * float64(r.Len()) * (0.7 + 0.6*rnd.Float64())), 1}
			}
			if p.Observe(ranges, work) {
				changes++
			}
		}
		if n := p.Assign(48, 0)[2].Len(); n < 5 || n > 9 {
			t.Errorf("seed %d: the slow rank has %d of 48 microbatches, want about 7", seed, n)
		}
	}
	// 3.0 with a memory of 21 steps; 11 were the last 7 alone remembered.
	if mean := float64(changes) / runs; mean > 4 {
		t.Errorf("%.2f changes in %d steps, want at most 4", mean, steps)
	} else {
		t.Logf("%.2f changes in %d steps", mean, steps)
	}
}

// Machines of many cores with one unit each: a second one takes twice as long, however many threads are idle.
func TestASlightlySlowerRankWithManyThreadsKeepsItsUnit(t *testing.T) {
	p := NewPace(8)
	for step := range 10 * paceWindow {
		ranges, work := p.Assign(8, 0), make([]Work, 8)
		for rank, r := range ranges {
			if r.Len() != 1 {
				t.Fatalf("step %d: the ranks get %v", step, ranges)
			}
			work[rank] = Work{Nanos: uint64(1000 + 70*rank), Threads: 16}
		}
		p.Observe(ranges, work)
	}
}

func TestShardsMoveOnlyForALargeAndLastingGain(t *testing.T) {
	const millisecond = 1e6
	for _, c := range []struct {
		name            string
		wave            float64 // of the other ranks
		factor          float64 // by which rank 0 is slower
		steps           int
		global, sharded bool // whether the assignment changes
	}{
		{"a third slower", 100 * millisecond, 1.33, 1000, true, false},
		{"slow for 14 steps", 1000 * millisecond, 4, 14, true, false},
		{"slow for 4 seconds", millisecond, 4, 100, true, false},
		{"slow for 20 seconds", millisecond, 4, 500, true, true},
		{"half the speed", 100 * millisecond, 2, 100, true, true},
	} {
		cost := func(rank, _ int) float64 {
			if rank == 0 {
				return c.factor * c.wave
			}
			return c.wave
		}
		for shards, want := range map[*Shards]bool{nil: c.global, {}: c.sharded} {
			counts := computed(Plan{Shards: shards}.NewPace(3), 30, c.steps, []int{1, 1, 1}, cost)
			if changed := counts[0] != 10; changed != want {
				t.Errorf("%s, shards %v: the ranks compute %v", c.name, shards != nil, counts)
			}
		}
	}
}

func TestNoRankGetsMoreThanItHasRoomForWhileAnotherHasRoom(t *testing.T) {
	p := NewPace(3)
	for _, c := range []struct {
		room, want []int
		changed    bool
	}{
		{[]int{12, 12, 12}, []int{4, 4, 4}, false},
		{[]int{2, 12, 12}, []int{2, 5, 5}, true},
		{[]int{3, 12, 12}, []int{2, 5, 5}, false}, // more room is no reason to move
		{[]int{0, 12, 3}, []int{0, 9, 3}, true},
		{[]int{0, 0, 0}, []int{4, 4, 4}, true},
	} {
		changed := p.Limit(12, c.room)
		var got []int
		for _, r := range p.Assign(12, 0) {
			got = append(got, r.Len())
		}
		if !slices.Equal(got, c.want) || changed != c.changed {
			t.Errorf("room %v: shares %v, want %v; changed: %v", c.room, got, c.want, changed)
		}
	}
}

func TestTrialsOfAVerySlowRankCostLittleAndFindThatItIsFast(t *testing.T) {
	const microbatches, fast, slow = 8, 1e6, 100e6
	p := NewPace(2)
	run := func(steps int, second uint64) (nanos uint64) {
		for range steps {
			ranges := p.Assign(microbatches, 0)
			work := []Work{{Nanos: fast * uint64(ranges[0].Len())}, {Nanos: second * uint64(ranges[1].Len())}}
			nanos += max(work[0].Nanos, work[1].Nanos)
			p.Observe(ranges, work)
		}
		return nanos
	}
	const steps = 20_000
	if factor := float64(run(steps, slow)) / (steps * microbatches * fast); factor > 1.05 {
		t.Errorf("the steps take %.2f times as long as on the fast rank alone", factor)
	}
	run(steps/2, fast)
	if ranges := p.Assign(microbatches, 0); ranges[0].Len() != ranges[1].Len() {
		t.Errorf("ranks that have become equally fast have the shares %v", ranges)
	}
}
