package column

import (
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/zone"
)

// This file reads dates that are instants: their time of day is followed by its offset from UTC.

// Offset returns the offset from UTC that follows the time of day in a valid date, as in 08:30Z, 08:30 UTC, 08:30+09
// or 08:30:00 -0700 PDT. ok is false if there is none.
func Offset(date []byte) (offset time.Duration, ok bool) {
	_, clock, _ := strings.Cut(string(date), ":")
	sign := strings.IndexAny(clock, "+-")
	if sign < 0 {
		return 0, strings.Contains(clock, "Z") || strings.HasSuffix(clock, "UTC")
	}
	rest := clock[sign+1:]
	for _, unit := range [...]time.Duration{time.Hour, time.Minute, time.Second} {
		value, digits := 0, 0
		for ; digits < min(2, len(rest)) && rest[digits]-'0' <= 9; digits++ {
			value = 10*value + int(rest[digits]-'0')
		}
		offset, ok = offset+time.Duration(value)*unit, ok || digits > 0
		rest = strings.TrimPrefix(rest[digits:], ":")
	}
	if !ok || offset >= 24*time.Hour {
		return 0, false
	}
	if clock[sign] == '-' {
		offset = -offset
	}
	return offset, true
}

// inZone converts the wall-clock time that ParseDate has found in a date to that of r.Zone.
func (r *Reading) inZone(clock time.Time, date []byte) (time.Time, error) {
	if r.Zone == "" {
		return clock, nil
	}
	offset, isInstant := Offset(date)
	if !isInstant {
		return clock, nil
	}
	location, err := r.location()
	if err != nil {
		return clock, err
	}
	instant := clock.Add(-offset)
	_, seconds := instant.In(location).Zone()
	return instant.Add(time.Duration(seconds) * time.Second), nil
}

func (r *Reading) location() (*time.Location, error) {
	if r.ZoneRules != nil {
		return r.ZoneRules.Location(), nil
	}
	return zone.OnHost(r.Zone)
}

// IgnoresOffset reports whether a date is an instant, although the times of the training rows were not.
func (r *Reading) IgnoresOffset(date []byte) bool {
	if !r.Naive {
		return false
	}
	_, isInstant := Offset(Trim(date))
	return isInstant
}
