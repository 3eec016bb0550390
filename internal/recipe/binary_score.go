package recipe

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// LogLoss is the name of a binary classifier's cross-entropy on a card. With several outputs, it has a prefix.
const LogLoss = "log_loss"

// minProbability bounds the log loss of a record. It is the epsilon of float32, as in scikit-learn.
const minProbability = 0x1p-23

// chanceAUC is the AUC of a constant prediction.
const chanceAUC = 0.5

// binaryResults holds what a binary classifier's log loss and AUC are computed from. Neither depends on a threshold.
type binaryResults struct {
	output string // the name of the output; "" for the only one

	// These have an element for each record.
	classes []int
	margins []float32 // as by Output.Margin
	losses  []float64 // nil if the model's values are no probabilities

	prior float64 // the share of class 1 in the training set, which the baseline predicts
}

// add appends a record of a class, with the values of the output.
func (b *binaryResults) add(o Output, class int, values []float32) {
	b.classes = append(b.classes, class)
	b.margins = append(b.margins, o.margin(values))
	switch {
	case o.loss.Custom:
	case len(values) == 1:
		b.losses = append(b.losses, logLoss(float64(values[0]), class))
	default:
		b.losses = append(b.losses, logLoss(float64(values[class]), 1))
	}
}

// logLoss returns the loss of a record of a class, if class 1 is predicted with the probability p.
func logLoss(p float64, class int) float64 {
	if class == 0 {
		p = 1 - p
	}
	return errorValue(-fmath.Log(min(max(p, minProbability), 1-minProbability)))
}

// addBinaryScores adds the log loss and the AUC of each binary output to a card. If base is not nil, it adds those that
// both models have.
func (s *Results) addBinaryScores(card *scorecard.Card, base *Results) {
	others := cmp.Or(base, s).binary
	for _, own := range s.binary {
		if i := slices.IndexFunc(others, func(b *binaryResults) bool { return b.output == own.output }); i >= 0 {
			own.addLogLoss(card, others[i])
			own.addAUC(card, others[i])
		}
	}
}

// measure returns the name and the title of a score of this output.
func (b *binaryResults) measure(name, title string, scale Scale) Measure {
	if b.output == "" {
		return Measure{name, title, scale}
	}
	return Measure{name, title, scale}.of(b.output)
}

func (b *binaryResults) addLogLoss(card *scorecard.Card, other *binaryResults) {
	if b.losses == nil || other.losses == nil {
		return
	}
	ofClass := [2]float64{logLoss(b.prior, 0), logLoss(b.prior, 1)}
	trivial := make([]float64, len(b.classes))
	for i, class := range b.classes {
		trivial[i] = ofClass[class]
	}
	b.measure(LogLoss, "log loss", Error).addMean(card, b.losses, other.losses, trivial)
}

func (b *binaryResults) addAUC(card *scorecard.Card, other *binaryResults) {
	m := b.measure("auc", "AUC", Fraction)
	if !b.hasAUC() || !other.hasAUC() {
		card.Notes = append(card.Notes, m.Title+" is not shown: it needs both classes, and finite predictions")
		return
	}
	own, theirs := b.placements(), other.placements()
	differences := make([]float64, len(own))
	for i := range own {
		differences[i] = own[i] - theirs[i]
	}
	auc, d := b.meanPlacement(own, 0), b.meanPlacement(differences, -1)
	constant := slices.Min(b.margins) == slices.Max(b.margins)
	card.Scores = append(card.Scores, scorecard.Score{
		Name: m.Name, Title: m.Title, Records: len(own),
		Tuned:      scorecard.Estimate(auc),
		Base:       new(scorecard.Estimate(other.meanPlacement(theirs, 0))),
		Difference: new(scorecard.Estimate(d)),
		Verdict:    verdict(slices.Equal(own, theirs), d.Low <= 0 && d.High >= 0, d.Value > 0),
		Baseline: &scorecard.Baseline{
			Value:   chanceAUC,
			Verdict: verdict(constant, auc.Low <= chanceAUC && auc.High >= chanceAUC, auc.Value > chanceAUC),
		},
	})
}

func (b *binaryResults) hasAUC() bool {
	isNaN := func(margin float32) bool { return math.IsNaN(float64(margin)) }
	return slices.Contains(b.classes, 0) && slices.Contains(b.classes, 1) && !slices.ContainsFunc(b.margins, isNaN)
}

// placements returns for each record the share of the other class's records against which the model ranks it correctly.
// A tie counts half.
func (b *binaryResults) placements() []float64 {
	sorted := byClass(b.margins, b.classes)
	slices.Sort(sorted[0])
	slices.Sort(sorted[1])
	all := make([]float64, len(b.margins))
	for i, margin := range b.margins {
		others := sorted[1-b.classes[i]]
		below := sort.Search(len(others), func(k int) bool { return others[k] >= margin })
		atMost := sort.Search(len(others), func(k int) bool { return others[k] > margin })
		halves := below + atMost
		if b.classes[i] == 0 {
			halves = 2*len(others) - halves
		}
		all[i] = float64(halves) / float64(2*len(others))
	}
	return all
}

// meanPlacement returns the AUC for placements, or for their differences. least is the smallest possible value.
func (b *binaryResults) meanPlacement(values []float64, least float64) confidence.Interval {
	lists := byClass(values, b.classes)
	return confidence.AUC(lists[1], lists[0], least, 1)
}

// byClass returns the values of the records of each of two classes.
func byClass[T any](values []T, classes []int) (lists [2][]T) {
	for i, class := range classes {
		lists[class] = append(lists[class], values[i])
	}
	return lists
}
