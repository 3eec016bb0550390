package recipe

import (
	"testing"

	"github.com/dlnode/dlnode/internal/format/scorecard"
)

func TestARemarkOnTheBaselineNamesItsScoreIfAnotherIsClearlyBetter(t *testing.T) {
	for _, c := range []struct {
		first, second scorecard.Verdict
		want          string
	}{
		{scorecard.Better, scorecard.Better, ""},
		{scorecard.Chance, scorecard.Chance, "; the model is ahead, but that may be chance"},
		{scorecard.Chance, scorecard.Better, "; in exact match, the model is ahead, but that may be chance"},
	} {
		got := baselineNote("constant", []scorecard.Score{
			{Title: "exact match", Records: 50, Tuned: scorecard.Estimate{Value: 0.04}, Baseline: &scorecard.Baseline{Verdict: c.first}},
			{Title: "ROUGE-L", Records: 50, Tuned: scorecard.Estimate{Value: 0.55}, Baseline: &scorecard.Baseline{Value: 0.12, Verdict: c.second}},
		}, true)
		if want := "baseline (constant): exact match 0, ROUGE-L 0.12" + c.want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
