package evaluate

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
)

// The budget of the final scores.
const (
	enoughRecords  = 50   // for a verdict; they are scored whatever that costs
	budgetShare    = 0.1  // of the work of training, for further records
	minBudgetFLOPs = 4e12 // so that a short run of a small model is scored on many records
)

// Further limits on the number of records, for the time of reading them and the memory of their results.
const (
	maxRecords   = 500_000
	maxValues    = 1 << 26 // of the inputs and labels of all records
	largeRecords = 10_000  // maxValues allows at least so many
)

// The cost model. It counts operations, so it is the same on every machine.
const (
	trainingPasses = 2  // for a sample; it is 3 if all weights have gradients
	decodingCost   = 3  // of a generated token, in tokens of a prompt
	weightsCost    = 10 // of reading the weights for a step of decoding, likewise
)

// A cost is work in passes. A pass is a forward pass over a sample without padding.
type cost struct {
	training float64 // of a sample
	scoring  float64 // of a record, for a model and its base
	fixed    float64 // of scoring any number of records
}

// ScoringWork estimates the work of [Final] for a task on one machine, as the number of samples whose training takes as long.
func ScoringWork(ctx context.Context, t *step.Task) (samples float64, err error) {
	split := t.ScoredSplit()
	if split == "" {
		return 0, nil
	}
	s := &set{task: t, data: run.SplitOf(t, split)}
	c, err := s.cost(ctx)
	if err != nil || c.training == 0 {
		return 0, err
	}
	records := float64(s.affordable(c, t.TotalSteps()))
	return (c.fixed + float64(c.scoring*records)) / c.training, nil
}

// affordable returns the number of records on which a run of some steps scores its model and its base.
func (s *set) affordable(c cost, steps uint64) int {
	t := s.task
	trained := float64(steps) * float64(t.Plan.Global) * c.training
	if t.Backbone != nil && t.Outputs()[0].Kind != recipe.Chat { // its features may have been computed only once
		trained = min(trained, float64(t.Train.Len()))
	}
	flops := int64(1)
	for _, layer := range t.Model.Summary() {
		flops += layer.FLOPs
	}
	n := enoughRecords
	if budget := max(budgetShare*trained, minBudgetFLOPs/float64(flops)); c.scoring > 0 {
		info := s.data.Info()
		most := min(maxRecords, max(largeRecords, maxValues/(info.InputLen()+info.Target)))
		n = max(n, int(min(budget/c.scoring, float64(most))))
	}
	return min(n, s.scoredRecords())
}

func (s *set) cost(ctx context.Context) (c cost, err error) {
	c = cost{training: trainingPasses, scoring: float64(2 * len(s.task.Outputs()))}
	if s.task.Outputs()[0].Kind == recipe.Chat {
		c, err = s.costOfChats(ctx)
	}
	c.scoring *= float64(s.data.Len()) / float64(len(s.records()))
	return c, err
}

// costOfChats assumes that a chat is answered twice: with the expected length, and up to the limit. A prefix that all chats share is
// computed once, so it does not count.
func (s *set) costOfChats(ctx context.Context) (_ cost, err error) {
	m := model{set: s, output: s.task.Outputs()[0]}
	if m.samples, err = s.sample(ctx, recipe.SampledRecords); err != nil {
		return cost{}, err
	}
	var all [][]int32
	var prompts, answers, limits, longest int
	err = m.Samples(ctx, func(x, label []float32) {
		turns := chat.Turns(x, label)
		if len(turns) == 0 {
			return
		}
		last := turns[len(turns)-1]
		all = append(all, last.Prompt)
		prompts += len(last.Prompt)
		answers += len(last.Answer)
		limits += recipe.AnswerLimit(len(last.Answer))
		longest = max(longest, len(last.Answer))
	})
	prompts -= (len(all) - 1) * sharedPrefix(all)
	length := float64(s.task.Model.InputLen())
	room := float64(len(m.samples)) * length
	return cost{
		training: float64(trainingPasses*(prompts+answers)) / room,
		scoring:  float64(2*prompts+decodingCost*(answers+limits)) / room,
		fixed:    float64(weightsCost*(longest+recipe.AnswerLimit(longest))) / length,
	}, err
}

// sharedPrefix returns the number of tokens with which all prompts begin.
func sharedPrefix(prompts [][]int32) int {
	if len(prompts) == 0 {
		return 0
	}
	prefix := prompts[0]
	for _, p := range prompts {
		for len(prefix) > len(p) || !slices.Equal(prefix, p[:len(prefix)]) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return len(prefix)
}
