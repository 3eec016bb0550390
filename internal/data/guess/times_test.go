package guess

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOnlyCyclesThatRecurAreChosen(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Date(2025, 3, 25, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name       string
		step, span time.Duration
		want       string
	}{
		{"two days of minutes", time.Minute, 2 * day, ""},
		{"three days of minutes", time.Minute, 3 * day, "hour"},
		{"a week of dates", day, 7 * day, ""},
		{"three weeks of hours", time.Hour, 21 * day, "hour weekday"},
		{"two years of dates", day, 730 * day, "weekday day"},
		{"three years of dates", day, 1096 * day, "weekday day month"},
		{"Tuesdays", 7 * day, 70 * day, ""},
		{"a few dates that are years apart", 500 * day, 3000 * day, ""},
	} {
		var times []time.Time
		for d := time.Duration(0); d < c.span; d += c.step {
			times = append(times, start.Add(d))
		}
		if got := strings.Join(Cycles(slices.Values(times)), " "); got != c.want {
			t.Errorf("%s: got the cycles %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSortedRowsThatCannotBeSplitByTimeGetANote(t *testing.T) {
	for columns, want := range map[string]bool{"day:halves": true, "day:late": true, "day:week": false} {
		task, err := guessTable(t, columns+" x:number y:class", "")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(strings.Join(task.Notes, "\n"), "optimistic for later rows"); got != want {
			t.Errorf("%s: got the notes %q", columns, task.Notes)
		}
	}
}
