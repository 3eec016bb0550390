package diagnose

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/train/report"
)

// A first night learns a bad period, since sound ones after it repair the model. This file decides whether there have
// been such periods. Good scores do not prove that: a model that has learned inverted labels scores further inverted
// labels well, and sound ones badly.
//
//	labels   sound   inverted   inverted   sound   sound
//	scores   good    bad        good       bad     good
//	fault            begins     goes on    turns   has ended

// clearlyMore is the factor from which two losses differ by more than chance.
const clearlyMore = 1.2

// A fault is a series of periods that begins with a bad one, and that no sound period has ended.
type fault struct {
	first   report.Period
	problem string          // of the first period
	usual   []report.Period // the periods before the first, with which all of the series are compared

	isLearnable bool // a model may come to score its rows well
	hasTurned   bool // its rows have changed again, presumably back to the usual ones
}

// A FirstNight has learned all periods of a log but the last.
type FirstNight struct {
	Learned []report.Period
	// TrainingLosses has the mean loss while a period was learned, by its number. It lacks the periods of an
	// interrupted night that this one continues. Each bad period after one of those then counts as a turn.
	TrainingLosses map[int]float64

	Scalars    []string // the names of the scores
	Unselected float64  // as for [MaySelectNone]
}

// CheckEnd is [CheckPeriod] for the night's last period. It also returns an error if no sound period has followed an
// earlier bad one.
func (n FirstNight) CheckEnd(last report.Period, times string) error {
	all := append(slices.Clip(n.Learned), last)
	f := n.openFault(all)
	if f == nil {
		return CheckPeriod(last, times, n.Learned, n.Scalars)
	}
	i := slices.IndexFunc(all, func(p report.Period) bool { return p.Number == f.first.Number })
	since := []string{joinTimes(firstFaultyTime(all, i, n.Scalars), "..", last.LastGroup)}
	if f.first.Number == last.Number {
		return CheckPeriod(last, since[0], n.Learned, n.Scalars)
	}
	const text = "period %d, %s, %s, and the later periods do not show that the fault has ended. " +
		"The night stops, since its model may be harmed. Correct the faulty rows, or exclude their times: " +
		"for all since then, add %s to periods in the job. To learn them as they are, add %s. Then repeat the command"
	exclude, accept := advice.Set("exclude", since), advice.Set("accept", since)
	return fmt.Errorf(text, f.first.Number, PeriodTimes(f.first), f.problem, exclude, accept)
}

// Harm describes the first period of a fault that the learned periods end in, or returns "".
func (n FirstNight) Harm() string {
	f := n.openFault(n.Learned)
	if f == nil || f.first.Samples < fewestToJudge {
		return ""
	}
	return fmt.Sprintf("period %d, %s, which %s", f.first.Number, PeriodTimes(f.first), f.problem)
}

// openFault returns the fault that some periods end in, or nil.
func (n FirstNight) openFault(all []report.Period) *fault {
	var f *fault
	for i, p := range all {
		switch {
		case p.Accepted:
			f = nil
		case hasNoneSelected(p, n.Unselected):
		case f == nil:
			f = newFault(p, all[:i], n.Scalars)
		case f.endsWith(p, all[i-1], n.TrainingLosses[all[i-1].Number], n.Scalars):
			f = nil
		}
	}
	return f
}

// newFault returns the fault that a period begins, or nil if the period is not bad.
func newFault(p report.Period, learned []report.Period, scalars []string) *fault {
	usual, _ := usualPeriods(learned, scalars)
	problem := problemOf(p, usual, scalars)
	if problem == "" {
		return nil
	}
	f := &fault{first: p, problem: problem, usual: usual}
	f.isLearnable = f.contradictsModel(p, scalars)
	return f
}

// contradictsModel reports whether the targets of a bad period may follow another rule than the usual ones. Missing
// labels and rows follow none.
func (f *fault) contradictsModel(p report.Period, scalars []string) bool {
	hasHighLoss := lowest("loss", scalars, p) > worseLoss*lowest("loss", scalars, f.usual...)
	return p.Samples >= fewestToJudge && (hasHighLoss || lowest("auc", scalars, p) < invertedAUC)
}

// isBad reports whether a period is bad in comparison with the usual ones. If those have a loss near 0, a repaired
// model needs long to reach it again, so a small share of the first period's loss counts as usual.
func (f *fault) isBad(p report.Period, scalars []string) bool {
	const share = 0.01
	loss, usualLoss := lowest("loss", scalars, p), lowest("loss", scalars, f.usual...)
	if loss > usualLoss && loss < share*lowest("loss", scalars, f.first) {
		p.Scores = slices.Clone(p.Scores)
		p.Scores[slices.Index(scalars, "loss")] = report.Number(usualLoss)
	}
	return problemOf(p, f.usual, scalars) != ""
}

// endsWith adds a period to the fault, and reports whether that period ends it. before is the period before p, and
// learnedLoss its training loss.
func (f *fault) endsWith(p, before report.Period, learnedLoss float64, scalars []string) bool {
	loss := lowest("loss", scalars, p)
	lacksRanking := slices.Contains(scalars, "auc") && !(lowest("auc", scalars, p) > informativeAUC) // true for NaN
	isLastingChange := p.Number-f.first.Number >= comparedPeriods && p.Samples > 0 && !lacksRanking
	switch {
	case isLastingChange:
		return true
	case f.isBad(p, scalars):
		f.isLearnable = f.isLearnable || f.contradictsModel(p, scalars)
		if before.Samples > 0 && loss > clearlyMore*learnedLoss {
			f.hasTurned = !f.hasTurned
		}
		return false
	case p.Samples < fewestToJudge:
		return len(f.usual) == 0 && p.Samples > 0 // in a log of small periods, only one without rows is bad
	}
	// A model learns fastest at first. If p is like the period before it, the mean loss during that period is
	// therefore at most halfway between their scores.
	isUnlikeBefore := 2*learnedLoss > lowest("loss", scalars, before)+float64(clearlyMore*loss)
	return !f.isLearnable || f.hasTurned || isUnlikeBefore && f.isBad(before, scalars)
}
