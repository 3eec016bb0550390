package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/train/report"
)

// periodsWith returns periods of a number of scored samples, each with a loss and an AUC.
func periodsWith(samples uint64, scores ...[2]report.Number) (all []report.Period) {
	for i, s := range scores {
		day := strconv.Itoa(10 * (i + 1))
		all = append(all, report.Period{
			Number: i + 1, From: day, To: day, LastGroup: day, Rows: 80_000, Samples: samples, Scores: s[:],
		})
	}
	return all
}

func TestTheFinalScoresAreThoseOfTheLastPeriods(t *testing.T) {
	nan := report.Number(math.NaN())
	all := periodsWith(75_000, [][2]report.Number{{9, 9}, {7, 7}, {1, 0.5}, {5, nan}}...)
	all[3].Samples = 25_000
	if last, means := LastPeriods(all); len(last) != 2 || means[0] != 2 || means[1] != 0.5 {
		t.Errorf("the final scores are %v of %d periods, want [2 0.5] of 2", means, len(last))
	}
	if last, _ := LastPeriods(all[:1]); last != nil {
		t.Error("the first period, which random weights have scored, gives final scores")
	}
}

func TestOnlyARecentAndFarWorsePeriodGetsAWarning(t *testing.T) {
	usual := [][2]report.Number{{0.69, 0.5}, {0.5, 0.7}, {0.52, 0.68}, {0.48, 0.72}}
	for name, c := range map[string]struct {
		scores  [2]report.Number
		samples uint64
		first   int
		want    string
	}{
		"somewhat worse":    {[2]report.Number{0.6, 0.62}, 1000, 1, ""},
		"a high loss":       {[2]report.Number{0.9, 0.7}, 1000, 1, "loss 0.9000 instead of about 0.5000"},
		"shuffled targets":  {[2]report.Number{0.6, 0.51}, 1000, 5, "auc 0.5100 instead of about 0.7000"},
		"few samples":       {[2]report.Number{0.9, 0.5}, 100, 1, ""},
		"of the last night": {[2]report.Number{0.9, 0.5}, 1000, 6, ""},
		"one class":         {[2]report.Number{0.3, report.Number(math.NaN())}, 1000, 5, "the same class"},
	} {
		all := periodsWith(c.samples, append(usual[:4:4], c.scores)...)
		got := strings.Join(PeriodWarnings(all, c.first, []string{"loss", "auc"}, 0), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the warning is %q, want one with %q", name, got, c.want)
		}
	}
}

func TestThePeriodAfterAFaultyOneIsNotBlamed(t *testing.T) {
	scores := [][2]report.Number{{0.69, 0.5}, {0.5, 0.7}, {0.5, 0.7}, {1.4, 0.2}, {1, 0.4}, {0.5, 0.7}}
	got := PeriodWarnings(periodsWith(1000, scores...), 4, []string{"loss", "auc"}, 0)
	if len(got) != 1 || !strings.HasPrefix(got[0], "period 4,") {
		t.Errorf("the warnings are %q, want one of period 4", got)
	}
}

func TestALastingChangeStopsOnlyItsFirstPeriod(t *testing.T) {
	nan := report.Number(math.NaN())
	for _, changed := range [][2]report.Number{{1.2, 0.7}, {0.5, 0.5}, {0.5, nan}} {
		scores := [][2]report.Number{{0.69, 0.5}, {0.5, 0.7}, {0.5, 0.7}, changed, changed, changed, changed, {9, 0.7}}
		all := periodsWith(1000, scores...)
		if CheckPeriod(all[4], "", all[:4], []string{"loss", "auc"}) == nil {
			t.Errorf("a change to %v passes, although its first period was not accepted", changed)
		}
		all[3].Accepted = true
		for i, p := range all {
			err := CheckPeriod(p, p.From, all[:i], []string{"loss", "auc"})
			if (err != nil) != (i == 3 || i == 7) {
				t.Errorf("with a change to %v, period %d has the error %v", changed, p.Number, err)
			}
		}
	}
}

