// Package zone finds time zones by the names that files and models store.
package zone

import (
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // for machines and containers without a time zone database
)

const offsetLayout = "-07:00"

// loaded maps names to their *time.Location, since loading one reads a file.
var loaded sync.Map

// Load returns the zone with a name such as Asia/Tokyo, UTC or +09:00. It rejects names for the zone of this machine.
func Load(name string) (*time.Location, error) {
	if known, ok := loaded.Load(name); ok {
		return known.(*time.Location), nil
	}
	location, err := load(name)
	if err != nil || name == "Local" || name == "localtime" {
		return nil, fmt.Errorf("unknown time zone %.60q", name)
	}
	loaded.Store(name, location)
	return location, nil
}

func load(name string) (*time.Location, error) {
	for _, layout := range []string{offsetLayout, "-0700", "UTC" + offsetLayout} {
		if t, err := time.Parse(layout, name); err == nil {
			_, offset := t.Zone()
			return time.FixedZone(name, offset), nil
		}
	}
	return time.LoadLocation(name)
}

// Fixed returns the name of the zone with a constant offset from UTC, in whole minutes.
func Fixed(offset time.Duration) string {
	if offset = offset.Truncate(time.Minute); offset == 0 {
		return "UTC"
	}
	return time.Time{}.In(time.FixedZone("", int(offset/time.Second))).Format(offsetLayout)
}
