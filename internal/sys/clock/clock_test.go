package clock

import (
	"testing"
	"time"
)

func TestTheClockResolvesMicroseconds(t *testing.T) {
	t.Parallel()
	finest := time.Hour
	for range 100 {
		began, tick := Now(), time.Duration(0)
		for tick == 0 {
			tick = Since(began)
		}
		finest = min(finest, tick)
	}
	if finest < 0 || finest > 50*time.Microsecond {
		t.Errorf("the shortest interval is %v", finest)
	}
}
