package column

import (
	"strings"
	"time"
)

// Order specifies whether the day or the month comes first in dates such as 1/2/2024.
type Order uint8

const (
	AnyOrder Order = iota // the date does not determine the order
	DayFirst
	MonthFirst
)

// eastAsian converts 2024年1月31日 and 2024년 1월 31일 to 2024-1-31.
var eastAsian = strings.NewReplacer("年", "-", "月", "-", "日", "", "년 ", "-", "월 ", "-", "일", "")

// ParseDate parses a trimmed field as a date with an optional time. Ambiguous dates such as 1/2/2024 are parsed in the given
// order. If only one order is possible, as in 31/1/2024, read is that order; otherwise it is AnyOrder.
// The result is the wall-clock time, whatever the [Offset] of the date is.
func ParseDate(b []byte, order Order) (t time.Time, read Order, ok bool) {
	if len(b) < 6 || len(b) > 40 || !hasDigit(b) {
		return t, 0, false
	}
	if !mayBeDate(b) {
		return t, 0, false
	}
	s := string(b)
	if strings.Contains(s, "年") || strings.Contains(s, "년") {
		s = eastAsian.Replace(s)
	}
	if len(s) == 8 && allDigits(s) { // 20240131
		s = s[:4] + "-" + s[4:6] + "-" + s[6:]
	}
	var part [3]datePart
	for i := range part {
		if i == 2 && s == "" && part[0].digits == 4 && part[1].digits == 2 && part[0].sign == '-' { // 2024-01 means the first of the month
			part[i] = datePart{value: 1, digits: 2}
			break
		}
		if part[i], s, ok = nextPart(s); !ok {
			return t, 0, false
		}
	}
	clock, ok := parseClock(s)
	if !ok {
		return t, 0, false
	}
	var year, month, day datePart
	switch {
	case part[0].digits == 4: // 2024-01-31
		year, month, day = part[0], part[1], part[2]
	case part[0].name: // Jan 31, 2024
		month, day, year = part[0], part[1], part[2]
	case part[1].name: // 31 Jan 2024
		day, month, year = part[0], part[1], part[2]
	default:
		day, month, year = part[0], part[1], part[2]
		switch {
		case part[0].sign == '.': // 31.1.2024
		case part[0].value > 12:
			read = DayFirst
		case part[1].value > 12:
			read = MonthFirst
		}
		if read == MonthFirst || read == AnyOrder && order == MonthFirst && part[0].sign != '.' {
			day, month = month, day
		}
	}
	if year.digits == 2 {
		if year.value += 1900; year.value < 1970 { // as in POSIX, except that 69 is 2069
			year.value += 100
		}
	} else if year.digits != 4 {
		return t, 0, false
	}
	if year.name || day.name || day.digits > 2 || month.digits > 2 {
		return t, 0, false
	}
	t = time.Date(year.value, time.Month(month.value), day.value, 0, 0, 0, 0, time.UTC)
	if t.Day() != day.value || int(t.Month()) != month.value { // 31 February
		return t, 0, false
	}
	return t.Add(clock), read, true
}

// mayBeDate reports false for most codes: without separators, a date has eight digits or the name of a month.
func mayBeDate(b []byte) bool {
	letters := 0
	for i, c := range b {
		if !isLetter(c) && c-'0' > 9 {
			return true
		}
		if !isLetter(c) {
			letters = 0
		} else if letters++; letters == 3 {
			name := [3]byte{b[i-2] | 0x20, b[i-1] | 0x20, c | 0x20}
			if strings.Contains(months, string(name[:])) {
				return true
			}
		}
	}
	return isDigits(b)
}

// TwoOrders reports whether a date is ambiguous: valid in both orders, with different results.
func TwoOrders(b []byte) bool {
	d, read, ok := ParseDate(b, DayFirst)
	m, _, _ := ParseDate(b, MonthFirst)
	return ok && read == AnyOrder && !d.Equal(m)
}

// datePart is the day, the month or the year.
type datePart struct {
	value  int
	digits int  // 0 for a name
	name   bool // of a month
	sign   byte // the separator after it
}

const months = "janfebmaraprmayjunjulaugsepoctnovdec"

// nextPart parses digits or a month name, and the separator after it.
func nextPart(s string) (p datePart, rest string, ok bool) {
	i := 0
	for i < len(s) && s[i]-'0' <= 9 {
		p.value = 10*p.value + int(s[i]-'0')
		i++
		if i > 4 {
			return p, "", false
		}
	}
	p.digits = i
	if i == 0 {
		for i < len(s) && (s[i]|0x20)-'a' < 26 {
			i++
		}
		if i < 3 {
			return p, "", false
		}
		at := strings.Index(months, strings.ToLower(s[:3]))
		if at < 0 || at%3 != 0 {
			return p, "", false
		}
		p.value, p.name = at/3+1, true
	}
	if i < len(s) && strings.IndexByte("-/. ,", s[i]) >= 0 {
		p.sign = s[i]
		return p, strings.TrimLeft(s[i+1:], " "), true
	}
	return p, s[i:], true
}

// parseClock parses the time of day after a date; "" is midnight. Time zones are ignored: the result is wall-clock time.
func parseClock(s string) (time.Duration, bool) {
	s = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, "T"), "UTC"))
	if s == "" {
		return 0, true
	}
	if i := strings.IndexAny(s, "Z+-"); i > 0 {
		s = strings.TrimSpace(s[:i])
	}
	for _, layout := range []string{"15:04:05", "15:04", "3:04 PM", "3:04:05 PM", "3:04PM", "3:04:05PM"} {
		if t, err := time.Parse(layout, strings.ToUpper(s)); err == nil {
			return t.Sub(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC)), true
		}
	}
	return 0, false
}

// isDay reports whether a field of digits is a date of this or the last century, such as 20240131.
func isDay(b []byte) bool {
	if len(b) != 8 || !(b[0] == '1' && b[1] == '9' || b[0] == '2' && b[1] == '0') {
		return false
	}
	_, _, ok := ParseDate(b, DayFirst)
	return ok
}

// dates reports whether all numbers are dates or, in a column without numbers, nearly all distinct values are.
func (s *Survey) dates() bool {
	if s.days > 0 && s.days == s.Numbers() && s.Others.N == 0 {
		return true
	}
	if s.Numbers() > 0 || len(s.names) == 0 {
		return false
	}
	n := 0
	for name := range s.names {
		if _, _, ok := ParseDate([]byte(name), DayFirst); ok {
			n++
		}
	}
	return 10*n >= 9*len(s.names)
}

// Orders counts the dates that are valid only day-first, those valid only month-first, and the ambiguous ones.
func (s *Survey) Orders() (dayFirst, monthFirst, either Tally) {
	for name, t := range s.names {
		switch _, read, ok := ParseDate([]byte(name), DayFirst); {
		case !ok:
		case read == DayFirst:
			dayFirst.merge(t)
		case read == MonthFirst:
			monthFirst.merge(t)
		case TwoOrders([]byte(name)):
			either.merge(t)
		}
	}
	return dayFirst, monthFirst, either
}
