package parts

import "testing"

func TestTimesAreDaysOrIntegers(t *testing.T) {
	for field, want := range map[string]Time{
		"2025-03-14":           "2025-03-14",
		"2025-03-14 23:59:59":  "2025-03-14",
		"2025-03-14T07:00:00Z": "2025-03-14",
		"2025-03-14-07":        "2025-03-14",
		"2025-03-14T23":        "2025-03-14",
		"20250314":             "2025-03-14",
		"2025031407":           "2025-03-14",
		"1741910400":           "2025-03-14", // Unix seconds, and below their thousandths and millionths
		"1741996799.5":         "2025-03-14",
		"1741910400000":        "2025-03-14",
		"1741910400000000":     "2025-03-14",
		"2025":                 "2025",
		" 07":                  "7",
		"14.03.2025":           "", // the least of such texts is not the earliest
		"0.5":                  "",
		"NaN":                  "",
		"Friday":               "",
		"":                     "",
	} {
		if got := timeOf(field); got != want {
			t.Errorf("the time of %q is %q, want %q", field, got, want)
		}
	}
}

func TestTimesAreOrderedByTheirValues(t *testing.T) {
	for _, ascending := range [][]Time{
		{"", "9", "10", "2025"},
		{"2024/12/31", "2025/2/9", "2025/2/10", "2025/10/1"},
		{"2024-12-31", "2025-01-01"},
	} {
		for i, later := range ascending[1:] {
			if earlier := ascending[i]; earlier.compare(later) >= 0 || later.compare(earlier) <= 0 {
				t.Errorf("%q is not before %q", earlier, later)
			}
		}
	}
}

func TestAnIntervalHasBothEndsAndAllHoursOfItsDays(t *testing.T) {
	interval, err := ParseInterval("2025-03-14..2025-03-16")
	if err != nil {
		t.Fatal(err)
	}
	for time, want := range map[Time]bool{
		"2025-03-13/23": false, "2025-03-14": true, "2025-03-16/23": true, "2025-03-17": false, "": false,
	} {
		if got := interval.has(time); got != want {
			t.Errorf("%v has %q: %v, want %v", interval, time, got, want)
		}
	}
	for _, text := range []string{"2025-03-16..2025-03-14", "2025-03-14..", "yesterday"} {
		if _, err := ParseInterval(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
