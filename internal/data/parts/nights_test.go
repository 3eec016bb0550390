package parts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// The log of these tests has a part and a period of dayRows rows for each day. The first night has ended with day 4,
// and each later one has added a day.
const (
	dayRows       = 10
	firstNightEnd = 4
)

func dayTime(day int) Time {
	if day == 0 {
		return ""
	}
	return Time(strconv.Itoa(day))
}

// finishedNight returns the final checkpoint of the night that has ended with a day.
func finishedNight(t *testing.T, last int) *pastNight {
	b := Binding{Periods: &Periods{Rows: dayRows}, History: &History{Learned: tallies{}}}
	if last > firstNightEnd { // it has learned the last day of the night before it again
		before := finishedNight(t, last-1)
		b.Periods.After, b.Periods.First, b.Periods.Before = before.after(), before.Period, before.Period*dayRows
		b.History.Nights, b.History.Learned = before.History.Nights+1, before.learned.until(before.after())
		own := ancestor{before.night(), b.Periods.After, b.Periods.First, b.Periods.Before}
		b.History.Ancestors = append(before.History.Ancestors, own)
	}
	for day := b.Periods.First + 1; day <= last; day++ {
		times := []Interval{{dayTime(day), dayTime(day)}}
		b.Parts = append(b.Parts, Part{Name: fmt.Sprint(day), Rows: []int{dayRows}, Split: split.Train, Times: times})
	}
	bound, err := rebound([]byte("{}"), &b)
	if err != nil {
		t.Fatal(err)
	}
	n, err := readPastNight(0, supply.Start{Bound: bound, Period: last - 1, Finished: true})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// drawnTable returns the rows of a table that has a character for each day: x for the usual rows, L for those and a
// late one, and a dot for none.
func drawnTable(days string) tallies {
	all := tallies{}
	for i, c := range days {
		if rows := map[rune]int{'x': dayRows, 'L': dayRows + 1}[c]; rows > 0 {
			all[dayTime(i+1)] = tally{Rows: rows}
		}
	}
	return all
}

// describeChoice says where a night begins, and with which flaws.
func describeChoice(from *point, err error) string {
	if err != nil {
		return err.Error()
	}
	text := "after day " + string(from.after)
	switch {
	case from.night == nil:
		text = "from scratch"
	case from.missing != nil:
		text += ", whose checkpoint is missing"
	case from.atEnd:
		text += ", at the end of its night"
	}
	if len(from.flaws) > 0 {
		text += "; flaws: " + listTimes(slices.SortedFunc(maps.Keys(from.flaws), Time.compare))
	}
	return text
}

func TestANightGoesBackOnlyToRemoveAFlawWithoutAddingOne(t *testing.T) {
	for name, c := range map[string]struct {
		table   string
		nights  []int // the last days of the nights whose checkpoints are there; the default is 6, 5 and 4
		keep    int   // the default is 3
		exclude int   // a day
		want    string
	}{
		"no new rows":          {table: "xxxxxx", want: "after day 6, at the end of its night"},
		"a new day":            {table: "xxxxxxx", want: "after day 5"},
		"the last day grows":   {table: "xxxxxL", want: "after day 5"},
		"retention":            {table: "...xxxx", want: "after day 5"},
		"the last day is gone": {table: "......x", want: "after day 6, at the end of its night"},

		"late for one night":   {table: "xxxxLxx", want: "after day 4"},
		"late for two nights":  {table: ".xxLxxx", want: "after day 3"},
		"late for all nights":  {table: "xLxxxxx", want: "from scratch"},
		"scratch lacks a day":  {table: ".Lxxxxx", want: "after day 5; flaws: 2"},
		"only some are mended": {table: ".LxxLxx", want: "after day 4; flaws: 2"},
		"not over a gone day":  {table: "xxxL.xx", want: "after day 5; flaws: 4"},

		"scratch is not kept":   {table: "xLxxxxx", keep: 2, want: "after day 5; flaws: 2"},
		"the night is not kept": {table: "xxxLxxx", keep: 2, want: "after day 5; flaws: 4"},
		"a missing checkpoint": {
			table: "xxxxLxx", nights: []int{6, 4}, want: "after day 4, whose checkpoint is missing",
		},

		"a new day is excluded":     {table: "xxxxxxxx", exclude: 7, want: "after day 5"},
		"a learned day is excluded": {table: "xxxxxxx", exclude: 5, want: "after day 4"},
		"an old day is excluded":    {table: "xxxxxxx", exclude: 2, want: "from scratch"},
		"an exclusion costs a day":  {table: ".xxxxxx", exclude: 2, want: "from scratch; flaws: 1"},
		"excluded too late": {
			table: ".xxxxxx", nights: []int{6, 5}, exclude: 2, want: fmt.Sprintf(noCheckpointText, "", fromScratch),
		},
	} {
		p := &planner{survey: &survey{Table: newTable(Options{})}, now: drawnTable(c.table)}
		p.History, p.past.Keep, p.scope.Rows = &History{}, cmp.Or(c.keep, 3), dayRows
		if c.exclude > 0 {
			p.scope.Exclude = []Interval{{dayTime(c.exclude), dayTime(c.exclude)}}
		}
		if c.nights == nil {
			c.nights = []int{6, 5, 4}
		}
		for _, last := range c.nights {
			p.nights = append(p.nights, finishedNight(t, last))
		}
		p.finished, p.learned = p.nights[0], p.nights[0].learned
		p.findWanted()
		if got := describeChoice(p.choose(p.points())); got != c.want {
			t.Errorf("%s: the night begins %s, want %s", name, got, c.want)
		}
	}
}
