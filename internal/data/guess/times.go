package guess

import (
	"context"
	"iter"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file chooses the features of the columns that hold times.

// minTurns is the number of turns of a cycle in which a value must occur. With fewer, its effect cannot be told from
// that of a single day or month, and the turn that is held out would leave only one for training.
const minTurns = 3

// Cycles returns those of [tabular.Cycles] that some times cover several times: the cycle has more than one value, and
// three quarters of its values occur in at least three turns, as an hour does on three days. It reads each time by its
// wall clock. The order of the times and their repeats do not matter.
func Cycles(times iter.Seq[time.Time]) (covered []string) {
	hours := map[time.Time]bool{}
	for t := range times {
		year, month, day := t.Date()
		hours[time.Date(year, month, day, t.Hour(), 0, 0, 0, time.UTC)] = true
	}
	for _, cycle := range tabular.Cycles {
		seen, turns := map[[2]int]bool{}, map[int]int{} // turns is by value
		for t := range hours {
			if value, turn := placeIn(cycle, t); !seen[[2]int{value, turn}] {
				seen[[2]int{value, turn}] = true
				turns[value]++
			}
		}
		recurring := 0
		for _, n := range turns {
			if n >= minTurns {
				recurring++
			}
		}
		if len(turns) > 1 && 4*recurring >= 3*len(turns) {
			covered = append(covered, cycle)
		}
	}
	return covered
}

// placeIn returns the value of a cycle at a time, and a number that tells apart the turns in which that value occurs.
func placeIn(cycle string, t time.Time) (value, turn int) {
	date := 366*t.Year() + t.YearDay()
	switch cycle {
	case "hour":
		return t.Hour(), date
	case "weekday":
		return int(t.Weekday()), date
	case "day":
		return t.Day(), date
	}
	return int(t.Month()), t.Year()
}

// guessTimeFeatures gives each feature that holds times a trend, and each column of dates the cycles that it covers.
func (l *evidence) guessTimeFeatures(ctx context.Context) error {
	for i, name := range l.Header {
		order, isDate := l.dateOrder(&l.surveys[i])
		isTime := isDate && l.takesDates || l.hasNumericTimes(i)
		if l.used[i] || slices.Contains(l.Ignore, name) || !isTime {
			continue
		}
		l.Trends = append(l.Trends, name)
		if !isDate {
			continue
		}
		hours, err := l.hoursOf(ctx, i, order)
		if err != nil {
			return err
		}
		if cycles := Cycles(maps.Keys(hours)); cycles != nil {
			if l.Cycles == nil {
				l.Cycles = map[string][]string{}
			}
			l.Cycles[name] = cycles
		}
	}
	return nil
}

// hoursOf returns the hours in which the dates of a column lie. It reads all rows, since a sample of consecutive rows
// would miss most hours of a log.
func (l *evidence) hoursOf(ctx context.Context, i int, order column.Order) (map[time.Time]bool, error) {
	hours := map[time.Time]bool{}
	return hours, l.EachValue(ctx, l.Train, i, func(value []byte) {
		if t, _, ok := column.ParseDate(value, order); ok {
			hours[t.Truncate(time.Hour)] = true
		}
	})
}

// Unix times are recognized between the years 1990 and 2100, in seconds.
const firstUnixTime, lastUnixTime = 631_152_000, 4_102_444_800

var (
	// calendarColumn matches the plain names of columns that hold a part of a date, as those of partitions do.
	calendarColumn = regexp.MustCompile(`^(year|quarter|month|week|day)$`)
	// clockColumn matches the plain names of columns that may hold Unix times.
	clockColumn = regexp.MustCompile(`time|date|epoch|^ts|ts$|edat$`)
)

// hasNumericTimes reports whether a numeric feature holds a part of a date, or Unix times in seconds, milliseconds,
// microseconds or nanoseconds. A column that is named like a time may also have smaller numbers, such as 0 for never.
func (l *evidence) hasNumericTimes(i int) bool {
	s, name := &l.surveys[i], l.Header[i]
	isCategorical := l.Type(i).Categorical || l.Type(i).Codes || slices.Contains(l.Categories, name)
	if s.Kind() != column.Number || l.nested[i] || isCategorical || !l.isFeature(i) {
		return false
	}
	stats := s.Stats(s.Seen(column.Comma).N > 0)
	for _, perSecond := range []float64{1, 1e3, 1e6, 1e9} {
		isTime := func(v float64) bool { return firstUnixTime*perSecond <= v && v <= lastUnixTime*perSecond }
		if isTime(stats.High) && (isTime(stats.Low) || clockColumn.MatchString(plainName(name))) {
			return true
		}
	}
	return calendarColumn.MatchString(plainName(name))
}
