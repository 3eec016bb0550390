package agent

import (
	"testing"
	"time"
)

func TestOverloadFollowsRepeatedDelaysOnly(t *testing.T) {
	var recent lags
	now := time.Unix(1e9, 0)
	for i, c := range []struct {
		after, delay time.Duration
		want         uint8
	}{
		{0, 90 * time.Millisecond, 0},
		{time.Minute, time.Minute, 0}, // suspended once
		{time.Second, 350 * time.Millisecond, 3},
		{time.Second, 0, 3},
		{time.Second, 5 * time.Second, 29},
		{lagWindow, 0, 0},
	} {
		now = now.Add(c.after)
		if got := recent.add(now, c.delay); got != c.want {
			t.Errorf("delay %d of %s: overload %d, want %d", i, c.delay, got, c.want)
		}
	}
}
