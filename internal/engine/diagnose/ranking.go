package diagnose

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/train/report"
)

// hasRareClass reports whether the output predicts one of two classes, of which one has at most a fifth of the samples. c is its
// comparison with the baseline.
func (o output) hasRareClass(c report.Comparison) bool {
	return o.Classes() == 2 && c.Baseline >= 0.8
}

// compareRanking compares the ROC AUC of a binary classifier with that of a constant. The model beats it only by more than twice
// the standard error of a random ranking (Mann-Whitney U test), since a rare class may have very few samples.
func (s Subject) compareRanking(ctx context.Context, o output, held *sample) (report.Comparison, error) {
	held = held.first(affordable(s.Task))
	scores, err := s.margins(ctx, o, held)
	negatives, ranked := scores[0], 0.0
	for _, p := range scores[1] { // a tie counts half
		below, _ := slices.BinarySearch(negatives, p)
		notAbove := sort.Search(len(negatives), func(i int) bool { return negatives[i] > p })
		ranked += float64(below + notAbove)
	}
	pairs := float64(len(negatives) * len(scores[1]))
	auc, standardError := ranked/(2*pairs), math.Sqrt(float64(held.N+1)/(12*pairs))
	return report.Comparison{
		Metric: strings.TrimSuffix(o.prefix, "weighted_") + "auc", Split: s.Split, Samples: held.N, Rule: o.Rule,
		Model: report.Number(auc), Baseline: 0.5, Beats: auc-0.5 > max(2*standardError, minGain/2),
	}, err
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

// rareClassWarning returns the warning for a model that has learned although a metric does not show it, or "" if the user has already
// chosen a threshold. The threshold that it suggests is fitted to the validation set, or else to the training set.
func (s Subject) rareClassWarning(ctx context.Context, o output, metric string, auc report.Number) (string, error) {
	if o.Decision.Threshold != 0 {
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
	remedy := "judge it by precision and recall"
	if lo < hi && o.HasThreshold() {
		remedy += ", and try " + advice.Dlnode("eval", "RUN").Flag("threshold", shortestBetween(lo, hi)).String()
	}
	return fmt.Sprintf("the model separates the classes (auc %.3g), but its %s is close to or below the baseline because one class is rare (%s)",
		auc, metric, remedy), err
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
