package diagnose

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/train/report"
)

// This file judges the scores of a run with periods. The first period was scored by the initial weights, so it never
// counts.

const (
	finalRows        = 100_000 // the final scores are those of so many periods as have that many rows
	countedRows      = 50_000  // of one period, since no more are scored
	comparedPeriods  = 10      // with which a period is compared
	mostBadInARow    = 3
	fewestCompared   = 2
	fewestToJudge    = 500 // scored samples of a period
	worseLoss        = 1.5 // times the usual loss is far worse
	informativeAUC   = 0.55
	invertedAUC      = 0.4
	keptShareOfAUC   = 0.25 // of the usual AUC's distance from chance; less is far worse
	chanceOfRankings = 0.5
)

// scoredPeriods returns the periods whose scores say something about a trained model.
func scoredPeriods(all []report.Period) []report.Period {
	return slices.DeleteFunc(slices.Clone(all), func(p report.Period) bool { return p.Number == 1 || p.Samples == 0 })
}

// LastPeriods returns the periods that give the final scores, and the means of their scores, which are weighted by the
// scored samples. Both are nil if no period was scored by a trained model.
func LastPeriods(all []report.Period) (last []report.Period, means []report.Number) {
	last = scoredPeriods(all)
	first, rows := len(last), 0
	for ; first > 0 && rows < finalRows; first-- {
		rows += min(last[first-1].Rows, countedRows) // unlike Samples, this is the same for all trials of a search
	}
	if last = last[first:]; len(last) == 0 {
		return nil, nil
	}
	for i := range last[0].Scores {
		var sum, weight float64
		for _, p := range last {
			if i < len(p.Scores) && !math.IsNaN(float64(p.Scores[i])) {
				sum, weight = sum+float64(float64(p.Scores[i])*float64(p.Samples)), weight+float64(p.Samples)
			}
		}
		means = append(means, report.Number(sum/weight))
	}
	return last, means
}

// PeriodWarnings warns of the learned periods that [CheckPeriod] rejects. It covers the periods from the number first
// on, before which there is still a checkpoint. scalars has the names of the scores, and unselected is as for
// [MaySelectNone].
//
// It does not name a period whose rows may be sound, since the model that has scored them had just learned a bad one.
func PeriodWarnings(all []report.Period, first int, scalars []string, unselected float64) []string {
	var warnings []string
	for i, p := range all {
		if p.Number < first || p.Accepted || hasNoneSelected(p, unselected) {
			continue
		}
		if problem, isHarm := judgePeriod(p, all[:i], scalars); problem != "" && !isHarm {
			warnings = append(warnings, periodWarning(p, problem))
		}
	}
	return warnings
}

func periodWarning(p report.Period, problem string) string {
	const text = "period %d, %s, %s. If its rows are faulty, add %s to periods in the job, and repeat the command: " +
		"it then continues from the model before them"
	exclude := advice.Set("exclude", []string{joinTimes(p.From, "..", p.LastGroup)})
	return fmt.Sprintf(text, p.Number, PeriodTimes(p), problem, exclude)
}

// MaySelectNone reports whether where may by chance select none of some rows, if it leaves out a share of all.
// A period without valid rows is then not bad.
func MaySelectNone(rows int, unselected float64) bool {
	const fewestSelected = 20
	return unselected > 0 && float64(rows)*(1-unselected) < fewestSelected
}

// hasNoneSelected reports whether a period has no scored samples, and [MaySelectNone] explains that.
func hasNoneSelected(p report.Period, unselected float64) bool {
	fewestScored := min(p.Rows, countedRows) / 2 // only full steps are scored
	return p.Samples == 0 && MaySelectNone(fewestScored, unselected)
}

// CheckPeriod returns an error if a period has no valid rows, or scores far worse than those that were learned before
// it. times are those of its new rows, as in a job.
func CheckPeriod(p report.Period, times string, learned []report.Period, scalars []string) error {
	problem, _ := judgePeriod(p, learned, scalars)
	if problem == "" {
		return nil
	}
	const text = "period %d, %s, %s. It is not learned, and the model stays as it was. If its rows are faulty, " +
		"correct them, or add %s to periods in the job. To learn them as they are, add %s. Then repeat the command"
	list := []string{times}
	return fmt.Errorf(text, p.Number, PeriodTimes(p), problem, advice.Set("exclude", list), advice.Set("accept", list))
}

// problemOf returns what is wrong with a period in comparison with the usual ones, or "".
func problemOf(p report.Period, usual []report.Period, scalars []string) string {
	worse := findFault(p, usual, scalars)
	switch {
	case p.Samples == 0:
		return "has no valid rows"
	case p.Samples < fewestToJudge && lacksValidRows(p, usual):
		return "has almost no valid rows"
	case p.Samples < fewestToJudge || worse == "":
		return ""
	}
	return "scores far worse than the periods before it: " + worse
}

// judgePeriod is like problemOf, and adds a likely cause. isHarm says that the rows may be sound, since the model that
// has scored them had just learned another bad period.
func judgePeriod(p report.Period, learned []report.Period, scalars []string) (problem string, isHarm bool) {
	usual, bad := usualPeriods(learned, scalars)
	if problem = problemOf(p, usual, scalars); problem == "" || p.Samples < fewestToJudge {
		return problem, false
	}
	if bad != nil {
		problem += fmt.Sprintf(" (the cause may be %s, which was learned with bad scores)", PeriodTimes(bad[0]))
	} else if last := len(usual) - 1; hasLowLoss(usual[last], usual[:last], scalars) {
		problem += fmt.Sprintf(" (the cause may be %s, whose loss was unusually low)", PeriodTimes(usual[last]))
	}
	hasOneClass := slices.Contains(scalars, "auc") && math.IsNaN(lowest("auc", scalars, p))
	return problem, bad != nil && !hasOneClass && !hasLowLoss(p, usual, scalars) // no harm has these effects
}

