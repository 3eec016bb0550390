package runner

import "testing"

func TestTheEstimatedMemoryExceedsTheLimitOnlyIfTheNodeCannotFit(t *testing.T) {
	for _, c := range []struct {
		wanted, least, limit int64
		want                 float64
	}{
		{wanted: 1.31e9, least: 1e9, limit: 8e9, want: 1.4},
		{wanted: 6.8e9, least: 1.9e9, limit: 2 << 30, want: 2.1},
		{wanted: 0.21e9, least: 0.1e9, limit: 0.23e9, want: 0.2},
		{wanted: 6.8e9, least: 2.61e9, limit: 2.5e9, want: 2.7},
	} {
		if got := peakGigabytes(c.wanted, c.least, c.limit); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
