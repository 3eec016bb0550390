package samples

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

const (
	maxCounted    = 1000 // samples in the confusion matrix of a job without that metric
	minCounted    = 50   // of a larger dataset: fewer are not informative
	maxConfused   = 100  // with more classes, nearly all counts of a subsample would be 0 or 1
	maxOperations = 1e11 // operations that a matrix may cost: a few seconds
)

// countedOf returns how many samples the confusion matrix counts. It returns 0 if the model is too expensive.
func countedOf(all int, operations int64) int {
	n := min(all, maxCounted, int(maxOperations/max(1, operations)))
	if n < min(all, minCounted) {
		return 0
	}
	return n
}

// operationsOf returns the number of operations in a forward pass for one sample.
func operationsOf(t *train.Task) (n int64) {
	for _, r := range t.Model.Summary() {
		n += r.FLOPs
	}
	return n
}

// confusion computes the confusion matrix. It returns nil if the model is not a classifier, or is too expensive.
func (p *panel) confusion(ctx context.Context, m *train.Predictor, outputs []*output) (*observe.Confusion, []string, error) {
	i := slices.IndexFunc(outputs, func(o *output) bool { return o.Classes() > 0 })
	if i < 0 || outputs[i].Classes() > maxConfused || len(p.counted) == 0 {
		return nil, nil, nil
	}
	o := outputs[i]
	c := &observe.Confusion{Part: p.part, Counts: make([][]uint64, o.Classes())}
	for i := range c.Counts {
		c.Counts[i] = make([]uint64, o.Classes())
	}
	if len(p.counted) < p.data.Len() {
		c.Of = p.data.Len()
	}
	err := p.ask(ctx, m, p.counted, func(_ int, _, out, y []float32) {
		c.Counts[o.class(y)][o.Decode(out, 1).Classes[0].Class]++
	})
	if err != nil {
		return nil, nil, err
	}
	return c, o.classNames(o.Classes()), nil
}
