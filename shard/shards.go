package shard

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Shards cuts the samples of a [Plan] into contiguous shards, one for each microbatch of a step. Microbatch k always
// comes from shard k, and each shard is shuffled by itself. A rank therefore needs only the shards of its microbatches,
// and each batch has samples from all parts of the data.
//
//	samples  │ s0 s1 s2 s3 s4 s5 │ s6 s7 s8 s9 s10 s11 │
//	         │      shard 0      │       shard 1       │
//	step 0   │       s4 s1       │       s9 s6         │
//	step 1   │       s0 s5       │       s11 s7        │
//	step 2   │       s3 s2       │       s8 s10        │
//	         │   microbatch 0    │    microbatch 1     │
//
// The zero value shuffles each shard as a whole, sample by sample.
type Shards struct {
	// Window, if not 0, limits how much of a shard is in use at a time. An epoch then visits the groups of the shard in
	// random order. It shuffles together as many groups as fit into Window samples, and at least one.
	Window int
	// Groups lists the first sample of each group in ascending order. A group is what the storage reads at once, such
	// as a row group of a Parquet file. If Groups is nil, a shard is cut into groups of Window samples.
	Groups []int
	// Run, if above 1, keeps that many consecutive samples together, so that they can be read at once. It suits only
	// samples that are stored in random order within their groups.
	Run int
}

func (s *Shards) validate() error {
	switch {
	case s == nil:
	case s.Window < 0 || s.Run < 0:
		return fmt.Errorf("shard: the window has %d samples and a run %d, want at least 0", s.Window, s.Run)
	case !slices.IsSorted(s.Groups):
		return errors.New("shard: the groups are not in ascending order")
	}
	return nil
}

// Shard returns the samples [lo, hi) of shard k of a plan with [Shards]. There are [Plan.MaxMicrobatches] shards.
// With periods, it returns the shard of the first.
func (p Plan) Shard(k int) (lo, hi int) {
	if p.periods != nil {
		return p.ShardAt(0, k)
	}
	fullSteps := p.StepsPerEpoch() - 1
	start := func(k int) int { return fullSteps*min(k*p.Micro, p.Global) + p.beforeInLastStep(k) }
	return start(k), start(k + 1)
}

// beforeInLastStep returns the number of samples that the first k microbatches have in the last step of an epoch.
// That step takes about the same number from each shard, so that it too represents all of the data.
func (p Plan) beforeInLastStep(k int) int {
	shards, count := p.MaxMicrobatches(), p.Count(uint64(p.StepsPerEpoch()-1))
	if k >= shards {
		return count
	}
	if k == 0 {
		return 0
	}
	roomInLast := min(p.Global, p.N) - (shards-1)*p.Micro
	others := count - min(roomInLast, count/shards)
	return k*(others/(shards-1)) + min(k, others%(shards-1))
}

// positionsInShard returns the positions [lo, hi) that microbatch k of a step has in the order of its shard.
func (p Plan) positionsInShard(step uint64, k int) (lo, hi int) {
	if n := p.Microbatches(step); k < 0 || k >= n {
		panic(fmt.Sprintf("shard: microbatch %d out of range for a step of %d microbatches", k, n))
	}
	size := min(p.Micro, p.Global-k*p.Micro)
	inEpoch := int(step % uint64(p.StepsPerEpoch()))
	lo = inEpoch * size
	if inEpoch < p.StepsPerEpoch()-1 {
		return lo, lo + size
	}
	return lo, lo + p.beforeInLastStep(k+1) - p.beforeInLastStep(k)
}

// shardSamples is [Plan.Samples] for a plan with Shards.
func (p Plan) shardSamples(step uint64, k int, dst []int) []int {
	lo, hi := p.positionsInShard(step, k)
	dst = slices.Grow(dst[:0], hi-lo)[:hi-lo]
	begin := 0 // the position of the window
	for number, w := range p.windows(p.Epoch(step), k) {
		if from, to := max(lo, begin), min(hi, begin+w.len()); from < to {
			keys := rng.New(p.Seed, rng.Shuffle, p.Epoch(step), uint64(k)+1, uint64(number)+1)
			w.fill(dst[from-lo:to-lo], from-begin, max(1, p.Shards.Run), keys)
		}
		if begin += w.len(); begin >= hi {
			break
		}
	}
	return dst
}

