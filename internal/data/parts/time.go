package parts

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
)

// A Time says when a row has happened: a day such as 2025-03-14, or an integer such as a year. The values of several
// partitions are joined by slashes, as in 2025-03-14/7. The empty Time is unknown, and precedes all others.
type Time string

// timeOf returns the Time of some fields, or "" unless each is an integer or a date that begins with its year.
func timeOf(fields ...string) Time {
	return joinPieces(fields, func(field string) string {
		if day, ok := dayOfHour(field); ok {
			return day
		}
		return dayOrInteger(field)
	})
}

// joinPieces returns the Time with a piece for each field, or "" if one is empty.
func joinPieces(fields []string, pieceOf func(field string) string) Time {
	pieces := make([]string, len(fields))
	for i, field := range fields {
		if pieces[i] = pieceOf(strings.TrimSpace(field)); pieces[i] == "" {
			return ""
		}
	}
	return Time(strings.Join(pieces, "/"))
}

// dayOrInteger returns the day of a date or of a Unix time, the digits of any smaller integer, and otherwise "".
func dayOrInteger(field string) string {
	if day, ok := compactDay(field); ok {
		return day.Format(time.DateOnly)
	}
	if v, err := strconv.ParseFloat(field, 64); err == nil {
		return numberTime(v)
	}
	day, _, ok := column.ParseDate([]byte(field), column.DayFirst)
	if !ok || !strings.HasPrefix(field, day.Format("2006")) { // the bounds of other texts are not in the order of time
		return ""
	}
	return day.Format(time.DateOnly)
}

// compactDay parses a day of this century, with or without its hour, such as 20250314 or 2025031407.
func compactDay(field string) (day time.Time, ok bool) {
	const layout = "2006010215"
	if len(field) != len(layout) && len(field) != len("20060102") || !strings.HasPrefix(field, "20") {
		return day, false
	}
	day, err := time.Parse(layout[:len(field)], field)
	return day, err == nil
}

// dayOfHour returns the day of an hourly partition, such as 2025-03-14-07 or 2025-03-14T07.
func dayOfHour(field string) (day string, ok bool) {
	const n = len(time.DateOnly)
	if len(field) != n+len("-07") || !strings.Contains("-_T ", field[n:n+1]) {
		return "", false
	}
	_, err := time.Parse(time.DateOnly+" 15", field[:n]+" "+field[n+1:])
	return field[:n], err == nil
}

// numberTime is dayOrInteger for a number. A large one counts seconds, or thousandths of the next larger unit.
func numberTime(v float64) string {
	const earliest, latest = 1e8, 1e11 // in Unix seconds: the years 1973 and 5138
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0), v < earliest && v != math.Trunc(v):
		return ""
	case v < earliest:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	for v >= latest {
		v /= 1000
	}
	return time.Unix(int64(v), 0).UTC().Format(time.DateOnly)
}

// isDay reports whether the time begins with a date.
func (t Time) isDay() bool {
	first, _, _ := strings.Cut(string(t), "/")
	_, err := time.Parse(time.DateOnly, first)
	return err == nil
}

// with returns the time with another piece, or "" if either is unknown.
func (t Time) with(piece Time) Time {
	if t == "" || piece == "" {
		return ""
	}
	return t + "/" + piece
}

// day returns the days since 1970, if the time begins with a date, or with a year, a month and a day.
func (t Time) day() (days int, ok bool) {
	pieces := strings.Split(string(t), "/")
	day, err := time.Parse(time.DateOnly, pieces[0])
	if err != nil && len(pieces) >= 3 {
		day, err = time.Parse("2006/1/2", strings.Join(pieces[:3], "/"))
	}
	return int(day.Unix() / (24 * 60 * 60)), err == nil
}

// agesOf returns by how many days each of some sorted times precedes the last. Other times count as a day each.
func agesOf(times []Time) map[Time]int {
	ages := map[Time]int{}
	for i, t := range times {
		ages[t] = len(times) - 1 - i
		last, endsWithDay := times[len(times)-1].day()
		if day, ok := t.day(); ok && endsWithDay {
			ages[t] = last - day
		}
	}
	return ages
}

// compare orders two times by the pieces that both have, so a day equals each of its hours.
func (t Time) compare(other Time) int {
	isDate := func(t Time) bool { return len(t) == len(time.DateOnly) && t[4] == '-' && t[7] == '-' }
	if t == other || t == "" || other == "" || isDate(t) && isDate(other) {
		return cmp.Compare(t, other)
	}
	a, b := strings.Split(string(t), "/"), strings.Split(string(other), "/")
	for i := range min(len(a), len(b)) {
		if order := compareValues(a[i], b[i]); order != 0 {
			return order
		}
	}
	return 0
}

// ParseTime parses a time in a job.
func ParseTime(text string) (Time, error) {
	if t := timeOf(strings.Split(text, "/")...); t != "" {
		return t, nil
	}
	return "", fmt.Errorf("%q is not a time", text)
}

// An Interval includes both of its ends.
type Interval struct {
	From Time `json:"from"`
	To   Time `json:"to"`
}

// ParseInterval parses a time, or two that are separated by two dots.
func ParseInterval(text string) (i Interval, err error) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	if i.From, err = ParseTime(from); err != nil {
		return i, err
	}
	if i.To, err = ParseTime(to); err == nil && i.To.compare(i.From) < 0 {
		err = fmt.Errorf("%q ends before it begins", text)
	}
	return i, err
}

func (i Interval) has(t Time) bool { return i.From.compare(t) <= 0 && t.compare(i.To) <= 0 }

// intervalsOf returns the earliest and the latest time in each row group of a part. An interval is empty if the footer
// does not tell.
func (c clock) intervalsOf(f *footer, parse func(fields ...string) Time) []Interval {
	all := make([]Interval, len(f.Rows()))
	lows, highs := make([]string, len(c.by)), make([]string, len(c.by))
	for number := range all {
		for k, name := range c.by {
			lows[k], highs[k] = boundsOf(f, c.partition, name, number)
		}
		all[number] = Interval{parse(lows...), parse(highs...)}
	}
	return all
}

// boundsOf returns the least and the greatest value of a partition or a column in a row group, or empty strings.
func boundsOf(f *footer, partition map[string]string, name string, number int) (low, high string) {
	for key, value := range partition {
		if match.SameColumn(key, name) {
			return value, value
		}
	}
	if at := match.Column(f.Columns(), name); at >= 0 {
		if low, high, ok := f.Bounds(number, at); ok {
			return low, high
		}
	}
	return "", ""
}

// coversUntil reports whether each of some intervals lies within an outer one, as far as it precedes or reaches a time.
func coversUntil(outer, intervals []Interval, until Time) bool {
	for _, i := range intervals {
		if i.To.compare(until) > 0 {
			i.To = until
		}
		covers := func(o Interval) bool { return o.has(i.From) && o.has(i.To) }
		if i.From.compare(until) <= 0 && !slices.ContainsFunc(outer, covers) {
			return false
		}
	}
	return true
}
