// Package zone finds time zones by the names that files and models store.
//
// The rules of a named zone come from a database in the program, which the numerics version fixes. All nodes of a run
// therefore agree on them before any has read a row, as where and periods require. A model also stores the [Rules] of
// its date columns, so it keeps them in an export, and in a run of a later version.
package zone

import (
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // for OnHost on machines and containers without a time zone database

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

const offsetLayout = "-07:00"

// These caches are keyed by the names of zones.
var (
	builtIn sync.Map // of *Rules
	onHost  sync.Map // of *time.Location
)

// Load returns the zone with a name such as Asia/Tokyo, UTC or +09:00, as a numerics version defines it.
func Load(name string, version int) (*time.Location, error) {
	switch rules, err := RulesOf(name, version); {
	case err != nil:
		return nil, err
	case rules != nil:
		return rules.location, nil
	}
	return OnHost(name)
}

// RulesOf returns the rules that a model of a numerics version stores for a zone. They are nil if the name states a
// constant offset, or if that version stores none.
func RulesOf(name string, version int) (*Rules, error) {
	if numerics.ZonesOfHost.In(version) || constant(name) != nil {
		return nil, nil
	}
	if known, ok := builtIn.Load(name); ok {
		return known.(*Rules), nil
	}
	files, err := database()
	if err != nil {
		return nil, err
	}
	if files[name] == nil {
		return nil, unknown(name)
	}
	rules := &Rules{file: files[name]}
	if err := rules.parse(); err != nil {
		return nil, err
	}
	builtIn.Store(name, rules)
	return rules, nil
}

// OnHost returns a zone for which no rules are stored. Unless its name states a constant offset, it comes from the
// database of this machine. OnHost rejects names for the machine's own zone.
func OnHost(name string) (_ *time.Location, err error) {
	if known, ok := onHost.Load(name); ok {
		return known.(*time.Location), nil
	}
	location := constant(name)
	if location == nil {
		location, err = time.LoadLocation(name)
	}
	if err != nil || name == "Local" || name == "localtime" {
		return nil, unknown(name)
	}
	onHost.Store(name, location)
	return location, nil
}

func unknown(name string) error { return fmt.Errorf("unknown time zone %.60q", name) }

// constant returns the zone whose name states its offset, or nil. The empty name means UTC.
func constant(name string) *time.Location {
	if name == "" || name == "UTC" {
		return time.UTC
	}
	for _, layout := range []string{offsetLayout, "-0700", "UTC" + offsetLayout} {
		if t, err := time.Parse(layout, name); err == nil {
			_, offset := t.Zone()
			return time.FixedZone(name, offset)
		}
	}
	return nil
}

// Fixed returns the name of the zone with a constant offset from UTC, in whole minutes.
func Fixed(offset time.Duration) string {
	if offset = offset.Truncate(time.Minute); offset == 0 {
		return "UTC"
	}
	return time.Time{}.In(time.FixedZone("", int(offset/time.Second))).Format(offsetLayout)
}
