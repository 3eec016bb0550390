package recipe

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// Reconcile makes the results of two models for the same records comparable. It must be called before Card.
func (s *Results) Reconcile(base *Results) {
	if s.tagger != nil && base.tagger != nil {
		s.reconcileEntities(base)
	}
}

// Card returns the statistics, and the mean of each measure that applies to some record. base has the results of
// another model for the same records, or is nil. A record counts in a mean only if both models have a value for it.
//
// If either model has read sample weights, the card also has the scores of both with these weights, and its notes are
// about those scores.
func (s *Results) Card(base *Results) *scorecard.Card {
	t := tally{own: s, base: base, other: cmp.Or(base, s), owner: s}
	card := t.card()
	if s.weights == nil {
		t.owner = t.other
	}
	if t.weights = t.owner.weights; t.weights == nil {
		return card
	}
	if slices.Max(t.weights) == 0 {
		card.Notes = append(card.Notes, "the scores ignore the sample weights, since all of them are 0")
		return card
	}
	weighted := t.card()
	card.WeightedScores, card.WeightedRates, card.Notes = weighted.Scores, weighted.Rates, weighted.Notes
	card.WeightedMeans = weighted.Means
	if !slices.Equal(s.weights, t.other.weights) {
		whose := "this model"
		if t.owner != s {
			whose = base.name()
		}
		card.Notes = append(card.Notes, "both models are scored with the sample weights of "+whose)
	}
	return card
}

// A tally turns the results of one or two models into scores, with or without sample weights.
type tally struct {
	own, base *Results // base may be nil
	other     *Results // base, or else own

	weights confidence.Weights
	owner   *Results // has read the weights, and fitted its baselines with them
}

func (t tally) card() *scorecard.Card {
	s := t.own
	card := &scorecard.Card{
		Baseline: s.Baseline, Records: len(s.Records), Documents: s.Documents, Excluded: s.excluded,
		Scores: []scorecard.Score{},
	}
	if t.weights != nil {
		card.Baseline = t.owner.weightedBaseline
	}
	scored := make([]int, 0, len(s.Records))
	for i := range s.Records {
		if a, b := &s.Records[i], &t.other.Records[i]; a.Truncated || b.Truncated || a.Turn != b.Turn {
			card.Truncated++
		} else {
			scored = append(scored, i)
		}
	}
	prefix := ""
	if t.base != nil {
		counts, name := countAnswers(t.base.Records, scored), t.base.name()+": "
		card.BaseCut, card.BaseCalls, prefix = counts.cut, counts.calls, "this model: "
		card.Notes = append(counts.notes(name), entityNotes(name, card.BaseUntagged, card.BaseUnjudged)...)
	}
	counts := countAnswers(s.Records, scored)
	card.Cut, card.Calls = counts.cut, counts.calls
	entities := entityNotes(prefix, card.Untagged, card.Unjudged)
	card.Notes = slices.Concat(card.Notes, counts.notes(prefix), entities, recordNotes(card))
	t.addStatistics(card)
	for k := range s.Measures {
		t.addMeasure(card, k, scored)
	}
	answers := len(card.Scores)
	t.addProbabilities(card)
	t.addMeans(card)
	t.conclude(card)
	card.Notes = append(s.baselineNotes(card.Baseline, card.Scores[:answers], card.Scores[answers:]), card.Notes...)
	return card
}

func (s *Results) name() string { return cmp.Or(s.Model, "other model") }

// named returns a measure with the name and the title that it has on the card.
func (t tally) named(m Measure) Measure {
	if t.weights != nil {
		m.Name, m.Title = scorecard.WeightedPrefix+m.Name, "weighted "+m.Title
	}
	return m
}

// addMeasure adds the score of measure k to a card, if it applies to some of the records with the given indices.
func (t tally) addMeasure(card *scorecard.Card, k int, records []int) {
	m := t.named(t.own.Measures[k])
	value := func(s *Results, i int) float64 {
		if m.Scale == WeightedError && t.weights != nil {
			return s.Records[i].Values[k] / s.weights.At(i) // NaN for the weight 0, so that record is left out
		}
		return s.Records[i].Values[k]
	}
	list := func() []float64 { return make([]float64, 0, len(records)) }
	values, others, trivial := list(), list(), list()
	var weights confidence.Weights
	for _, i := range records {
		a, b, baseline := value(t.own, i), value(t.other, i), t.own.Records[i].Trivial
		if math.IsNaN(a + b) {
			continue
		}
		values, others = append(values, a), append(others, b)
		if t.weights != nil {
			weights, baseline = append(weights, t.weights[i]), t.owner.Records[i].weightedTrivial
		}
		if baseline != nil && !math.IsNaN(baseline[k]) {
			trivial = append(trivial, baseline[k])
		}
	}
	if len(values) > 0 {
		m.addMean(card, values, others, trivial, weights)
	}
}

// addMean adds the score for the values of two models to a card. The score has a baseline if trivial is complete.
func (m Measure) addMean(card *scorecard.Card, values, others, trivial []float64, w confidence.Weights) {
	score := m.compare(values, others, w)
	if math.IsNaN(score.Tuned.High + score.Base.High) {
		card.Notes = append(card.Notes, m.Title+" is not shown: it needs at least two records, and finite predictions")
		return
	}
	if len(trivial) == len(values) {
		if b := m.compare(values, trivial, w); !math.IsNaN(b.Base.High) {
			score.Baseline = &scorecard.Baseline{Value: b.Base.Value, Verdict: b.Verdict}
		}
	}
	card.Scores = append(card.Scores, score)
}

