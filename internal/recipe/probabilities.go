package recipe

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// The names of the scores of a classifier's probabilities. With several outputs or with weights, they have a prefix.
const (
	LogLoss = "log_loss"
	AUC     = "auc"
)

// FrequencyRule names the baseline of these scores. It predicts each class with its share of the training set.
const FrequencyRule = "class frequencies"

// ChanceAUC is the AUC of a constant prediction.
const ChanceAUC = 0.5

// minProbability bounds the log loss of a record. It is the epsilon of float32, as in scikit-learn.
const minProbability = 0x1p-23

// Probabilities holds what a classifier's log loss, AUC and mean prediction are computed from. None of them depends on
// a threshold. The methods take a weight for each record, or nil.
type Probabilities struct {
	output Output

	// These have an element for each record.
	classes []int
	margins []float32 // as by Output.Margin; nil unless there are two classes
	losses  []float64 // nil if the model's values are no probabilities

	// The losses of the baseline for each class, without and with the weights of the training set.
	trivial, weightedTrivial []float64
}

// NewProbabilities returns an empty list of records for the output of a classifier.
func NewProbabilities(o Output) *Probabilities { return &Probabilities{output: o} }

// Add appends a record of a class, with the values of the output.
func (p *Probabilities) Add(class int, values []float32) {
	p.classes = append(p.classes, class)
	if p.output.Classes() == 2 {
		p.margins = append(p.margins, p.output.margin(values))
	}
	switch {
	case !p.output.HasProbabilities():
	case len(values) > 1:
		p.losses = append(p.losses, logLoss(float64(values[class])))
	case class == 1:
		p.losses = append(p.losses, logLoss(float64(values[0])))
	default:
		p.losses = append(p.losses, logLoss(1-float64(values[0])))
	}
}

// logLoss returns the loss of a record whose class is predicted with the probability p.
func logLoss(p float64) float64 {
	return errorValue(-fmath.Log(min(max(p, minProbability), 1-minProbability)))
}

// FrequencyLosses returns the log loss of the baseline for a record of each class. sizes has the number or the weight
// of the training records of each class.
func FrequencyLosses(sizes []float64) (losses []float64) {
	var total float64
	for _, size := range sizes {
		total += size
	}
	for _, size := range sizes {
		losses = append(losses, logLoss(size/total))
	}
	return losses
}

// LogLoss returns the mean log loss. The output must have probabilities.
func (p *Probabilities) LogLoss(w confidence.Weights) float64 { return w.Mean(p.losses).Value }

// ByRecord returns for each record the value of its class.
func (p *Probabilities) ByRecord(ofClass []float64) []float64 {
	all := make([]float64, len(p.classes))
	for i, class := range p.classes {
		all[i] = ofClass[class]
	}
	return all
}

// AUC returns the area under the ROC curve, and its standard error for a random ranking (Mann-Whitney U test). Both
// are NaN unless there are two classes, both occur, and the predictions are numbers.
func (p *Probabilities) AUC(w confidence.Weights) (auc, byChance float64) {
	if !p.hasAUC(w) {
		return math.NaN(), math.NaN()
	}
	placements, weights := byClass(p.placements(w), p.classes), byClass(w, p.classes)
	negatives, positives := weights[0].Size(len(placements[0])), weights[1].Size(len(placements[1]))
	return weights[1].Mean(placements[1]).Value, math.Sqrt((negatives + positives + 1) / (12 * negatives * positives))
}

// Rate returns the share of a binary classifier's positive class, and its mean probability.
func (p *Probabilities) Rate(w confidence.Weights) scorecard.Rate {
	positive := 1
	if p.output.Decision.FirstPositive {
		positive = 0
	}
	isPositive := make([]float64, 2)
	isPositive[positive] = 1
	return scorecard.Rate{
		Output:    p.output.Name,
		Class:     nameOf(p.output.Label.ClassNames, float32(positive)),
		Observed:  w.Mean(p.ByRecord(isPositive)).Value,
		Predicted: p.meanPrediction(positive, w),
	}
}

// meanPrediction returns the mean probability of one of two classes.
func (p *Probabilities) meanPrediction(class int, w confidence.Weights) float64 {
	all := make([]float64, len(p.margins))
	for i, margin := range p.margins {
		all[i] = float64(margin)
	}
	if class == 0 {
		return 1 - w.Mean(all).Value
	}
	return w.Mean(all).Value
}

// addProbabilities adds the log loss, the AUC and the rate of each classifier to a card, if both models have them.
func (t tally) addProbabilities(card *scorecard.Card) {
	for _, own := range t.own.probabilities {
		other := t.other.probabilitiesOf(own.output.Name)
		if other == nil {
			continue
		}
		hasLosses := own.losses != nil && other.losses != nil
		if hasLosses {
			trivial := own.ByRecord(own.trivial)
			if t.weights != nil {
				owner := t.owner.probabilitiesOf(own.output.Name)
				trivial = owner.ByRecord(owner.weightedTrivial)
			}
			t.named(own.measure(LogLoss, "log loss", Error)).addMean(card, own.losses, other.losses, trivial, t.weights)
		}
		if own.margins == nil || other.margins == nil {
			continue
		}
		own.addAUC(card, t.named(own.measure(AUC, "AUC", Fraction)), other, t.weights)
		if hasLosses {
			t.addRate(card, own, other)
		}
	}
}

