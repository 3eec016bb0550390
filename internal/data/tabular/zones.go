package tabular

import (
	"bytes"
	"cmp"
	"context"
	"time"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/format/zone"
)

// This file chooses the time zone in which a model reads a date column.

// A zoneSurvey holds what the training rows show about the time zone of a column.
type zoneSurvey struct {
	declared  string        // as in columnar.Type
	clocks    bool          // some date has a time of day
	instants  bool          // some date has an offset
	low, high time.Duration // the range of these offsets
}

func (r *Fitted) storesZones() bool { return !numerics.ZonesOfFiles.In(r.Numerics) }

// zonedColumns returns the columns whose instants the model converts to its zone, or will once it is fitted.
func (r *Fitted) zonedColumns() map[int]bool {
	zoned := map[int]bool{}
	if given := r.Given.Features; given != nil {
		for _, c := range given.Columns {
			if c.Read != nil && c.Read.Zone != "" {
				zoned[r.header.Find(c.Name)] = true
			}
		}
		return zoned
	}
	readsDates := r.Dates == "days" || r.Dates == "parts"
	isText := match.Set(r.Categorical, r.Names, r.embedded())
	for at, name := range r.Header {
		zoned[at] = r.storesZones() && (readsDates || r.choosesParts(name)) && !isText[name]
	}
	return zoned
}

// zonesOf surveys a column.
func (r *Fitted) zonesOf(ctx context.Context, at int) (s zoneSurvey, err error) {
	if !r.storesZones() {
		return s, nil
	}
	s.declared = r.Type(at).Zone
	err = r.EachValue(ctx, r.Train, at, s.add)
	return s, err
}

func (s *zoneSurvey) add(value []byte) {
	s.clocks = s.clocks || bytes.IndexByte(value, ':') >= 0
	offset, ok := column.Offset(value)
	if !ok || s.instants && s.low <= offset && offset <= s.high {
		return
	}
	if _, _, valid := column.ParseDate(value, column.AnyOrder); !valid {
		return
	}
	if !s.instants {
		s.instants, s.low, s.high = true, offset, offset
	}
	s.low, s.high = min(s.low, offset), max(s.high, offset)
}

// name returns the value of [column.Reading.Zone].
func (s *zoneSurvey) name() string { return cmp.Or(s.declared, s.fixed()) }

// naive returns the value of [column.Reading.Naive].
func (s *zoneSurvey) naive() bool { return s.clocks && s.name() == "" }

// fixed returns a zone with a constant offset, or "" if no date is an instant. Offsets within an hour are taken for
// those of daylight saving time. With the greatest of them, local midnight stays on its day.
func (s *zoneSurvey) fixed() string {
	switch {
	case !s.instants:
		return ""
	case s.high-s.low > time.Hour:
		return "UTC"
	}
	return zone.Fixed(s.high)
}

// noteZone reports a zone that differs from the local time of some training rows.
func (r *Fitted) noteZone(at int, s zoneSurvey) {
	if s.declared == "" && s.low < s.high {
		const text = "column %s: times with offsets from %s to %s are converted to %s"
		r.log.Note(text, ShownName(r.Header[at]), zone.Fixed(s.low), zone.Fixed(s.high), s.name())
	}
}

// addZoneRules completes the columns of a model that stores no rules, so that a newer run which starts from it does not
// depend on the host either. It does not modify the model's own readings.
func (r *Fitted) addZoneRules(columns []Column) (err error) {
	for k, c := range columns {
		if c.Read == nil || c.Read.Zone == "" || c.Read.ZoneRules != nil {
			continue
		}
		read := *c.Read
		if read.ZoneRules, err = zone.RulesOf(read.Zone, r.Numerics); err != nil {
			return err
		}
		columns[k].Read = &read
	}
	return nil
}
