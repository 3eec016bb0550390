package parts

import (
	"context"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/split"
)

// representativeGroups reports for each row group whether it stands for the training set. Any node may read these, so
// they are only a few of those in the sample, at even distances.
func (s *Set) representativeGroups() []bool {
	const fewestGroups, usualRows = 4, 400_000
	chosen := make([]bool, len(s.groups))
	if s.Binding.Periods != nil { // the parts of earlier periods may be gone
		for i, g := range s.groups {
			chosen[i] = g.name() == s.groups[len(chosen)-1].name()
		}
		return chosen
	}
	var sampled []int
	rows := 0
	for i, g := range s.groups {
		if _, isSampled := g.part.Sampled[g.number]; isSampled {
			sampled, rows = append(sampled, i), rows+g.rows
		}
	}
	n := len(sampled)
	if n > fewestGroups && !numerics.AllSampledGroups.In(s.coding.Options.Numerics) {
		n = min(n, max(fewestGroups, usualRows/(rows/n)))
	}
	for k := range n {
		chosen[sampled[(2*k+1)*len(sampled)/(2*n)]] = true
	}
	return chosen
}

// Representatives implements [supply.Samples]. It takes held-out samples from all their row groups, and training
// samples from a few.
func (v View) Representatives(ctx context.Context, wanted []int) ([]int, error) {
	s, n := v.Rows.Set, len(wanted)
	candidates := v.stretches(func(at stretch) bool { return s.represents[at.group] || at.position < s.held[at.group] })
	if candidates == nil {
		candidates = []stretch{{n: v.Len}}
	}
	drawn := int(float64(n) / (1 - s.layout.Unselected))
	if s.Binding.History != nil {
		candidates = lastWith(candidates, drawn)
		for _, at := range candidates { // so that they are decoded in one pass
			v.ReadAhead(at.start, at.start+at.n)
		}
	}
	some, err := v.unskipped(ctx, firstOfEach(candidates, drawn))
	if err == nil && len(some) == 0 && s.filter != nil {
		some, err = v.firstSelected(ctx)
	}
	const block = 64 // samples that stay together, so that they are read together
	blocks := slices.Collect(slices.Chunk(some, max(1, min(block, len(some)/block))))
	split.Shuffle(1, blocks)
	return slices.Concat(blocks...)[:min(n, len(some))], err
}

// stretches returns the ranges of the view's samples that lie in the wanted stretches of its rows.
func (v View) stretches(isWanted func(stretch) bool) (all []stretch) {
	firstFrom := func(index int) int { return sort.Search(v.Len, func(i int) bool { return v.Index(i) >= index }) }
	for _, at := range v.Rows.stretches {
		if lo, hi := firstFrom(at.start), firstFrom(at.start+at.n); lo < hi && isWanted(at) {
			all = append(all, stretch{start: lo, n: hi - lo})
		}
	}
	return all
}

// lastWith returns the fewest last stretches that have n samples, or else all.
func lastWith(stretches []stretch, n int) []stretch {
	first := len(stretches) - 1
	for ; first > 0 && n > stretches[first].n; first-- {
		n -= stretches[first].n
	}
	return stretches[first:]
}

// firstOfEach returns about n samples: the first ones of each stretch, in proportion to its length.
func firstOfEach(stretches []stretch, n int) (samples []int) {
	var total int64
	for _, at := range stretches {
		total += int64(at.n)
	}
	for _, at := range stretches {
		share := (int64(at.n)*min(int64(n), total) + total - 1) / total
		samples = append(samples, split.Permutation(0, at.start, int(share))...)
	}
	return samples
}

// firstSelected returns the samples that are not skipped, of the first row group that has any. It tries those of the
// table's sample first.
func (v View) firstSelected(ctx context.Context) ([]int, error) {
	isSampled := func(at stretch) bool {
		g := &v.Rows.Set.groups[at.group]
		return g.part.Sampled[g.number] != 0
	}
	others := v.stretches(func(at stretch) bool { return !isSampled(at) })
	for _, at := range append(v.stretches(isSampled), others...) {
		if some, err := v.unskipped(ctx, split.Permutation(0, at.start, at.n)); err != nil || len(some) > 0 {
			return some, err
		}
	}
	return nil, errNoneSelected
}

// unskipped returns those samples whose rows are not skipped.
func (v View) unskipped(ctx context.Context, samples []int) (kept []int, err error) {
	if !v.Rows.Set.skips() {
		return samples, nil
	}
	err = v.each(ctx, samples, func(i int, rec []byte) {
		if !isSkipped(rec) {
			kept = append(kept, i)
		}
	})
	return kept, err
}
