package recipe

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/nn"
)

// similarity trains embeddings whose cosine is the score of two texts.
type similarity struct{ embedding }

const similarityLoss = "cosine_squared_error"

func (similarity) Objective() (string, []string) { return similarityLoss, nil }

func (similarity) is(o Output) bool { return o.loss.Labels == nn.CosineLabels }

func (k similarity) suits(d Data, _ *Base) bool {
	return reads(d.Spec, trait.Pairs) && OfPairs(d.Info) == k
}

func (k similarity) plan(d Data, b *Base) (Plan, error) {
	p := k.tuning(k, "similarity", d, b)
	p.Method.Micro /= 2
	return p, nil
}

// Score is Spearman's correlation of the cosines with the scores.
func (similarity) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	results := &Results{Baseline: "mean score", Measures: []Measure{{"mean_absolute_error", "mean absolute error", Error}}}
	var sum, n float64
	err := s.Training(ctx, func(_, label []float32) { sum, n = sum+float64(label[0]), n+1 })
	if err != nil {
		return nil, err
	}
	var scores, cosines []float64
	err = s.Predict(ctx, func(x, label, values []float32) {
		score, cosine := float64(label[0]), o.Cosine(values)
		scores = append(scores, score)
		cosines = append(cosines, cosine)
		results.Records = append(results.Records, RecordResult{
			Input: o.excerpt(x, 0) + " | " + o.excerpt(x, 1), Expected: fmt.Sprintf("%.3f", score), Given: fmt.Sprintf("%.3f", cosine),
			Values: []float64{errorValue(math.Abs(cosine - score))}, Trivial: []float64{math.Abs(sum/n - score)},
		})
	})
	results.Statistics = []Statistic{{Name: "spearman", Title: "Spearman's correlation", Of: spearman(scores, cosines)}}
	return results, err
}

// spearman returns the Statistic.Of for the correlation of the ranks of a and b.
func spearman(a, b []float64) func(counts []int) float64 {
	ranksOfA, ranksOfB := ranker(a), ranker(b)
	return func(counts []int) float64 {
		weights := make([]float64, len(counts))
		for i, n := range counts {
			weights[i] = float64(n)
		}
		return stat.Correlation(ranksOfA(counts), ranksOfB(counts), weights)
	}
}

// ranker returns a function that ranks values which occur counts[i] times. The ranks have the mean 0, and equal values share their mean rank.
func ranker(values []float64) func(counts []int) []float64 {
	levels := slices.CompactFunc(slices.Sorted(slices.Values(values)), func(a, b float64) bool { return cmp.Compare(a, b) == 0 })
	levelOf := make([]int, len(values))
	for i, v := range values {
		levelOf[i], _ = slices.BinarySearch(levels, v)
	}
	return func(counts []int) []float64 {
		below := make([]int, len(levels)+1) // the number of values below each level
		for i, level := range levelOf {
			below[level+1] += counts[i]
		}
		for level := range levels {
			below[level+1] += below[level]
		}
		ranks := make([]float64, len(values))
		for i, level := range levelOf {
			ranks[i] = float64(below[level]+below[level+1]-below[len(levels)]) / 2
		}
		return ranks
	}
}
