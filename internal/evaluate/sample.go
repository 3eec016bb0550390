package evaluate

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/recipe"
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

// The cost model of affordable. A pass is a forward pass over a sample without padding.
const (
	budgetShare    = 0.1    // of the work of training
	minBudgetFLOPs = 4e12   // so that a short run is scored on more than a few records
	maxAffordable  = 10_000 // more records would hardly narrow the intervals
	trainingPasses = 2      // for a sample; it is 3 if all weights have gradients
	decodingCost   = 3      // of a generated token, in tokens of a prompt
)

// affordable returns on how many records a run of some steps can score its model and its base, for a tenth of the work of its training.
// It counts operations, so it is the same on every machine.
func (s *set) affordable(ctx context.Context, steps uint64) (_ int, err error) {
	t, o := s.task, s.task.Outputs()[0]
	reading, scoring := 1.0, float64(2*len(t.Outputs())) // passes for a record
	if o.Kind == recipe.Chat {
		if reading, scoring, err = s.chatPasses(ctx); err != nil {
			return 0, err
		}
	}
	scoring *= float64(s.data.Len()) / float64(len(s.records()))
	trained := trainingPasses * steps * uint64(t.Plan.Global)
	if t.Backbone != nil && o.Kind != recipe.Chat { // its features may have been computed only once
		trained = min(trained, uint64(t.Train.Len()))
	}
	flops := int64(1)
	for _, layer := range t.Model.Summary() {
		flops += layer.FLOPs
	}
	budget := max(budgetShare*float64(trained)*reading, minBudgetFLOPs/float64(flops))
	return min(int(min(budget/scoring, maxAffordable)), s.scoredRecords()), nil
}

// chatPasses returns the mean work of reading a chat, and of answering it twice: with the expected length, and up to the limit. A prefix
// that all chats share is computed once, so it does not count.
func (s *set) chatPasses(ctx context.Context) (reading, scoring float64, err error) {
	m := model{set: s, output: s.task.Outputs()[0]}
	if m.samples, err = s.sample(ctx, recipe.SampledRecords); err != nil {
		return 0, 0, err
	}
	var prefix []int32
	var prompts, answers, limits int
	err = m.Samples(ctx, func(x, label []float32) {
		turns := chat.Turns(x, label)
		if len(turns) == 0 {
			return
		}
		last := turns[len(turns)-1]
		if prompts == 0 {
			prefix = last.Prompt
		}
		for len(prefix) > len(last.Prompt) || !slices.Equal(prefix, last.Prompt[:len(prefix)]) {
			prefix = prefix[:len(prefix)-1]
		}
		prompts += len(last.Prompt)
		answers += len(last.Answer)
		limits += recipe.AnswerLimit(len(last.Answer))
	})
	prompts -= (len(m.samples) - 1) * len(prefix)
	room := float64(len(m.samples) * s.task.Model.InputLen())
	return float64(prompts+answers) / room, float64(2*prompts+decodingCost*(answers+limits)) / room, err
}
