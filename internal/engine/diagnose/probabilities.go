package diagnose

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/train/report"
)

// This file judges a classifier whose accuracy does not beat the baseline. Even a good model of a rare event may never
// predict it, and so has the accuracy of the most frequent class.

// isJudgedByProbabilities reports whether the log loss or the AUC of an output decide, given c, which compares its
// accuracy. They don't if class weights distort the probabilities, or if a forecast is the stronger baseline.
func (o output) isJudgedByProbabilities(c report.Comparison) bool {
	return (o.HasProbabilities() || o.hasRareClass(c)) && o.Metric != balancedAccuracy && c.Rule == o.Rule
}

// hasRareClass reports whether the output predicts one of two classes, of which one has at most a fifth of the samples.
// c is its comparison with the baseline.
func (o output) hasRareClass(c report.Comparison) bool {
	return o.Classes() == 2 && c.Baseline >= 0.8
}

// A judgment is the result of comparing a classifier's probabilities with the frequencies of the classes.
type judgment struct {
	comparisons   []report.Comparison
	ranking       []report.Comparison // the AUC that belongs in Assessment.Comparisons, if any
	learned       bool                // the inputs have told the model something about the classes
	warning, note string
}

// judgeProbabilities compares the log loss and the AUC of an output with those of the baseline. A model is good if its
// log loss beats the baseline, or if that is only lower but its AUC beats the baseline.
func (s Subject) judgeProbabilities(
	ctx context.Context, o output, accuracy report.Comparison, train, held *sample,
) (j judgment, err error) {
	held = held.first(affordable(s.Task))
	p, weights := recipe.NewProbabilities(o.Output), held.weights()
	err = s.predict(ctx, held, false, func(i int, out []float32) { p.Add(o.classOf(held, i), o.Of(out)) })
	if err != nil {
		return j, err
	}
	compare := func(metric string, model, baseline float64, beats bool) report.Comparison {
		j.comparisons = append(j.comparisons, report.Comparison{
			Metric: o.prefix + metric, Split: s.Split, Samples: held.N, Rule: recipe.FrequencyRule,
			Model: report.Number(model), Baseline: report.Number(baseline), Beats: beats,
		})
		return j.comparisons[len(j.comparisons)-1]
	}
	loss, isLower := accuracy, true // the values of a custom loss have no log loss
	j.warning = shortfall(accuracy, 1-float64(accuracy.Model), 1-float64(accuracy.Baseline))
	if o.HasProbabilities() {
		model := p.LogLoss(weights)
		baseline := weights.Mean(p.ByRecord(recipe.FrequencyLosses(o.classSizes(train)))).Value
		loss, isLower = compare(recipe.LogLoss, model, baseline, model < (1-minGain)*baseline), model < baseline
	}
	ranks := false
	if auc, byChance := p.AUC(weights); !math.IsNaN(auc) {
		ranks = compare(recipe.AUC, auc, recipe.ChanceAUC, beatsChance(auc, byChance)).Beats
	}
	if auc, byChance := p.AUC(nil); o.hasRareClass(accuracy) && beatsChance(auc, byChance) {
		j.ranking = []report.Comparison{{
			Metric: strings.TrimSuffix(o.prefix, "weighted_") + recipe.AUC, Split: s.Split, Samples: held.N,
			Rule: o.Rule, Model: report.Number(auc), Baseline: recipe.ChanceAUC, Beats: true,
		}}
	}
	if j.learned = loss.Beats || ranks; !j.learned {
		return j, nil
	}
	j.warning = ""
	if !isLower {
		const text = "the model ranks the classes better than chance, but its probabilities are no better than the " +
			"baseline: %s; class %s has the rate %.3g and the mean prediction %.3g " +
			"(check that the training rows are like these, and that training neither stops early nor overfits)"
		rate := p.Rate(weights)
		j.warning = fmt.Sprintf(text, loss, rate.Class, rate.Observed, rate.Predicted)
	}
	if o.hasRareClass(accuracy) {
		j.note, err = s.thresholdNote(ctx, o)
	}
	return j, err
}

// beatsChance reports whether an AUC beats the baseline. A rare class may have so few samples that byChance, the
// standard error of a random ranking, matters.
func beatsChance(auc, byChance float64) bool {
	return auc-recipe.ChanceAUC > max(2*byChance, minGain/2)
}

// classOf returns the class of sample i.
func (o output) classOf(s *sample, i int) int { return int(o.answerIn(s.y(i))[0]) }

// classSizes returns the weight of the samples of each class.
func (o output) classSizes(s *sample) []float64 {
	sizes := make([]float64, o.Classes())
	for i := range s.N {
		sizes[o.classOf(s, i)] += s.weight(i)
	}
	return sizes
}

// margins returns a binary classifier's margins for class 1, sorted, for the samples of each class.
func (s Subject) margins(ctx context.Context, o output, of *sample) (byClass [2][]float32, err error) {
	err = s.predict(ctx, of, false, func(i int, p []float32) {
		for _, class := range o.truth(of, i) {
			byClass[int(class)] = append(byClass[int(class)], o.Margin(p))
		}
	})
	slices.Sort(byClass[0])
	slices.Sort(byClass[1])
	return byClass, err
}

// thresholdNote suggests a threshold for a rare class, unless the user has already chosen one. It is fitted to the
// validation set, or else to the training set.
func (s Subject) thresholdNote(ctx context.Context, o output) (string, error) {
	if o.Decision.Threshold != 0 || !o.HasThreshold() {
		return "", nil
	}
	data := s.Task.Train
	if s.Task.Validation != nil {
		data = s.Task.Validation
	}
	samples, err := draw(ctx, s.Task, data, maxSamples)
	if err != nil {
		return "", err
	}
	margins, err := s.margins(ctx, o, samples.first(affordable(s.Task)))
	lo, hi := bestCut(margins)
	if o.Decision.FirstPositive {
		lo, hi = 1-hi, 1-lo
	}
	if lo >= hi {
		return "", err
	}
	command := advice.Dlnode("eval", "RUN").Flag("threshold", shortestBetween(lo, hi))
	const text = "one class is rare, so accuracy says little; to find more of that class, try %s"
	return fmt.Sprintf(text, command), err
}

// bestCut returns the two adjacent margins between which a threshold has the highest balanced accuracy. Both are 0 if none beats a constant.
func bestCut(byClass [2][]float32) (lo, hi float64) {
	best := 0.0
	for missed, margin := range byClass[1] {
		below, _ := slices.BinarySearch(byClass[0], margin)
		if gain := float64(below)/float64(len(byClass[0])) - float64(missed)/float64(len(byClass[1])); gain > best {
			best, lo, hi = gain, float64(byClass[0][below-1]), float64(margin)
		}
	}
	return lo, hi
}

// shortestBetween rounds the middle of an open interval to the fewest digits that keep it inside.
func shortestBetween(lo, hi float64) (text string) {
	for digits := 1; digits <= 17; digits++ {
		text = strconv.FormatFloat((lo+hi)/2, 'g', digits, 64)
		if v, err := strconv.ParseFloat(text, 64); err == nil && lo < v && v < hi {
			break
		}
	}
	return text
}
