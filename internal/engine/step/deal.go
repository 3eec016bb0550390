package step

import (
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/shard"
)

// A round lasts as long as its virtual worker with the most tokens. So if a model skips padding, the shares of each step are dealt to the
// virtual workers such that all get about the same number of tokens in the round. The first step is not dealt, so spot checks need no deal.
//
// The deal is a function of the job and the data, and is part of the numerics. Every worker counts the tokens of the whole round itself,
// which costs far less than training a transformer on its own share.

// dealsShares reports whether the shares of a round are dealt. With shards, that would make every node read all data.
func (t *Task) dealsShares() bool {
	_, hasShares := t.scheme.stepping.(*rounds)
	return hasShares && t.Plan.Shards == nil && !numerics.UndealtShards.In(t.Job.Numerics) &&
		t.Backbone == nil && t.Trained.SkipsPadding()
}

// deal says which share of each step of a round each virtual worker computes: shares[i][unit] for step first+i.
type deal struct {
	first  uint64
	shares [][]int
}

// share returns the microbatches of a virtual worker in a step. A zero deal gives each its own.
func (d deal) share(t *Task, step uint64, unit int) shard.Range {
	if d.shares != nil {
		unit = d.shares[step-d.first][unit]
	}
	return t.scheme.share(t, step, unit)
}

// dealRound sets w.deal for the round of the worker's attempt.
func (w *worker) dealRound() error {
	t, first := w.task, w.attempt.Step
	if !t.dealsShares() || w.deal.shares != nil && w.deal.first == first {
		return nil
	}
	tokens := make([][]int, UpdateSteps(t, first))
	for i := range tokens {
		step := first + uint64(i)
		for mb := range t.Plan.Microbatches(step) { // remote samples arrive together
			w.costs.indices = t.Plan.Samples(step, mb, w.costs.indices)
			dataset.Prefetch(t.Train, w.costs.indices)
		}
		for unit := range UpdateUnits(t, first) {
			n, err := w.countTokens(step, t.scheme.share(t, step, unit))
			if err != nil {
				return err
			}
			tokens[i] = append(tokens[i], n)
		}
	}
	w.deal = deal{first, balance(tokens)}
	return nil
}

// balance returns a permutation of each row of costs, so that the sums of the columns are nearly equal. The first is the identity. It takes
// the other rows from the most uneven to the most even, and gives the largest cost to the column with the smallest sum.
func balance(costs [][]int) [][]int {
	sums, shares := slices.Clone(costs[0]), make([][]int, len(costs))
	shares[0] = ranked(len(sums), func(int) int { return 0 })
	rest := costs[1:]
	for _, i := range ranked(len(rest), func(i int) int { return slices.Min(rest[i]) - slices.Max(rest[i]) }) {
		largest := ranked(len(sums), func(share int) int { return -rest[i][share] })
		shares[i+1] = make([]int, len(sums))
		for k, unit := range ranked(len(sums), func(unit int) int { return sums[unit] }) {
			shares[i+1][unit] = largest[k]
			sums[unit] += rest[i][largest[k]]
		}
	}
	return shares
}

// ranked returns 0 to n-1 by increasing key. Equal keys keep their order.
func ranked(n int, key func(int) int) []int {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return key(a) - key(b) })
	return order
}
