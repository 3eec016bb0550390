package evaluate

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
)

// sample chooses at most n records, and returns the first sample of each, in file order. Records are chosen by their
// keys, so every model gets the same records, and a larger n includes the records of a smaller n.
func (s *set) sample(ctx context.Context, n int) ([]int, error) {
	all := s.records()
	if n < len(all) {
		records, err := dataset.KeysOf(ctx, s.data)
		if err != nil {
			return nil, err
		}
		ranks := make([]record.Key, len(all))
		for k, i := range all {
			records.Keys[i] = records.Keys[i].With(0)
			ranks[k] = records.Keys[i]
		}
		slices.Sort(ranks) // integers sort much faster than the samples
		all = slices.DeleteFunc(all, func(i int) bool { return records.Keys[i] > ranks[n] })
		slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(records.Keys[a], records.Keys[b]) })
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
