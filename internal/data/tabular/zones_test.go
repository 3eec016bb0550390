package tabular

import (
	"slices"
	"testing"
)

func TestAModelStoresOneTimeZone(t *testing.T) {
	t.Parallel()
	const instant = "2024-07-01T05:00:00-07:00" // noon in UTC
	for _, c := range []struct {
		first, second string // the offsets of the training rows
		version       int
		zone          string
		hour          float32
	}{
		{"Z", "+00:00", 11, "UTC", 12},
		{"+09:00", "", 11, "+09:00", 21},
		{"-03:30", "-0330", 11, "-03:30", 8},
		{"+01:00", "+02:00", 11, "+02:00", 14},
		{"-05:00", "+02:00", 11, "UTC", 12},
		{"", "", 11, "", 5}, // the offset is ignored
		{"Z", "Z", 10, "", 5},
	} {
		rows := "2024-01-01T08:00" + c.first + " 2024-01-01T11:00" + c.second
		transform, err := fitColumn(t, rows, Options{Dates: "parts", Numerics: c.version})
		if err != nil {
			t.Fatal(err)
		}
		x, read := make([]float32, transform.Len()), transform.Columns[0].Read
		err = transform.Encode(func(string) string { return instant }, x)
		if err != nil || read.Zone != c.zone || !slices.Equal(x, []float32{c.hour}) {
			t.Errorf("%+v: got the zone %q and the hour %v (%v)", c, read.Zone, x, err)
		}
		if got := read.IgnoresOffset([]byte(instant)); got != (c.first == "") {
			t.Errorf("%+v: IgnoresOffset is %v", c, got)
		}
		// A time in UTC does not show the local hour, which a model without a zone needs.
		err = transform.Encode(func(string) string { return "2024-07-01T12:00:00Z" }, x)
		if (err != nil) != (c.first == "") {
			t.Errorf("%+v: for a time in UTC, the error is %v", c, err)
		}
	}
}
