package nn

import (
	"cmp"
	"slices"
)

// Decision is the rule that turns the probabilities of a classifier into predictions. With the zero value, class 1 is the positive
// class and the threshold is 0.5.
type Decision struct {
	FirstPositive bool    // of two classes, class 0 is the positive class
	Threshold     float64 // in (0, 1); 0 means 0.5
}

// Positive returns the positive class of a binary classifier.
func (d Decision) Positive() int { return int(hit(!d.FirstPositive)) }

// Exceeds reports whether a probability is above the threshold. A multi-label model predicts each label for which it is.
func (d Decision) Exceeds(p float32) bool { return p > float32(cmp.Or(d.Threshold, 0.5)) }

// Class returns the predicted class for the outputs p of one sample. For one sigmoid unit or two softmax units, it is the positive
// class if the probability of that class exceeds the threshold, and the other class otherwise. For more units, it is the argmax.
func (d Decision) Class(p []float32) int {
	switch {
	case len(p) > 2:
		return argmax(p)
	case d.Exceeds(d.probability(p)):
		return d.Positive()
	}
	return 1 - d.Positive()
}

// HasThreshold reports whether an output of the model applies the Threshold of its Decision. Only binary and multi-label
// classifiers do.
func (m *Model) HasThreshold() bool {
	return slices.ContainsFunc(m.heads, func(h *head) bool { return h.decision.Threshold != 0 })
}

// probability returns the probability of the positive class, given that of class 1 or those of both classes.
func (d Decision) probability(p []float32) float32 {
	if len(p) == 1 && d.FirstPositive {
		return 1 - p[0]
	}
	return p[min(d.Positive(), len(p)-1)]
}