// conclude completes the verdicts of a card.
func (t tally) conclude(card *scorecard.Card) {
	base := t.base
	unequal := base != nil && base.Documents != t.own.Documents
	if unequal {
		card.Notes = append(card.Notes, fmt.Sprintf("there is no verdict, because %s searches %d documents (the jobs differ in max_documents or "+
			"in their columns)", base.name(), base.Documents))
	}
	for i := range card.Scores {
		switch score := &card.Scores[i]; {
		case base == nil:
			score.Base, score.Difference, score.Verdict = nil, nil, ""
		case unequal:
			score.Verdict, score.Conclusion = "", scorecard.Incomparable
		case score.Verdict == scorecard.Better && score.Baseline != nil && score.Baseline.Verdict != scorecard.Better:
			score.Conclusion = scorecard.Trivial
		default:
			score.Conclusion = score.Verdict
		}
	}
}

// compare returns the score for the values of two models on the same records.
func (m Measure) compare(own, base []float64, w confidence.Weights) scorecard.Score {
	d := m.Scale.difference(minus(own, base), w)
	s := scorecard.Score{
		Name: m.Name, Title: m.Title, Records: len(own), IsError: m.Scale.isError(),
		Tuned:      scorecard.Estimate(m.Scale.mean(own, w)),
		Base:       new(scorecard.Estimate(m.Scale.mean(base, w))),
		Difference: new(scorecard.Estimate(d)),
	}
	better := m.Scale.shortfall(s.Tuned.Value) < m.Scale.shortfall(s.Base.Value)
	s.Verdict = verdict(slices.Equal(own, base), d.Low <= 0 && d.High >= 0, better)
	return s
}

func minus(a, b []float64) []float64 {
	differences := make([]float64, len(a))
	for i := range a {
		differences[i] = a[i] - b[i]
	}
	return differences
}

func verdict(same, mayBeChance, better bool) scorecard.Verdict {
	switch {
	case same:
		return scorecard.Same
	case mayBeChance:
		return scorecard.Chance
	case better:
		return scorecard.Better
	}
	return scorecard.Worse
}

func (s Scale) mean(values []float64, w confidence.Weights) confidence.Interval {
	switch {
	case s.isError():
		return w.Mean(values).Within(min(0, slices.Min(values)), math.Inf(1)) // a custom loss may be negative
	case s == Binary && w == nil:
		return confidence.Proportion(occurrences(values, 1), len(values))
	}
	return w.CautiousMean(values, 0, 1).Within(0, 1)
}

func (s Scale) difference(values []float64, w confidence.Weights) confidence.Interval {
	switch {
	case s.isError():
		largest := w.Largest(values)
		return w.CautiousMean(values, -largest, largest)
	case s == Binary && w == nil:
		return confidence.PairedProportions(occurrences(values, 1), occurrences(values, -1), len(values))
	}
	return w.CautiousMean(values, -1, 1).Within(-1, 1)
}

// shortfall returns how far a value is from the best one.
func (s Scale) shortfall(value float64) float64 {
	if s.isError() {
		return value
	}
	return 1 - value
}

func occurrences(values []float64, x float64) (n int) {
	for _, v := range values {
		if v == x {
			n++
		}
	}
	return n
}

// Worst returns the indices of at most n results that are wrong by the first measure, the worst first. The other measures break ties.
func (s *Results) Worst(n int) (wrong []int) {
	shortfalls := make([][]float64, len(s.Records))
	for i, result := range s.Records {
		for k, m := range s.Measures {
			shortfalls[i] = append(shortfalls[i], m.Scale.shortfall(result.Values[k]))
		}
		if shortfalls[i][0] > 0 {
			wrong = append(wrong, i)
		}
	}
	slices.SortStableFunc(wrong, func(a, b int) int { return slices.Compare(shortfalls[b], shortfalls[a]) })
	return wrong[:min(n, len(wrong))]
}

// Join adds the results of one output of a model with several outputs. All parts must have the same records.
func (s *Results) Join(output string, part *Results) {
	if s.Records == nil {
		s.Records = make([]RecordResult, len(part.Records))
	}
	for _, m := range part.Measures {
		s.Measures = append(s.Measures, m.of(output))
	}
	for _, statistic := range part.Statistics {
		statistic.Name, statistic.Title = output+"_"+statistic.Name, output+": "+statistic.Title
		s.Statistics = append(s.Statistics, statistic)
	}
	s.probabilities, s.weights = append(s.probabilities, part.probabilities...), part.weights
	s.targets, s.digits = append(s.targets, part.targets...), max(s.digits, part.digits)
	join := func(before, answer string) string { return strings.TrimPrefix(before+", "+output+": "+answer, ", ") }
	if part.Baseline != "" {
		s.Baseline, s.weightedBaseline = join(s.Baseline, part.Baseline), join(s.weightedBaseline, part.weightedBaseline)
	}
	none := slices.Repeat([]float64{math.NaN()}, len(part.Measures))
	for i, p := range part.Records {
		m := s.Records[i]
		if p.Trivial == nil {
			p.Trivial = none
		}
		if p.weightedTrivial == nil && s.weights != nil {
			p.weightedTrivial = none
		}
		s.Records[i] = RecordResult{
			Input: p.Input, Expected: join(m.Expected, p.Expected), Given: join(m.Given, p.Given),
			Values: append(m.Values, p.Values...), Trivial: append(m.Trivial, p.Trivial...),
			weightedTrivial: append(m.weightedTrivial, p.weightedTrivial...),
			amounts:         append(m.amounts, p.amounts...),
		}
	}
}

// of returns the measure for one of several outputs or columns.
func (m Measure) of(part string) Measure {
	return Measure{part + "_" + m.Name, part + ": " + m.Title, m.Scale}
}
