package memlimit

import "testing"

func TestGarbageIsLimitedOnlyInLargeHeapsWithoutPointers(t *testing.T) {
	for _, c := range []struct {
		live, scanned uint64
		want          int
	}{{0, 0, 100}, {20 << 20, 1 << 20, 100}, {1 << 30, 1 << 29, 100}, {320 << 20, 1 << 20, 11}, {64 << 30, 1 << 20, 1}} {
		if got := garbagePercent(c.live, c.scanned); got != c.want {
			t.Errorf("%d live bytes, %d scanned: GOGC is %d, want %d", c.live, c.scanned, got, c.want)
		}
	}
}
