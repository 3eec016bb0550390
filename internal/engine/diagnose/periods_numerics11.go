package diagnose

import "github.com/dlnode/dlnode/train/report"

// periodWarningsOfNumerics11 is [PeriodWarnings] for the versions that learn all bad periods. It judges only by
// compareScores, and also repeats the warnings on the last few periods of earlier nights. If bad scores continue, the
// data has changed for good, and they count as usual.
func periodWarningsOfNumerics11(all []report.Period, first int, scalars []string) (warnings []string) {
	first -= comparedPeriods - 1
	var usual []report.Period
	bad := 0 // periods in a row
	for _, p := range scoredPeriods(all) {
		if p.Samples < fewestToJudge {
			continue
		}
		worse := compareScores(p, usual[max(0, len(usual)-comparedPeriods):], scalars)
		bad++
		if worse == "" {
			bad = 0
		}
		if bad == 0 || bad > mostBadInARow {
			usual = append(usual, p)
		}
		if bad == 1 && p.Number >= first && !p.Accepted {
			warnings = append(warnings, periodWarning(p, scoresFarWorse+worse))
		}
	}
	return warnings
}