// probabilitiesOf returns the probabilities of an output, or nil.
func (s *Results) probabilitiesOf(output string) *Probabilities {
	for _, p := range s.probabilities {
		if p.output.Name == output {
			return p
		}
	}
	return nil
}

// measure returns the name and the title of a score of this output.
func (p *Probabilities) measure(name, title string, scale Scale) Measure {
	if p.output.Name == "" {
		return Measure{name, title, scale}
	}
	return Measure{name, title, scale}.of(p.output.Name)
}

func (t tally) addRate(card *scorecard.Card, own, other *Probabilities) {
	rate, base := own.Rate(t.weights), other.Rate(t.weights)
	if math.IsNaN(rate.Predicted + base.Predicted) {
		return
	}
	note := fmt.Sprintf("%s of class %s: observed %.3g, mean prediction %.3g",
		t.named(own.measure("rate", "rate", Fraction)).Title, rate.Class, rate.Observed, rate.Predicted)
	if t.base != nil {
		if base.Class != rate.Class {
			base.Predicted = 1 - base.Predicted
		}
		rate.Base = &base.Predicted
		note += fmt.Sprintf(" (%s: %.3g)", t.base.name(), base.Predicted)
	}
	card.Rates, card.Notes = append(card.Rates, rate), append(card.Notes, note)
}

func (p *Probabilities) addAUC(card *scorecard.Card, m Measure, other *Probabilities, w confidence.Weights) {
	if !p.hasAUC(w) || !other.hasAUC(w) {
		card.Notes = append(card.Notes, m.Title+" is not shown: it needs both classes, and finite predictions")
		return
	}
	own := p.placements(w)
	theirs := own
	if other != p {
		theirs = other.placements(w)
	}
	auc, d := p.meanPlacement(own, w, 0), p.meanPlacement(minus(own, theirs), w, -1)
	constant := slices.Min(p.margins) == slices.Max(p.margins)
	card.Scores = append(card.Scores, scorecard.Score{
		Name: m.Name, Title: m.Title, Records: len(own),
		Tuned:      scorecard.Estimate(auc),
		Base:       new(scorecard.Estimate(other.meanPlacement(theirs, w, 0))),
		Difference: new(scorecard.Estimate(d)),
		Verdict:    verdict(slices.Equal(own, theirs), d.Low <= 0 && d.High >= 0, d.Value > 0),
		Baseline: &scorecard.Baseline{
			Value:   ChanceAUC,
			Verdict: verdict(constant, auc.Low <= ChanceAUC && auc.High >= ChanceAUC, auc.Value > ChanceAUC),
		},
	})
}

func (p *Probabilities) hasAUC(w confidence.Weights) bool {
	var occurs [2]bool
	for i, margin := range p.margins {
		if math.IsNaN(float64(margin)) {
			return false
		}
		occurs[p.classes[i]] = occurs[p.classes[i]] || w.At(i) > 0
	}
	return occurs[0] && occurs[1]
}

// placements returns for each record the share of the other class's weight against which the model ranks it correctly.
// A tie counts half.
func (p *Probabilities) placements(w confidence.Weights) []float64 {
	order := make([]int, len(p.margins))
	var total, below [2]float64 // the weight of each class
	for i := range order {
		order[i] = i
		total[p.classes[i]] += w.At(i)
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(p.margins[a], p.margins[b]), a-b) })
	all := make([]float64, len(order))
	for len(order) > 0 {
		var tied [2]float64
		n := 0
		for ; n < len(order) && p.margins[order[n]] == p.margins[order[0]]; n++ {
			tied[p.classes[order[n]]] += w.At(order[n])
		}
		halves := func(class int) float64 { return below[class] + below[class] + tied[class] }
		ofClass := [2]float64{(total[1] + total[1] - halves(1)) / (2 * total[1]), halves(0) / (2 * total[0])}
		for _, i := range order[:n] {
			all[i] = ofClass[p.classes[i]]
		}
		below, order = [2]float64{below[0] + tied[0], below[1] + tied[1]}, order[n:]
	}
	return all
}

// meanPlacement returns the AUC for placements, or for their differences. least is the smallest possible value.
func (p *Probabilities) meanPlacement(values []float64, w confidence.Weights, least float64) confidence.Interval {
	lists, weights := byClass(values, p.classes), byClass(w, p.classes)
	return confidence.AUC(lists[1], lists[0], weights[1], weights[0], least, 1)
}

// byClass returns the values of the records of each of two classes.
func byClass[List ~[]float64](values List, classes []int) (lists [2]List) {
	for i, v := range values {
		lists[classes[i]] = append(lists[classes[i]], v)
	}
	return lists
}