// usualPeriods returns the periods with which the next one is compared, and the bad ones since the last of those.
// A bad period that is accepted, or that follows several others, marks a change: those before it no longer count.
func usualPeriods(learned []report.Period, scalars []string) (usual, bad []report.Period) {
	for _, p := range scoredPeriods(learned) {
		switch {
		case p.Samples < fewestToJudge:
			if p.Accepted && lacksValidRows(p, usual) {
				usual, bad = nil, nil
			}
		case findFault(p, usual, scalars) == "":
			usual, bad = append(usual[max(0, len(usual)-comparedPeriods+1):], p), nil
		case p.Accepted || len(bad) == mostBadInARow:
			usual, bad = append(bad, p), nil
		default:
			bad = append(bad, p)
		}
	}
	return usual, bad
}

const oneClass = "all of its scored rows have the same class"

// findFault is like compareScores, and also finds two faults that it misses. An outage that leaves a few positive
// labels lowers the loss and keeps the AUC, but the area under the precision-recall curve falls with their rate.
// Inverted labels show even when there are too few periods to compare with, as at the beginning of a log or right after
// an acceptance. At the beginning, so does the loss of a clear ranking.
func findFault(p report.Period, usual []report.Period, scalars []string) string {
	const keptShareOfArea, informativeArea, clearAUC = 0.1, 0.1, 0.65
	if worse := compareScores(p, usual, scalars); worse != "" || len(usual) == 0 {
		return worse
	}
	area, usualArea := lowest("pr_auc", scalars, p), lowest("pr_auc", scalars, usual...)
	if usualArea > informativeArea && area < keptShareOfArea*usualArea && hasLowLoss(p, usual, scalars) {
		return fmt.Sprintf("pr_auc %.4f instead of at least %.4f, so it has almost no positive labels", area, usualArea)
	}
	auc, usualAUC := lowest("auc", scalars, p), lowest("auc", scalars, usual...)
	isInverted := usualAUC > informativeAUC && auc < invertedAUC
	isLost := len(usual) < fewestCompared && !usual[0].Accepted && usualAUC > clearAUC && !(auc > informativeAUC)
	switch {
	case isLost && math.IsNaN(auc):
		return oneClass
	case isInverted, isLost:
		return fmt.Sprintf("auc %.4f instead of at least %.4f", auc, usualAUC)
	}
	return ""
}

// hasLowLoss reports whether the loss of a period is clearly below those of several others.
func hasLowLoss(p report.Period, others []report.Period, scalars []string) bool {
	const share = 0.8
	return len(others) >= fewestCompared && lowest("loss", scalars, p) < share*lowest("loss", scalars, others...)
}

// lowest returns the lowest value that a score has in some periods, or NaN if it has none.
func lowest(name string, scalars []string, all ...report.Period) float64 {
	i, least := slices.Index(scalars, name), math.NaN()
	for _, p := range all {
		if i >= 0 && i < len(p.Scores) && (math.IsNaN(least) || float64(p.Scores[i]) < least) {
			least = float64(p.Scores[i])
		}
	}
	return least
}

// lacksValidRows reports whether a period has far fewer scored samples for its rows than each of some others.
func lacksValidRows(p report.Period, others []report.Period) bool {
	const factor = 10
	isAlike := func(other report.Period) bool {
		expected := other.Samples * uint64(min(p.Rows, countedRows)) / uint64(max(1, min(other.Rows, countedRows)))
		return expected < max(fewestToJudge, factor*p.Samples)
	}
	return len(others) > 0 && !slices.ContainsFunc(others, isAlike)
}

// WeightedPeriods returns the periods that have weighted scores, with those as their Scores.
func WeightedPeriods(all []report.Period) (weighted []report.Period) {
	for _, p := range all {
		if p.Scores = p.WeightedScores; p.Scores != nil {
			weighted = append(weighted, p)
		}
	}
	return weighted
}

// PeriodTimes returns the time of a period, or its first and its last.
func PeriodTimes(p report.Period) string { return joinTimes(p.From, " to ", p.To) }

func joinTimes(first, separator, last string) string {
	if first == last {
		return first
	}
	return first + separator + last
}

// compareScores describes the first score of a period that is far worse than those of earlier ones, or returns "".
func compareScores(p report.Period, earlier []report.Period, scalars []string) string {
	for i, name := range scalars[:min(len(scalars), len(p.Scores))] {
		var values []float64
		for _, e := range earlier {
			if i < len(e.Scores) && !math.IsNaN(float64(e.Scores[i])) {
				values = append(values, float64(e.Scores[i]))
			}
		}
		if len(values) < fewestCompared {
			continue
		}
		slices.Sort(values)
		own, median := float64(p.Scores[i]), values[len(values)/2]
		isWorseLoss := name == "loss" && own > worseLoss*values[len(values)-1]
		keepsRanking := own-chanceOfRankings >= keptShareOfAUC*(median-chanceOfRankings) // false for NaN
		isWorseAUC := name == "auc" && values[0] > informativeAUC && !keepsRanking
		switch {
		case isWorseAUC && math.IsNaN(own):
			return oneClass
		case isWorseLoss, isWorseAUC:
			return fmt.Sprintf("%s %.4f instead of about %.4f", name, own, median)
		}
	}
	return ""
}
