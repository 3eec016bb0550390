package agent

import (
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

const (
	// lagUnit is the scheduling delay at which the usual timeouts no longer suffice. A ping over a new connection waits for the
	// scheduler about eight times.
	lagUnit = 100 * time.Millisecond
	// lagWindow is how long a delay is remembered.
	lagWindow = 10 * time.Second
)

// lags holds the recent delays with which this process was scheduled, of at least lagUnit.
type lags []lag

type lag struct {
	at    time.Time
	delay time.Duration
}

// add records a delay, and returns the resulting view.Fact.Overload. The longest delay does not count: a process that was suspended
// once is not overloaded.
func (l *lags) add(now time.Time, delay time.Duration) uint8 {
	*l = slices.DeleteFunc(*l, func(x lag) bool { return now.Sub(x.at) > lagWindow })
	if delay >= lagUnit {
		*l = append(*l, lag{now, delay})
	}
	var longest, second time.Duration
	for _, x := range *l {
		longest, second = max(longest, x.delay), max(second, min(longest, x.delay))
	}
	return uint8(min(second/lagUnit, view.MaxOverload))
}

// watchLoad measures how late a sleeping goroutine wakes up, until ctx ends. The loop's ticks can't show that, since a long update
// delays them too.
func (a *agent) watchLoad(ctx context.Context) {
	var recent lags
	for due := time.Now().Add(lagUnit); notify.Wait(ctx, nil, lagUnit); {
		now := time.Now()
		overload := recent.add(now, now.Sub(due))
		due = now.Add(lagUnit)
		if a.overload.Swap(uint32(overload)) != uint32(overload) {
			a.log.Debug("the load of this machine has changed", "timeouts", 1+overload)
			a.queue.post(func() { a.host.Overloaded(overload) })
		}
	}
}

// stretch returns the timeout that applies instead of d at the present load. It also grows with the logarithm of the number of nodes,
// as do the links that a node sets up and the time in which the coordinator reaches all of them. Any goroutine may call it.
func (a *agent) stretch(d time.Duration) time.Duration {
	d *= time.Duration(1 + bits.Len(uint(a.knownNodes()-1)/allreduce.MaxMesh))
	return max(view.Fact{Overload: uint8(a.overload.Load())}.Stretch(d), a.cfg.patience)
}

// knownNodes returns the number of nodes in the last Status, this one included.
func (a *agent) knownNodes() int {
	if s := a.server.status.Load(); s != nil {
		return len(s.Members) + len(s.Others)
	}
	return 1
}
