package recipe

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/nn"
)

// A lossBaseline fits a predictor that ignores its input to the training set. It returns its name, and its loss as a function of a label.
type lossBaseline func(context.Context, Output, Model) (rule string, loss func(label []float32) float64, err error)

// scoreLosses implements Kind.Score for the tasks that have no single right answer. baseline may be nil.
func scoreLosses(ctx context.Context, o Output, s Model, name, title string, baseline lossBaseline) (*Results, error) {
	losses, err := s.Losses(ctx)
	if err != nil {
		return nil, err
	}
	results := &Results{Measures: []Measure{{name, title, WeightedError}}}
	weights, err := s.Weights(ctx)
	if err != nil {
		return nil, err
	}
	if o.TakesSampleWeights() {
		results.weights = weights
	}
	var trivial func([]float32) float64
	if baseline != nil {
		if results.Baseline, trivial, err = baseline(ctx, o, s); err != nil {
			return nil, err
		}
		results.weightedBaseline = results.Baseline
	}
	return results, s.Samples(ctx, func(x, label []float32) {
		i := len(results.Records)
		r := RecordResult{Input: o.text(x), Values: []float64{errorValue(losses[i])}}
		if trivial != nil {
			loss := trivial(label)
			r.Trivial, r.weightedTrivial = []float64{weights.At(i) * loss}, []float64{loss}
		}
		results.Records = append(results.Records, r)
	})
}

// tokenFrequencies is the unigram model with add-one smoothing.
func tokenFrequencies(ctx context.Context, o Output, s Model) (string, func([]float32) float64, error) {
	tokensOf := func(label []float32) []float32 {
		return slices.DeleteFunc(slices.Clone(label), func(id float32) bool { return id == dataset.Padding })
	}
	counts, total := make([]int, o.Units/o.Label.Len), 0
	err := s.Training(ctx, func(_, label []float32) {
		for _, id := range tokensOf(label) {
			counts[int(id)]++
			total++
		}
	})
	surprise := func(id int) float64 { return fmath.Log(float64(total+len(counts)) / float64(counts[id]+1)) }
	uniform := 0.0 // the loss for a label that is spread over all tokens
	for id := range counts {
		uniform += surprise(id) / float64(len(counts))
	}
	return "token frequencies", func(label []float32) float64 {
		tokens, sum := tokensOf(label), 0.0
		for _, id := range tokens {
			sum += surprise(int(id))
		}
		return float64((1-o.smoothing)*sum)/float64(len(tokens)) + float64(o.smoothing*uniform)
	}, err
}

// bestConstant is the constant that minimizes a custom loss, such as a quantile for the pinball loss.
func bestConstant(ctx context.Context, o Output, s Model) (string, func([]float32) float64, error) {
	const maxValues = 1 << 16 // of the labels that it is fitted to
	var labels [][]float32
	if err := s.Training(ctx, func(_, label []float32) { labels = append(labels, slices.Clone(label)) }); err != nil {
		return "", nil, err
	}
	weights, err := s.TrainingWeights(ctx)
	if err != nil {
		return "", nil, err
	}
	n := min(len(labels), 1+maxValues/o.Label.Len)
	b := &nn.Batch{N: n, X: slices.Repeat([]float32{1}, n), IDs: make([]uint64, n)}
	for i := range n {
		b.Y = append(b.Y, labels[i*len(labels)/n]...)
		if weights != nil {
			b.W = append(b.W, float32(weights[i*len(labels)/n]))
		}
	}
	layer := nn.NewDense(o.Units, "linear") // for the input 1, it predicts its kernel
	layer.UseBias = false
	m, err := nn.Build(nn.Spec{Layers: []nn.LayerSpec{layer}, Loss: o.lossName}, []int{1}, nn.Target{Len: o.Label.Len})
	if err != nil {
		return "", nil, fmt.Errorf("baseline: %w", err)
	}
	w := m.NewWorkspace(n)
	constant := minimize(o.Units, func(at, gradient []float32) {
		w.Forward(at, b, nn.Key{}, true)
		w.Backward(at, gradient, nil)
	})
	return "best constant", func(label []float32) float64 {
		w.Forward(constant, &nn.Batch{N: 1, X: b.X[:1], Y: label, IDs: b.IDs[:1]}, nn.Key{}, false)
		return w.Losses()[0]
	}, nil
}

// minimize finds a minimum of a function of n variables by Rprop, which follows the signs of the gradient and so suits any scale.
func minimize(n int, differentiate func(at, gradient []float32)) []float32 {
	const (
		iterations     = 200
		start          = 0.5 // valid for a loss that takes probabilities or rates
		firstStep      = 0.01
		faster, slower = 1.2, 0.5
	)
	at, steps, gradient := slices.Repeat([]float32{start}, n), slices.Repeat([]float32{firstStep}, n), make([]float32, n)
	for range iterations {
		differentiate(at, gradient)
		for i, g := range gradient {
			if downhill := g*steps[i] < 0; downhill {
				steps[i] = float32(steps[i] * faster)
			} else {
				steps[i] = float32(steps[i] * -slower)
			}
			at[i] += steps[i]
		}
	}
	return at
}
