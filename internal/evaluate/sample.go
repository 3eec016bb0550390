package evaluate

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
)

// sample returns the first samples of at most n records, in the order of their files. They are chosen by their keys, so every
// model gets the same ones, and a larger sample includes a smaller one.
func (s *set) sample(ctx context.Context, n int) ([]int, error) {
	all := s.records()
	if n < len(all) {
		records, err := dataset.KeysOf(ctx, s.data)
		if err != nil {
			return nil, err
		}
		slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(records.Keys[a].With(0), records.Keys[b].With(0)) })
		all = all[:n]
	}
	slices.SortFunc(all, func(a, b int) int { return cmp.Compare(s.data.ID(a), s.data.ID(b)) })
	return all, nil
}

// scoredRecords returns the number of records that are scored by default.
func (s *set) scoredRecords() int {
	n := s.data.Len()
	for _, o := range s.task.Outputs() {
		n = min(n, o.ScoredRecords())
	}
	return n
}
