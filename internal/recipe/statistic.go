package recipe

import (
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
}

// enoughToResample is the number of records below which the intervals of a bootstrap are much too narrow.
const enoughToResample = 20

// addStatistics adds the statistics to a card. If base is not nil, it adds those that both models have.
func (s *Results) addStatistics(card *scorecard.Card, base *Results) {
	if s.Statistics == nil {
		return
	}
	own := s.bootstrap()
	theirs := own
	if base != nil {
		theirs = base.bootstrap()
	}
	few := len(s.Records) < enoughToResample
	if few {
		card.Notes = append(card.Notes, fmt.Sprintf("with fewer than %d records, the intervals may be too narrow", enoughToResample))
	}
	for _, statistic := range s.Statistics {
		a, b := own[statistic.Name], theirs[statistic.Name]
		if b == nil {
			continue
		}
		differences := a.Minus(b)
		d := differences.Interval()
		if math.IsNaN(d.High) {
			card.Notes = append(card.Notes, statistic.Title+" is not shown: it is undefined on these records")
			continue
		}
		score := scorecard.Score{Name: statistic.Name, Title: statistic.Title, Records: len(s.Records) - card.Unequal, Tuned: s.estimate(statistic.Name, a)}
		trivial := make(confidence.Replicates, len(a))
		if statistic.Trivial != nil {
			trivial = confidence.Bootstrap(len(s.Records), statistic.Trivial)[0]
		}
		score.Baseline = &scorecard.Baseline{Value: trivial[0], Verdict: resampledVerdict(a.Minus(trivial), few)}
		if base != nil {
			score.Base, score.Difference = new(base.estimate(statistic.Name, b)), new(scorecard.Estimate(d))
			score.Verdict = resampledVerdict(differences, few)
		}
		card.Scores = append(card.Scores, score)
	}
}

// estimate returns the value and the interval of the named statistic, given its replicates.
func (s *Results) estimate(name string, r confidence.Replicates) scorecard.Estimate {
	for _, statistic := range s.Statistics {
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

// bootstrap returns the replicates of the statistics by name.
func (s *Results) bootstrap() map[string]confidence.Replicates {
	var all []func([]int) float64
	for _, statistic := range s.Statistics {
		all = append(all, statistic.Of)
	}
	byName := map[string]confidence.Replicates{}
	for k, r := range confidence.Bootstrap(len(s.Records), all...) {
		byName[s.Statistics[k].Name] = r
	}
	return byName
}