func TestAPeriodWithAlmostNoValidRowsIsBad(t *testing.T) {
	usual := report.Period{Number: 2, Rows: 100_000, Samples: 50_000}
	sparse := report.Period{Number: 3, Rows: 100_000, Samples: 100}
	accepted := sparse
	accepted.Accepted = true
	for name, c := range map[string]struct {
		all   []report.Period
		isBad bool
	}{
		"sparse":              {[]report.Period{usual, sparse}, true},
		"small":               {[]report.Period{usual, {Number: 3, Rows: 150, Samples: 100}}, false},
		"after an acceptance": {[]report.Period{usual, accepted, sparse}, false},
	} {
		last := len(c.all) - 1
		if err := CheckPeriod(c.all[last], "", c.all[:last], nil); (err != nil) != c.isBad {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestAnOutageOrInvertedLabelsStopANight(t *testing.T) {
	type scores = [][2]report.Number
	for _, c := range []struct {
		metric   string
		last     scores
		accepted bool // the first of them
		want     string
	}{
		{"pr_auc", scores{{0.3, 0.02}}, false, "almost no positive labels"},
		{"pr_auc", scores{{0.3, 0.2}}, false, "<nil>"},
		{"pr_auc", scores{{0.3, 0.02}, {0.1, 0.02}, {0.1, 0.02}}, true, "<nil>"},
		{"auc", scores{{0.3, 0.7}, {0.9, 0.7}}, false, "unusually low"},
		{"auc", scores{{1.2, 0.7}, {1.3, 0.3}}, true, "auc 0.3000"},
		{"auc", scores{{1.2, 0.3}, {1.3, 0.3}}, true, "<nil>"},
	} {
		all := periodsWith(1000, append(scores{{0.69, 0.5}, {0.5, 0.7}, {0.5, 0.7}}, c.last...)...)
		all[3].Accepted = c.accepted
		err := CheckPeriod(all[len(all)-1], "", all[:len(all)-1], []string{"loss", c.metric})
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("loss and %s of %v: the error is %v, want %q", c.metric, c.last, err, c.want)
		}
	}
}

func TestAFirstNightWarnsOfWhatStopsALaterOne(t *testing.T) {
	scalars := []string{"loss", "pr_auc"}
	for name, c := range map[string]struct {
		change     func(*report.Period)
		unselected float64
		want       string
	}{
		"sound":          {func(*report.Period) {}, 0, ""},
		"no rows":        {func(p *report.Period) { p.Samples = 0 }, 0, "has no valid rows"},
		"few rows":       {func(p *report.Period) { p.Samples = 100 }, 0, "has almost no valid rows"},
		"an outage":      {func(p *report.Period) { p.Scores = []report.Number{0.1, 0.02} }, 0, "no positive labels"},
		"accepted":       {func(p *report.Period) { p.Samples, p.Accepted = 0, true }, 0, ""},
		"none selected":  {func(p *report.Period) { p.Samples = 0 }, 0.9, "has no valid rows"},
		"none by chance": {func(p *report.Period) { p.Rows, p.Samples = 100, 0 }, 0.9, ""},
	} {
		all := periodsWith(50_000, slices.Repeat([][2]report.Number{{0.5, 0.7}}, 6)...)
		c.change(&all[3])
		got := PeriodWarnings(all, 1, scalars, c.unselected)
		if c.want == "" && got != nil || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s: the warnings are %q, want %q", name, got, c.want)
		}
	}
}

func TestAHarmedModelDoesNotExplainMissingLabels(t *testing.T) {
	nan := report.Number(math.NaN())
	for last, want := range map[[2]report.Number]bool{{1, 0.4}: true, {1, nan}: false, {0.1, 0.5}: false} {
		all := periodsWith(1000, [][2]report.Number{{0.69, 0.5}, {0.5, 0.7}, {0.5, 0.7}, {1.4, 0.2}, last}...)
		if _, got := judgePeriod(all[4], all[:4], []string{"loss", "auc"}); got != want {
			t.Errorf("the scores %v show earlier harm: %t, want %t", last, got, want)
		}
	}
}

func TestAFirstNightEndsOnlyAfterASoundPeriod(t *testing.T) {
	type scores = [][3]report.Number // the loss, the AUC and the training loss
	nan := report.Number(math.NaN())
	good, flipped := scores{{0.52, 0.73, 0.52}}, scores{{1.3, 0.27, 0.59}}
	outage, longOutage := scores{{0.36, nan, 0.05}}, slices.Repeat(scores{{0.01, nan, 0.01}}, 12)
	unlearned, noisy := scores{{1.3, 0.27, 1.25}}, scores{{0.66, 0.5, 0.63}}
	for name, c := range map[string]struct {
		last  scores
		stops bool
	}{
		"sound":                           {good, false},
		"one inverted":                    {flipped, true},
		"two inverted, learned slowly":    {slices.Concat(unlearned, scores{{1.2, 0.3, 0}}), true},
		"three inverted, learned at once": {slices.Concat(flipped, good, good), true},
		"three inverted, learned in two":  {slices.Concat(scores{{1.3, 0.27, 1}, {0.8, 0.4, 0.6}}, good), true},
		"inverted, then a harmed model":   {slices.Concat(flipped, flipped), true},
		"inverted, then repaired":         {slices.Concat(flipped, good, flipped, good), false},
		"inverted, repaired, inverted":    {slices.Concat(flipped, flipped, flipped, good), true},
		"inverted, and hardly learned":    {slices.Concat(unlearned, good), false},
		"random labels, then sound":       {slices.Concat(noisy, good), false},
		"an outage, then repaired":        {slices.Concat(outage, scores{{1.5, 0.6, 0.6}}, good), false},
		"a long outage":                   {slices.Concat(outage, longOutage), true},
		"a lasting change":                {slices.Repeat(scores{{1, 0.7, 1}}, 11), false},
	} {
		var all []report.Period
		night := FirstNight{TrainingLosses: map[int]float64{}, Scalars: []string{"loss", "auc"}}
		for i, s := range slices.Concat(good, good, good, c.last) {
			p := report.Period{Number: i + 1, Rows: 1000, Samples: 1000, Scores: s[:2]}
			night.TrainingLosses[p.Number] = float64(s[2])
			p.From = strconv.Itoa(i + 1)
			p.To, p.LastGroup = p.From, p.From
			all = append(all, p)
		}
		last := all[len(all)-1]
		night.Learned = all[:len(all)-1]
		err := night.CheckEnd(last, last.From)
		if (err != nil) != c.stops || c.stops && !strings.Contains(err.Error(), joinTimes("4", "..", last.From)) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestOneClearRankingSufficesToJudgeTheNextPeriod(t *testing.T) {
	for aucs, isBad := range map[[2]report.Number]bool{
		{0.73, 0.27}: true, {0.73, 0.5}: true, {0.73, 0.6}: false, {0.58, 0.5}: false,
	} {
		all := periodsWith(1000, [][2]report.Number{{0.69, 0.5}, {0.5, aucs[0]}, {0.6, aucs[1]}}...)
		if err := CheckPeriod(all[2], "", all[:2], []string{"loss", "auc"}); (err != nil) != isBad {
			t.Errorf("with the AUCs %v, the error is %v", aucs, err)
		}
	}
}
