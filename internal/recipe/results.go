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

// Card returns the statistics, and the mean of each measure that applies to some record. base has the results of another model for the same
// records, or is nil. A record counts in a mean only if both models have a value for it.
func (s *Results) Card(base *Results) *scorecard.Card {
	card := &scorecard.Card{Baseline: s.Baseline, Records: len(s.Records), Documents: s.Documents, Excluded: s.excluded, Scores: []scorecard.Score{}}
	other := cmp.Or(base, s)
	var own, theirs []*RecordResult
	for i := range s.Records {
		if a, b := &s.Records[i], &other.Records[i]; a.Truncated || b.Truncated || a.Turn != b.Turn {
			card.Truncated++
		} else {
			own, theirs = append(own, a), append(theirs, b)
		}
	}
	prefix := ""
	if base != nil {
		counts := countAnswers(theirs)
		card.BaseCut, card.BaseCalls, prefix = counts.cut, counts.calls, "this model: "
		card.Notes = append(counts.notes(base.name()+": "), entityNotes(base.name()+": ", card.BaseUntagged, card.BaseUnjudged)...)
	}
	counts := countAnswers(own)
	card.Cut, card.Calls = counts.cut, counts.calls
	card.Notes = slices.Concat(card.Notes, counts.notes(prefix), entityNotes(prefix, card.Untagged, card.Unjudged), recordNotes(card))
	s.addStatistics(card, base)
	for k, m := range s.Measures {
		m.addScore(card, k, own, theirs)
	}
	s.addBinaryScores(card, base)
	s.conclude(card, base)
	return card
}

func (s *Results) name() string { return cmp.Or(s.Model, "other model") }

// addScore adds the score of measure k to a card, if it applies to some of the records of two models.
func (m Measure) addScore(card *scorecard.Card, k int, own, theirs []*RecordResult) {
	var values, others, trivial []float64
	for i, r := range own {
		if a, b := r.Values[k], theirs[i].Values[k]; !math.IsNaN(a + b) {
			values, others = append(values, a), append(others, b)
			if r.Trivial != nil && !math.IsNaN(r.Trivial[k]) {
				trivial = append(trivial, r.Trivial[k])
			}
		}
	}
	if values != nil {
		m.addMean(card, values, others, trivial)
	}
}

// addMean adds the score for the values of two models to a card. The score has a baseline if trivial is complete.
func (m Measure) addMean(card *scorecard.Card, values, others, trivial []float64) {
	score := m.compare(values, others)
	if math.IsNaN(score.Tuned.High + score.Base.High) {
		card.Notes = append(card.Notes, m.Title+" is not shown: it needs at least two records, and finite predictions")
		return
	}
	if len(trivial) == len(values) {
		if b := m.compare(values, trivial); !math.IsNaN(b.Base.High) {
			score.Baseline = &scorecard.Baseline{Value: b.Base.Value, Verdict: b.Verdict}
		}
	}
	card.Scores = append(card.Scores, score)
}

// conclude completes the verdicts of a card, and describes the baseline.
func (s *Results) conclude(card *scorecard.Card, base *Results) {
	unequal := base != nil && base.Documents != s.Documents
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
	if note := baselineNote(card); note != "" {
		card.Notes = slices.Insert(card.Notes, 0, note)
	}
}

// compare returns the score for the values of two models on the same records.
func (m Measure) compare(own, base []float64) scorecard.Score {
	differences := make([]float64, len(own))
	for i := range own {
		differences[i] = own[i] - base[i]
	}
	d := m.Scale.difference(differences)
	s := scorecard.Score{
		Name: m.Name, Title: m.Title, Records: len(own), IsError: m.Scale == Error,
		Tuned: scorecard.Estimate(m.Scale.mean(own)), Base: new(scorecard.Estimate(m.Scale.mean(base))), Difference: new(scorecard.Estimate(d)),
	}
	s.Verdict = verdict(slices.Equal(own, base), d.Low <= 0 && d.High >= 0, m.Scale.shortfall(s.Tuned.Value) < m.Scale.shortfall(s.Base.Value))
	return s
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

func (s Scale) mean(values []float64) confidence.Interval {
	switch s {
	case Binary:
		return confidence.Proportion(occurrences(values, 1), len(values))
	case Fraction:
		return confidence.CautiousMean(values, 0, 1).Within(0, 1)
	}
	return confidence.Mean(values).Within(min(0, slices.Min(values)), math.Inf(1)) // a custom loss may be negative
}

func (s Scale) difference(values []float64) confidence.Interval {
	switch s {
	case Binary:
		return confidence.PairedProportions(occurrences(values, 1), occurrences(values, -1), len(values))
	case Fraction:
		return confidence.CautiousMean(values, -1, 1).Within(-1, 1)
	}
	largest := max(slices.Max(values), -slices.Min(values))
	return confidence.CautiousMean(values, -largest, largest)
}

// shortfall returns how far a value is from the best one.
func (s Scale) shortfall(value float64) float64 {
	if s == Error {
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

// Join adds the results of one output of a model with several outputs. part must have the same records as s.
func (s *Results) Join(output string, part *Results) {
	for _, m := range part.Measures {
		s.Measures = append(s.Measures, m.of(output))
	}
	for _, statistic := range part.Statistics {
		statistic.Name, statistic.Title = output+"_"+statistic.Name, output+": "+statistic.Title
		s.Statistics = append(s.Statistics, statistic)
	}
	for _, b := range part.binary {
		b.output = output
		s.binary = append(s.binary, b)
	}
	join := func(before, answer string) string { return strings.TrimPrefix(before+", "+output+": "+answer, ", ") }
	if part.Baseline != "" {
		s.Baseline = join(s.Baseline, part.Baseline)
	}
	none := slices.Repeat([]float64{math.NaN()}, len(part.Measures))
	for i, p := range part.Records {
		m := s.Records[i]
		if p.Trivial == nil {
			p.Trivial = none
		}
		s.Records[i] = RecordResult{
			Input: p.Input, Expected: join(m.Expected, p.Expected), Given: join(m.Given, p.Given),
			Values: append(m.Values, p.Values...), Trivial: append(m.Trivial, p.Trivial...),
		}
	}
}

// of returns the measure for one of several outputs or columns.
func (m Measure) of(part string) Measure {
	return Measure{part + "_" + m.Name, part + ": " + m.Title, m.Scale}
}
