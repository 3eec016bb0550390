package tabular

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/data/column"
)

// This file encodes times so that no later time is outside the range of the training rows. A cycle, such as the hour,
// is a point on a circle. A trend is the time itself, clamped to that range.

// Cycles lists the parts of a date that repeat, from the shortest cycle to the longest.
var Cycles = []string{"hour", "weekday", "day", "month"}

// periods holds the number of values of each cycle.
var periods = map[string]float64{"hour": 24, "weekday": 7, "day": 31, "month": 12}

// A datePart is one feature of a date column.
type datePart struct {
	name          string  // one of column.Parts
	period, phase float64 // as in Column
}

// cycleColumns returns the columns that have cycles, sorted.
func (c *Options) cycleColumns() []string { return slices.Sorted(maps.Keys(c.Cycles)) }

// choosesParts reports whether the options list a column under cycles or trends, which then replace dates for it.
func (c *Options) choosesParts(name string) bool {
	return len(c.Cycles[name]) > 0 || slices.Contains(c.Trends, name)
}

// partsOf returns the features of a date column.
func (c *Options) partsOf(name string) (all []datePart) {
	if !c.choosesParts(name) && c.Dates == "parts" {
		for _, part := range column.Parts[1:] {
			all = append(all, datePart{name: part})
		}
		return all
	}
	if !c.choosesParts(name) || slices.Contains(c.Trends, name) {
		all = append(all, datePart{name: "days"})
	}
	for _, cycle := range Cycles {
		if period := periods[cycle]; slices.Contains(c.Cycles[name], cycle) {
			sine, cosine := datePart{cycle, period, 0}, datePart{cycle, period, period / 4}
			all = append(all, sine, cosine)
		}
	}
	return all
}

// checkTimes fails if cycles or trends lists a column of the wrong type. An ignored or empty column may be listed.
func (r *Fitted) checkTimes(plans []featurePlan) error {
	isOneOf := func(name string, kinds ...column.Kind) bool {
		at := r.header.Find(name)
		fits := func(p featurePlan) bool { return p.at == at && slices.Contains(kinds, p.kind) }
		return slices.Contains(r.Ignore, name) || slices.Contains(r.unused, at) || slices.ContainsFunc(plans, fits)
	}
	var errs []error
	for _, name := range r.cycleColumns() {
		if !isOneOf(name, column.Date) {
			errs = append(errs, fmt.Errorf("cycles: column %s is not read as dates (remove it from cycles)", name))
		}
	}
	for _, name := range r.Trends {
		if !isOneOf(name, column.Date, column.Number) {
			const text = "trends: column %s is read neither as dates nor as numbers (remove it from trends)"
			errs = append(errs, fmt.Errorf(text, name))
		}
	}
	return errors.Join(errs...)
}

// bounded returns the value of a feature before it is normalized: the sine of a cycle, or v within its [Bounds].
func (c *Column) bounded(v float64) float64 {
	if c.Period > 0 {
		return fmath.Sin((v + c.Phase) * Frequency(c))
	}
	if low, high, ok := Bounds(c); ok {
		return min(max(v, low), high)
	}
	return v
}

// Frequency returns the angle between two consecutive values of a cycle, in radians.
func Frequency(c *Column) float64 { return 2 * math.Pi / c.Period }

// isFar reports whether the model gets a number that is far outside the range of the training rows.
func (c *Column) isFar(v float64) bool {
	if c.Seen == nil || c.Clamp || v == c.Seen.Low || v == c.Seen.High { // fitting warns of an absurd end
		return false
	}
	usual := c.usualRange()
	return usual.Far(v)
}

// usualRange returns the range of the training rows, in which isolated outliers are clamped to the Limits.
func (c *Column) usualRange() column.Range {
	if c.Limits == nil {
		return *c.Seen
	}
	return column.Range{Low: max(c.Seen.Low, c.Limits[0]), High: min(c.Seen.High, c.Limits[1])}
}

// cycleValue returns the value of a cycle whose two features are sine and cosine.
func (c *Column) cycleValue(sine, cosine float32) int {
	first := 1
	if c.Read.Date == "hour" {
		first = 0
	}
	period := int(c.Period)
	steps := int(math.Round(math.Atan2(float64(sine), float64(cosine)) / Frequency(c)))
	return (steps-first+period)%period + first
}

// validateTime checks the fields of a decoded cycle or trend.
func (c *Column) validateTime() error {
	if c.Clamp && c.Seen == nil {
		return errors.New("a trend has no range")
	}
	if c.Period != 0 && (c.Read == nil || c.Period != periods[c.Read.Date] || c.Phase < 0 || c.Phase >= c.Period) {
		return fmt.Errorf("invalid cycle (period %v, phase %v)", c.Period, c.Phase)
	}
	return nil
}
