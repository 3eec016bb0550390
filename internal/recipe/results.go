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

// Card returns the statistics, and the mean of each measure that applies to some record. base has the results of another model for the same
// records, or is nil. A record counts in a mean only if both models have a value for it.
func (s *Results) Card(base *Results) *scorecard.Card {
	card := &scorecard.Card{Records: len(s.Records), Documents: s.Documents, Scores: []scorecard.Score{}}
	other := cmp.Or(base, s)
	var pairs [][2]*RecordResult
	var thinking, baseThinking int
	for i := range s.Records {
		a, b := &s.Records[i], &other.Records[i]
		if a.Truncated || b.Truncated || a.Turn != b.Turn {
			card.Truncated++
			continue
		}
		pairs = append(pairs, [2]*RecordResult{a, b})
		if a.Cut {
			card.Cut++
		}
		if b.Cut && base != nil {
			card.BaseCut++
		}
		if a.Thinking {
			thinking++
		}
		if b.Thinking && base != nil {
			baseThinking++
		}
	}
	if base == nil {
		card.Notes = unfinishedNotes("", card.Cut, thinking)
	} else {
		card.Notes = unfinishedNotes(cmp.Or(base.Model, "other model")+": ", card.BaseCut, baseThinking)
		card.Notes = append(card.Notes, unfinishedNotes("this model: ", card.Cut, thinking)...)
	}
	card.Notes = append(card.Notes, recordNotes(card)...)
	s.addStatistics(card, base)
	for k, m := range s.Measures {
		var own, theirs []float64
		for _, p := range pairs {
			if a, b := p[0].Values[k], p[1].Values[k]; !math.IsNaN(a + b) {
				own = append(own, a)
				theirs = append(theirs, b)
			}
		}
		if own == nil {
			continue
		}
		score := m.compare(own, theirs)
		if math.IsNaN(score.Tuned.High + score.Base.High) {
			card.Notes = append(card.Notes, m.Title+" is not shown: it needs at least two records, and finite predictions")
			continue
		}
		if base == nil {
			score.Base, score.Difference, score.Verdict = nil, nil, ""
		}
		card.Scores = append(card.Scores, score)
	}
	return card
}

// unfinishedNotes describes the answers of one model that did not end. Each note begins with prefix, which names the model.
func unfinishedNotes(prefix string, cut, thinking int) (notes []string) {
	add := func(n int, what string) {
		if n == 1 {
			notes = append(notes, fmt.Sprintf("%s1 answer was %s", prefix, what))
		} else if n > 1 {
			notes = append(notes, fmt.Sprintf("%s%d answers were %s", prefix, n, what))
		}
	}
	add(cut, fmt.Sprintf("cut at the length limit (twice the expected length plus %d tokens)", AnswerLimit(0)))
	add(thinking, "scored as empty for stopping inside <think>")
	return notes
}

// recordNotes returns the notes that apply to both models.
func recordNotes(c *scorecard.Card) (notes []string) {
	if c.Documents > 0 {
		notes = append(notes, fmt.Sprintf("documents searched for each query: %d", c.Documents))
	}
	if c.Truncated > 0 {
		notes = append(notes, fmt.Sprintf("chats that are not scored, because sequence_length cuts their expected answer: %d", c.Truncated))
	}
	return notes
}

// compare returns the score for the values of two models on the same records.
func (m Measure) compare(own, base []float64) scorecard.Score {
	differences := make([]float64, len(own))
	for i := range own {
		differences[i] = own[i] - base[i]
	}
	d := m.Scale.difference(differences)
	s := scorecard.Score{
		Name: m.Name, Title: m.Title, Records: len(own),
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

// Join adds the results of one of several outputs, which has the same records.
func (s *Results) Join(output string, part *Results) {
	for _, m := range part.Measures {
		s.Measures = append(s.Measures, m.of(output))
	}
	for _, statistic := range part.Statistics {
		s.Statistics = append(s.Statistics, Statistic{output + "_" + statistic.Name, output + ": " + statistic.Title, statistic.Of})
	}
	join := func(before, answer string) string { return strings.TrimPrefix(before+", "+output+": "+answer, ", ") }
	for i, p := range part.Records {
		m := s.Records[i]
		s.Records[i] = RecordResult{Input: p.Input, Expected: join(m.Expected, p.Expected), Given: join(m.Given, p.Given), Values: append(m.Values, p.Values...)}
	}
}

// of returns the measure for one of several outputs or columns.
func (m Measure) of(part string) Measure {
	return Measure{part + "_" + m.Name, part + ": " + m.Title, m.Scale}
}
