package diagnose

import (
	"context"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/dlnode/dlnode/train/report"
)

// rareClassText is the warning for a model that has learned although its accuracy does not show it.
const rareClassText = "the model separates the classes (auc %.3[2]g), but its %[1]s is close to or below the baseline because one class " +
	"is rare (judge it by precision and recall, and choose a threshold with dlnode eval --threshold)"

// hasRareClass reports whether the output predicts one of two classes, of which one has at most a fifth of the samples. c is its
// comparison with the baseline.
func (o output) hasRareClass(c report.Comparison) bool {
	return o.Classes() == 2 && c.Baseline >= 0.8
}

// compareRanking compares the ROC AUC of a binary classifier with that of a constant. The model beats it only by more than twice
// the standard error of a random ranking (Mann-Whitney U test), since a rare class may have very few samples.
func (s Subject) compareRanking(ctx context.Context, o output, held *sample) (report.Comparison, error) {
	held = held.first(affordable(s.Task))
	var scores [2][]float32 // the margins of class 1, by true class
	err := s.predict(ctx, held, false, func(i int, p []float32) {
		for _, class := range o.truth(held, i) {
			scores[int(class)] = append(scores[int(class)], o.Margin(p))
		}
	})
	negatives, ranked := scores[0], 0.0
	slices.Sort(negatives)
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
