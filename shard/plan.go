// Package shard decides which samples each step trains on, and which rank computes them. The samples of a step are the
// same for any number of ranks.
//
// # Usage
//
// Each rank finds the samples of its microbatches like this:
//
//	plan := shard.Plan{N: 1000, Global: 32, Micro: 8, Seed: 1}
//	own := shard.NewPace(world).Assign(plan.Microbatches(step), 0)[rank]
//	for mb := own.Lo; mb < own.Hi; mb++ {
//		fmt.Println(plan.Samples(step, mb, nil))
//	}
//
// # How it works
//
// Only the last of three parts depends on the world size:
//
//	permutation  which sample is at position i of an epoch    from (seed, epoch)
//	Plan         which positions are microbatch m of step t   from (t, m)
//	Assign       which rank computes microbatch m             from the speeds of the ranks
//
//	epoch  │ s7 s2 s9 s0 │ s4 s1 s8 s5 │ s3 s6 │   positions, cut into global batches;
//	step   │      0      │      1      │   2   │   the last of an epoch may be short
//	mb     │  0  │  1  │ │  0  │  1  │ │ 0 │       of Micro samples, the last may be short
//	rank   │  0  │  1  │ │  0  │  1  │ │ 0 │       changes with every view
//
// Every node computes the same assignment locally, without communication, and a step that is retried with fewer nodes has the same
// samples. With [Shards], each microbatch comes from its own part of the data, so that a rank needs only some parts.
//
// Architecture invariant: this package does not know what a sample is. The caller reports the IDs of the records that it actually
// read, so that IDSum compares the plan with them and not with itself.
package shard

import (
	"errors"
	"fmt"
	"slices"
)

// Plan is the sample order of training. Each epoch visits every sample once, in an order that depends on the seed and the epoch.
type Plan struct {
	N      int // number of samples in the data set
	Global int // global batch size
	Micro  int // microbatch size; a microbatch is the unit of work
	Seed   uint64

	Shards     *Shards // nil shuffles all samples together
	Unshuffled bool    // every epoch has the samples in their stored order; Shards must be nil

	periods *periods // see InPeriods
}

// Validate returns an error if a field is not positive.
func (p Plan) Validate() error {
	switch {
	case p.N < 1:
		return fmt.Errorf("shard: the training set has %d samples, want at least 1", p.N)
	case p.Global < 1:
		return fmt.Errorf("shard: the global batch has %d samples, want at least 1", p.Global)
	case p.Micro < 1:
		return fmt.Errorf("shard: a microbatch has %d samples, want at least 1", p.Micro)
	case p.Unshuffled && p.Shards != nil:
		return errors.New("shard: a plan with shards cannot be unshuffled")
	}
	return p.Shards.validate()
}

// StepsPerEpoch returns the number of steps in an epoch, including a final partial batch.
func (p Plan) StepsPerEpoch() int {
	if all := p.Periods(); all != nil {
		return int(all[len(all)-1].End)
	}
	return ceil(p.N, p.Global)
}

// Epoch returns the epoch that a step belongs to; both count from 0.
func (p Plan) Epoch(step uint64) uint64 { return step / uint64(p.StepsPerEpoch()) }

// StepRange returns the positions [lo, hi) of a step in its epoch.
func (p Plan) StepRange(step uint64) (lo, hi int) {
	if p.periods != nil {
		alone, step, first := p.inPeriod(step)
		lo, hi = alone.StepRange(step)
		return first + lo, first + hi
	}
	lo = int(step%uint64(p.StepsPerEpoch())) * p.Global
	return lo, lo + min(p.Global, p.N-lo)
}

// Count returns the number of samples of a step: Global, or fewer in the last step of an epoch.
func (p Plan) Count(step uint64) int {
	lo, hi := p.StepRange(step)
	return hi - lo
}

// Microbatches returns the number of microbatches of a step. None is empty. Only the last may have fewer than Micro
// samples, except in the last step of an epoch with Shards.
func (p Plan) Microbatches(step uint64) int {
	if p.periods != nil {
		alone, step, _ := p.inPeriod(step)
		return alone.Microbatches(step)
	}
	if p.Shards != nil {
		return min(p.Count(step), p.MaxMicrobatches())
	}
	return ceil(p.Count(step), p.Micro)
}

// MaxMicrobatches returns the maximum number of microbatches in a step, which is the number of terms in its exact sums.
func (p Plan) MaxMicrobatches() int {
	if p.periods != nil { // it may not depend on the number of samples
		return ceil(p.Global, p.Micro)
	}
	return ceil(min(p.Global, p.N), p.Micro)
}

// Samples returns the sample IDs of one microbatch in order. It reuses dst if that is large enough.
func (p Plan) Samples(step uint64, mb int, dst []int) []int {
	if p.periods != nil {
		return p.periodSamples(step, mb, dst)
	}
	if p.Shards != nil {
		return p.shardSamples(step, mb, dst)
	}
	lo, hi := p.StepRange(step)
	a, b := slice(lo, hi, p.Micro, mb)
	order := p.order(step)
	dst = slices.Grow(dst[:0], b-a)[:b-a]
	order.fill(dst, a)
	return dst
}

// order returns the order of the samples in the epoch of a step. The plan has no Shards.
func (p Plan) order(step uint64) permutation {
	if p.Unshuffled {
		return permutation{n: uint64(p.N), isIdentity: true}
	}
	return newPermutation(p.Seed, p.Epoch(step), p.N)
}

// IDSum returns the sum mod 2^64 of the hashed IDs (see [Mix]) of a step's samples. Every rank compares it with the sum over the
// samples that the ranks actually loaded.
func (p Plan) IDSum(step uint64, id func(sample int) uint64) uint64 {
	if p.Shards != nil {
		return p.shardIDSum(step, id)
	}
	lo, hi := p.StepRange(step)
	order := p.order(step)
	sum := uint64(0)
	var some [64]int
	for ; lo < hi; lo += len(some) {
		samples := some[:min(len(some), hi-lo)]
		order.fill(samples, lo)
		for _, i := range samples {
			sum += Mix(id(i))
		}
	}
	return sum
}

// EvalPlan is the sample order of an evaluation: N samples, unshuffled, in microbatches of Micro samples. Results don't depend on
// Micro.
type EvalPlan struct {
	N     int
	Micro int
}

// Microbatches returns the number of microbatches; the last may be short.
func (p EvalPlan) Microbatches() int { return ceil(p.N, p.Micro) }

// Range returns the samples [lo, hi) of one microbatch.
func (p EvalPlan) Range(mb int) (lo, hi int) { return slice(0, p.N, p.Micro, mb) }

// IDSum returns the sum mod 2^64 of the hashed IDs of all samples.
func (p EvalPlan) IDSum(id func(sample int) uint64) uint64 {
	sum := uint64(0)
	for i := range p.N {
		sum += Mix(id(i))
	}
	return sum
}

// slice returns part i of [lo, hi) in parts of a size; the last may be shorter.
func slice(lo, hi, size, i int) (a, b int) {
	if i < 0 || i >= ceil(hi-lo, size) {
		panic(fmt.Sprintf("shard: microbatch %d out of range for %d samples in microbatches of %d", i, hi-lo, size))
	}
	a = lo + i*size
	return a, a + min(size, hi-a)
}

// ceil returns n/size rounded up. It does not overflow.
func ceil(n, size int) int {
	q := n / size
	if n%size != 0 {
		q++
	}
	return q
}
