package diagnose

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/train/report"
)

// A period may have several days, and the sound ones then hide a bad one in its scores. No later period repairs what
// the last one teaches, so this file judges its parts, which are called spans.

// CheckSpans returns an error if some spans of a period score far worse than the periods that were learned before it.
func CheckSpans(period report.Period, spans, learned []report.Period, scalars []string) error {
	usual, _ := usualPeriods(learned, scalars)
	var first string
	var times []string
	for _, span := range spans {
		if fault := faultOfSpan(span, usual, scalars); fault != "" {
			if times == nil {
				first = fmt.Sprintf("%s score far worse than the periods before it: %s", PeriodTimes(span), fault)
			}
			times = append(times, joinTimes(span.From, "..", span.LastGroup))
		}
	}
	if times == nil {
		return nil
	}
	const text = "in period %d, the rows of %s. The period is not learned, and the model stays as it was. If these " +
		"rows are faulty, correct them, or add %s to periods in the job. To learn them as they are, add %s. " +
		"Then repeat the command"
	return fmt.Errorf(text, period.Number, first, advice.Set("exclude", times), advice.Set("accept", times))
}

// faultOfSpan is like findFault, but needs more evidence, since a span has fewer rows than a period, and may be an
// unusual day of the week.
func faultOfSpan(span report.Period, usual []report.Period, scalars []string) string {
	const worseFactor, leastLossSum, standardErrors = 3, 100, 4
	rows, loss, usualLoss := float64(span.Samples), lowest("loss", scalars, span), lowest("loss", scalars, usual...)
	if rows < fewestToJudge || len(usual) == 0 || math.IsNaN(loss) { // a span without valid rows has no loss
		return ""
	}
	isAlike := func(p report.Period) bool { return !(loss > worseFactor*lowest("loss", scalars, p)) }
	if rows*loss > leastLossSum && !slices.ContainsFunc(usual, isAlike) {
		return fmt.Sprintf("loss %.4f instead of about %.4f", loss, usualLoss)
	}
	// The sum of a cross-entropy is about six times the number of rows of a rare class, or less. With m such rows,
	// the variance of an AUC is about 1/(12m).
	lossSum := rows * usualLoss
	drop := lowest("auc", scalars, usual...) - lowest("auc", scalars, span) // NaN for one class
	isChance := drop < standardErrors*math.Sqrt(0.5/lossSum) && !hasLowLoss(span, usual, scalars)
	if lossSum < leastLossSum || isChance || !slices.Contains(scalars, "auc") {
		return ""
	}
	return findFault(span, usual, scalars)
}

// firstFaultyTime returns the time from which rows should be excluded if period i is the first bad one. A fault seldom
// begins with a period, so that is the start of the period before it if that has several times and unusual scores.
func firstFaultyTime(all []report.Period, i int, scalars []string) string {
	const margin = 0.02
	if i == 0 || all[i-1].From == all[i-1].LastGroup || all[i-1].Accepted {
		return all[i].From
	}
	before := all[i-1]
	usual, _ := usualPeriods(all[:i-1], scalars)
	isAlike := func(p report.Period) bool {
		loss, usualLoss := lowest("loss", scalars, before), lowest("loss", scalars, p)
		hasLowAUC := lowest("auc", scalars, before) < lowest("auc", scalars, p)-margin
		return !hasLowAUC && loss < (1+2*margin)*usualLoss
	}
	if len(usual) == 0 || slices.ContainsFunc(usual, isAlike) {
		return all[i].From
	}
	return before.From
}
