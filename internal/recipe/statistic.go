package recipe

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// A Statistic is a score that is not a mean over the records, such as an F1 score or a correlation. Higher is better.
// Its interval and its verdict come from a paired bootstrap.
type Statistic struct {
	Name, Title string // as in scorecard.Score
	// Of returns the score if record i of the results occurred counts[i] times, or NaN if it is undefined. It is called a thousand times.
	Of func(counts []int) float64
	// Trivial is Of for the baseline. If it is nil, the baseline has 0.
	Trivial func(counts []int) float64
	// Interval, if it is set, replaces the interval of the bootstrap.
	Interval *confidence.Interval
	// Blocks, if it is set, is the length of counts, whose elements are then for blocks of consecutive records.
	Blocks int
	// Weighted returns the statistic for records with weights. If it is nil, the statistic has no weighted form.
	Weighted func(confidence.Weights) Statistic
}

// enoughToResample is the number of records below which the intervals of a bootstrap are much too narrow.
const enoughToResample = 20

// addStatistics adds the statistics that both models have to a card.
func (t tally) addStatistics(card *scorecard.Card) {
	statistics, others, records := t.statisticsOf(t.own), t.statisticsOf(t.base), len(t.own.Records)
	if statistics == nil {
		return
	}
	own := bootstrap(statistics, records)
	theirs := own
	if t.base != nil {
		theirs = bootstrap(others, records)
	}
	few := records < enoughToResample
	if few {
		const text = "with fewer than %d records, the intervals may be too narrow"
		card.Notes = append(card.Notes, fmt.Sprintf(text, enoughToResample))
	}
	for _, statistic := range statistics {
		a, b := own[statistic.Name], theirs[statistic.Name]
		if b == nil {
			continue
		}
		m, differences := t.named(Measure{Name: statistic.Name, Title: statistic.Title}), a.Minus(b)
		d := differences.Interval()
		if math.IsNaN(d.High) {
			card.Notes = append(card.Notes, m.Title+" is not shown: it is undefined on these records")
			continue
		}
		score := scorecard.Score{Name: m.Name, Title: m.Title, Records: records - card.Unequal}
		score.Tuned = estimate(statistics, statistic.Name, a)
		trivial := make(confidence.Replicates, len(a))
		if statistic.Trivial != nil {
			trivial = confidence.Bootstrap(cmp.Or(statistic.Blocks, records), statistic.Trivial)[0]
		}
		score.Baseline = &scorecard.Baseline{Value: trivial[0], Verdict: resampledVerdict(a.Minus(trivial), few)}
		if t.base != nil {
			score.Base, score.Difference = new(estimate(others, statistic.Name, b)), new(scorecard.Estimate(d))
			score.Verdict = resampledVerdict(differences, few)
		}
		card.Scores = append(card.Scores, score)
	}
}

// statisticsOf returns the statistics of a model with the weights of the tally. s may be nil.
func (t tally) statisticsOf(s *Results) (all []Statistic) {
	switch {
	case s == nil:
		return nil
	case t.weights == nil:
		return s.Statistics
	}
	for _, statistic := range s.Statistics {
		if statistic.Weighted != nil {
			weighted := statistic.Weighted(t.weights)
			weighted.Name, weighted.Title = statistic.Name, statistic.Title // Join has changed them
			all = append(all, weighted)
		}
	}
	return all
}

// estimate returns the value and the interval of the named statistic, given its replicates.
func estimate(all []Statistic, name string, r confidence.Replicates) scorecard.Estimate {
	for _, statistic := range all {
		if statistic.Name == name && statistic.Interval != nil {
			return scorecard.Estimate(*statistic.Interval)
		}
	}
	return scorecard.Estimate(r.Interval())
}

// resampledVerdict interprets the replicates of a difference. With few records, any difference may be chance.
func resampledVerdict(differences confidence.Replicates, few bool) scorecard.Verdict {
	same, d := !slices.ContainsFunc(differences, func(v float64) bool { return math.Abs(v) > 0 }), differences.Interval()
	return verdict(same, few || d.Low <= 0 && d.High >= 0, d.Value > 0)
}

// bootstrap returns the replicates of the statistics of some records, by name.
func bootstrap(statistics []Statistic, records int) map[string]confidence.Replicates {
	byName := map[string]confidence.Replicates{}
	for _, s := range statistics {
		byName[s.Name] = confidence.Bootstrap(cmp.Or(s.Blocks, records), s.Of)[0]
	}
	return byName
}