// Upcoming returns the samples that shard k of a plan with [Shards] needs from a step on: first the ranges in the
// current window, then those in the next window. The latter are nil if the shard never changes its window.
func (p Plan) Upcoming(step uint64, k int) (current, next []Range) {
	if p.periods != nil {
		return p.upcomingPeriods(step, k)
	}
	left := p.windowsLeft(step, k)
	if len(left) > 1 {
		return left[0], left[1]
	}
	if later := p.windows(p.Epoch(step)+1, k); len(later) > 1 {
		return left[0], later[0]
	}
	return left[0], nil
}

// windowsLeft returns the windows of shard k from that of a step to the end of its epoch.
func (p Plan) windowsLeft(step uint64, k int) []window {
	size := min(p.Micro, p.Global-k*p.Micro)
	position := int(step%uint64(p.StepsPerEpoch())) * size
	all := p.windows(p.Epoch(step), k)
	for len(all) > 1 && position >= all[0].len() {
		position, all = position-all[0].len(), all[1:]
	}
	return all
}

// A window lists the ranges of samples that are shuffled together.
type window []Range

func (w window) len() (n int) {
	for _, r := range w {
		n += r.Len()
	}
	return n
}

// windows returns the windows of shard k, in the order of an epoch.
func (p Plan) windows(epoch uint64, k int) []window {
	lo, hi := p.Shard(k)
	if p.Shards.Window == 0 || p.Shards.Window >= hi-lo {
		return []window{{{lo, hi}}}
	}
	groups := p.Shards.groupsIn(lo, hi)
	order := permutationOf(rng.New(p.Seed, rng.Shuffle, epoch, uint64(k)+1, 0), len(groups))
	shuffled := make([]Range, len(groups))
	for i := range shuffled {
		shuffled[i] = groups[order.At(i)]
	}
	var all []window
	for len(shuffled) > 0 {
		n, samples := 1, shuffled[0].Len()
		for ; n < len(shuffled) && samples+shuffled[n].Len() <= p.Shards.Window; n++ {
			samples += shuffled[n].Len()
		}
		all, shuffled = append(all, shuffled[:n:n]), shuffled[n:]
	}
	return all
}

// groupsIn returns the parts of the groups that lie within the samples [lo, hi).
func (s *Shards) groupsIn(lo, hi int) (groups []Range) {
	for lo < hi {
		end := hi
		if s.Groups == nil {
			end = min(hi, lo+s.Window)
		} else if next := sort.SearchInts(s.Groups, lo+1); next < len(s.Groups) {
			end = min(hi, s.Groups[next])
		}
		groups, lo = append(groups, Range{lo, end}), end
	}
	return groups
}

// fill sets dst to the samples of the window at the positions from first on. The window is cut into runs, beginning at
// a random sample, so that other samples stay together in each epoch. An incomplete run comes last.
func (w window) fill(dst []int, first, run int, keys rng.Stream) {
	n := w.len()
	order := permutationOf(keys, n/run)
	if run == 1 {
		order.fill(dst, first)
	}
	offset := int(keys.Uint64(rounds) % uint64(n))
	for i := 0; run > 1 && i < len(dst); {
		number, within := (first+i)/run, (first+i)%run
		if number < n/run {
			number = order.At(number)
		}
		at := (offset + number*run + within) % n
		for end := min(len(dst), i+run-within); i < end; i++ {
			dst[i] = at
			if at++; at == n {
				at = 0
			}
		}
	}
	for i, at := range dst {
		ranges := w
		for ; at >= ranges[0].Len(); ranges = ranges[1:] {
			at -= ranges[0].Len()
		}
		dst[i] = ranges[0].Lo + at
	}
}

// shardIDSum is [Plan.IDSum] for a plan with Shards.
func (p Plan) shardIDSum(step uint64, id func(sample int) uint64) (sum uint64) {
	var samples []int
	for k := range p.Microbatches(step) {
		samples = p.Samples(step, k, samples)
		for _, i := range samples {
			sum += Mix(id(i))
		}
	}
	return sum
}
