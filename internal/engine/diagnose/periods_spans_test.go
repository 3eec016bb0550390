package diagnose

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

func TestASpanIsBadOnlyWithClearEvidence(t *testing.T) {
	type scores = [2]report.Number // the loss and the AUC
	nan := report.Number(math.NaN())
	for name, c := range map[string]struct {
		usual, span scores
		isBad       bool
	}{
		"sound":                {scores{0.52, 0.73}, scores{0.55, 0.7}, false},
		"one class":            {scores{0.52, 0.73}, scores{0.36, nan}, true},
		"inverted":             {scores{0.52, 0.73}, scores{1.3, 0.27}, true},
		"random labels":        {scores{0.52, 0.73}, scores{0.66, 0.5}, true},
		"a weak ranking":       {scores{0.52, 0.58}, scores{0.53, 0.5}, false},
		"a rare class is gone": {scores{0.01, 0.73}, scores{0.001, nan}, false},
		"no valid rows":        {scores{0.52, 0.73}, scores{nan, nan}, false},
		"another unit":         {scores{0.2, nan}, scores{900, nan}, true},
	} {
		learned := periodsWith(3000, slices.Repeat([][2]report.Number{c.usual}, 4)...)
		span := report.Period{From: "9", To: "9", LastGroup: "9", Samples: 640, Scores: c.span[:]}
		err := CheckSpans(report.Period{Number: 5}, []report.Period{span}, learned, []string{"loss", "auc"})
		if (err != nil) != c.isBad {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestTheAdviceCoversAPeriodInWhichTheFaultHasBegun(t *testing.T) {
	good, flipped := [2]report.Number{0.52, 0.73}, [2]report.Number{1.3, 0.27}
	for before, want := range map[[2]report.Number]string{good: "13..15", {0.75, 0.6}: "10..15"} {
		all := periodsWith(3000, good, good, good, before, flipped)
		for i := range all {
			all[i].From, all[i].LastGroup = strconv.Itoa(3*i+1), strconv.Itoa(3*i+3)
		}
		night := FirstNight{Learned: all[:4], Scalars: []string{"loss", "auc"}}
		if err := night.CheckEnd(all[4], "13..15"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("after the scores %v, the error is %v, want %s", before, err, want)
		}
	}
}
