package rpc

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
)

func TestCostOfALink(t *testing.T) {
	t.Parallel()
	micros := func(n int) int64 { return int64(n) * int64(time.Microsecond) }
	for _, c := range []struct {
		name              string
		trip, burst, bulk int // µs
		want              allreduce.LinkCost
	}{
		{"idle", 20, 34, 120, allreduce.LinkCost{Alpha: 10 * time.Microsecond, Frame: 2 * time.Microsecond, Beta: 400 * time.Microsecond}},
		{"the bursts were held up", 20, 2000, 120, allreduce.LinkCost{Alpha: 10 * time.Microsecond, Frame: 10 * time.Microsecond, Beta: 400 * time.Microsecond}},
		{"the pings were held up", 200, 34, 120, allreduce.LinkCost{Alpha: 100 * time.Microsecond}},
	} {
		b := measurement{roundTrip: micros(c.trip), burst: micros(c.burst), bulk: micros(c.bulk)}
		if got := b.result(); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestTheLeastOfSeveralTimesCounts(t *testing.T) {
	t.Parallel()
	var least64 int64
	for _, took := range []int64{30, 20, 40} {
		least(&least64, took)
	}
	if least64 != 20 {
		t.Errorf("least of 30, 20 and 40 is %d", least64)
	}
}

func TestASlowLinkIsMeasuredByOneBulkFrame(t *testing.T) {
	const first = pingSteps + burstSteps
	for _, c := range []struct {
		step int
		bulk int64
		want bool
	}{
		{first - 1, 0, false},
		{first, slowBulk, false},
		{first, slowBulk + 1, true},
		{first + bulkSteps - 1, 1, true},
	} {
		if b := (measurement{step: c.step, bulk: c.bulk}); b.enough() != c.want {
			t.Errorf("after step %d with a bulk frame of %s, the measurement ends: %v", c.step, time.Duration(c.bulk), !c.want)
		}
	}
}

// Each frame takes 100 ms on the member's interface. The last link has a bottleneck of its own.
func TestLinksThatAreMeasuredAtOnceDoNotSeemSlower(t *testing.T) {
	const ms = time.Millisecond
	var bulks bulkClock
	start := time.Unix(1, 0)
	links := make([]measurement, 4)
	for i := range links {
		links[i].sharedAt = bulks.add(start, 1)
	}
	for i, c := range []struct{ took, want time.Duration }{
		{400 * ms, 100 * ms}, {400 * ms, 100 * ms}, {400 * ms, 100 * ms}, {1200 * ms, 900 * ms},
	} {
		links[i].bulkDone(int64(c.took), bulks.add(start.Add(c.took), -1))
		if got := links[i].costAlone().Beta * bulkBytes >> 20; got != c.want {
			t.Errorf("link %d: a frame takes %v, want %v", i, got, c.want)
		}
	}
}
