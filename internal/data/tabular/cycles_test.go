package tabular

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
)

const someDates = "1970-01-02T01:00 1970-01-05T00:00 1970-02-10T06:00 1970-01-01T12:00"

func TestTimesAreNotExtrapolated(t *testing.T) {
	trend := []string{"x"}
	cycles := func(names ...string) map[string][]string { return map[string][]string{"X": names} }
	const seconds = "1700000000 1700000400 1700000100 1700000200"
	for _, c := range []struct {
		name, train string
		options     Options
		field       string
		want        []float32
	}{
		{"within a trend", someDates, Options{Trends: trend}, "1970-01-11", []float32{10}},
		{"after a trend", someDates, Options{Trends: trend}, "2030-01-01", []float32{40.25}},
		{"before a trend", someDates, Options{Trends: trend}, "1960-01-01", []float32{0.5}},
		{"Unix seconds", seconds, Options{Trends: trend, Normalize: "minmax"}, "1800000000", []float32{1}},
		{"hour", someDates, Options{Cycles: cycles("hour")}, "2030-01-01T18:00", []float32{-1, 0}},
		{"December", someDates, Options{Cycles: cycles("month"), Normalize: "standard"}, "2030-12-05", []float32{0, 1}},
		{"Sunday", someDates, Options{Cycles: cycles("weekday"), Dates: "parts"}, "2025-03-30", []float32{0, 1}},
		{"both", someDates, Options{Cycles: cycles("day"), Trends: trend}, "2025-03-31", []float32{40.25, 0, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.options.Dates = cmp.Or(c.options.Dates, "ignore")
			transform, err := fitColumn(t, c.train, c.options)
			if err != nil {
				t.Fatal(err)
			}
			got := make([]float32, transform.Len())
			encoder := NewEncoder(transform, make([]int, len(got)), nil)
			warn := func(w column.Warning) { t.Errorf("got the warning %v", w) }
			err = encoder.Encode(t.Context(), "", [][]byte{[]byte(c.field)}, got, warn)
			near := func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }
			if err != nil || !slices.EqualFunc(got, c.want, near) {
				t.Errorf("%q is %v, %v; want %v", c.field, got, err, c.want)
			}
		})
	}
}

func TestCyclesAreShownByTheirValues(t *testing.T) {
	transform, err := fitColumn(t, someDates, Options{Cycles: map[string][]string{"x": Cycles}})
	if err != nil {
		t.Fatal(err)
	}
	for field, want := range map[string]string{
		"2023-12-31T00:30": "hour 0 weekday 7 day 31 month 12",
		"2024-07-01T23:00": "hour 23 weekday 1 day 1 month 7",
	} {
		x := make([]float32, transform.Len())
		if err := transform.Encode(func(string) string { return field }, x); err != nil {
			t.Fatal(err)
		}
		if got := transform.Cells(x); !slices.Equal(got, []Cell{{"x", want}}) {
			t.Errorf("%s is shown as %q, want %q", field, got, want)
		}
	}
}

func TestAColumnOfAnotherTypeHasNoCyclesOrTrend(t *testing.T) {
	_, err := fitColumn(t, "1.5 2 3 4", Options{Cycles: map[string][]string{"x": {"hour"}}})
	if err == nil || !strings.Contains(err.Error(), "cycles: column x is not read as dates") {
		t.Errorf("numbers with a cycle: got the error %v", err)
	}
	_, err = fitColumn(t, "red blue red blue", Options{Trends: []string{"x"}})
	if err == nil || !strings.Contains(err.Error(), "trends: column x is read neither") {
		t.Errorf("categories with a trend: got the error %v", err)
	}
}
