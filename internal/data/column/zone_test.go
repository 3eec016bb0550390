package column

import "testing"

func TestAnInstantIsReadInTheZoneOfTheModel(t *testing.T) {
	t.Parallel()
	read := Reading{Date: "hour", Zone: "Europe/Berlin"}
	for date, want := range map[string]float64{
		"2024-01-31T23:30:00Z":          0,
		"2024-07-31 23:30:00.25 UTC":    1,
		"2024-01-31 12:00:00+09":        4,
		"2024-01-31 12:00+0530":         7,
		"2024-01-31 12:40-3:30":         17,
		"2024-01-31 12:00:00 -0700 MST": 20,
		"31 Jan 2024 1:00 PM +00:00:30": 13,
		"2024-10-27T00:30:00Z":          2, // summer time ends
		"2024-10-27T01:30:00Z":          2,
		"2024-01-31 12:00":              12,
		"2024-01-31":                    0,
	} {
		if got, _, err := read.Number([]byte(date)); got != want || err != nil {
			t.Errorf("%s: got %v (%v), want %v", date, got, err, want)
		}
	}
}

func TestAnUnknownZoneIsInvalid(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Mars/Olympus", "Local", "../UTC"} {
		if read := (Reading{Date: "hour", Zone: name}); read.Validate() == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
