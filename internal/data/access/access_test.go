package access

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/data/supply"
)

var (
	errBusy     = errors.New("busy")
	errRejected = errors.New("rejected")
	errCorrupt  = errors.New("corrupt")
)

// A node has a source that fails with an error until some time.
type node struct {
	*Guard
	failure  error
	until    time.Time
	hang     time.Duration // of each request that fails
	requests atomic.Int32
}

func newNode() *node {
	patience := map[error]time.Duration{errBusy: Forever, errRejected: Minutes}
	return &node{Guard: NewGuard(func(err error) time.Duration { return patience[err] }, slog.New(slog.DiscardHandler))}
}

func (n *node) read(ctx context.Context) error {
	return n.Do(ctx, &Request{
		What: "the rows",
		Own: func() error {
			n.requests.Add(1)
			if time.Now().Before(n.until) {
				time.Sleep(n.hang)
				return n.failure
			}
			return nil
		},
		Borrow: func(l supply.Lender) error { return l(ctx, "", 0, nil, nil) },
	})
}

func (n *node) lend(ctx context.Context, _ string, _ int64, _ []byte, _ func(int) error) error {
	return n.Serve(ctx, n.read)
}

// pair returns two nodes that help each other, and whose sources have worked.
func pair(t *testing.T) (a, b *node) {
	t.Helper()
	a, b = newNode(), newNode()
	a.BorrowFrom(b.lend)
	b.BorrowFrom(a.lend)
	if err := errors.Join(a.read(t.Context()), b.read(t.Context())); err != nil {
		t.Fatal(err)
	}
	return a, b
}

func TestAReadSucceedsWhileAnyNodeCanRead(t *testing.T) {
	const day, soon = 24 * time.Hour, 10 * time.Second
	for name, c := range map[string]struct {
		failure     error
		own, others time.Duration // for which their sources fail
		want        error
		took        time.Duration // and at most a few seconds more
	}{
		"one node is throttled":           {errBusy, day, 0, nil, 0},
		"one node is rejected":            {errRejected, day, 0, nil, 0},
		"all are throttled":               {errBusy, time.Hour, time.Hour, nil, time.Hour},
		"all are rejected for a while":    {errRejected, 4 * time.Minute, day, nil, 4 * time.Minute},
		"another node gets a new key":     {errRejected, day, 4 * time.Minute, nil, 4 * time.Minute},
		"all are rejected for good":       {errRejected, day, day, errRejected, Minutes},
		"the data is corrupt at one node": {errCorrupt, day, 0, errCorrupt, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b := pair(t)
			start := time.Now()
			a.failure, a.until = c.failure, start.Add(c.own)
			b.failure, b.until = c.failure, start.Add(c.others)
			err := a.read(t.Context())
			if took := time.Since(start); !errors.Is(err, c.want) || took < c.took || took > c.took+soon {
				t.Errorf("%s: %v after %v, want %v after %v", name, err, took, c.want, c.took)
			}
			if says := err != nil && strings.Contains(err.Error(), "after 5 minutes"); says != (c.took == Minutes) {
				t.Errorf("%s: the error is %v, but must name a wait if, and only if, there was one", name, err)
			}
		})
	}
}

func TestWrongCredentialsAtTheStartFailAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, start := newNode(), time.Now()
		n.BorrowFrom(newNode().lend)
		n.failure, n.until = errRejected, start.Add(time.Hour)
		if err := n.read(t.Context()); !errors.Is(err, errRejected) || time.Since(start) > 0 {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestANodeThatIsHelpedSeldomTriesItsSourceAndReturnsToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		a.failure, a.until = errBusy, time.Now().Add(time.Minute+shortestRest/2)
		readFor := func(d time.Duration) {
			a.requests.Store(0)
			b.requests.Store(0)
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				if err := a.read(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		readFor(time.Minute)
		if own, lent := a.requests.Load(), b.requests.Load(); own > lent/10 {
			t.Errorf("%d requests to the failing source, and %d to the other node", own, lent)
		}
		if !a.Activity().Helped || b.Activity().Helped {
			t.Errorf("the failing node reports %+v, and the other %+v", a.Activity(), b.Activity())
		}
		readFor(2 * shortestRest)
		if a.Activity().Helped {
			t.Error("the node is still helped after the failure has ended")
		}
		readFor(time.Minute)
		if lent := b.requests.Load(); lent > 0 {
			t.Errorf("%d requests to the other node after the failure has ended", lent)
		}
	})
}

func TestAWaitingNodeSaysWhyAndServesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.failure, n.until = errBusy, time.Now().Add(time.Hour)
		go n.read(t.Context())
		synctest.Wait()
		if why := n.Waiting(); !strings.Contains(why, "the rows: busy") {
			t.Errorf("it waits for %q", why)
		}
		if err := n.lend(t.Context(), "", 0, nil, nil); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("it answers %v", err)
		}
	})
}

func TestThePatienceBeginsWhenTheLastNodeFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		a.failure, a.until = errRejected, time.Now().Add(24*time.Hour)
		for range 10 {
			if err := a.read(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		b.failure, b.until = errRejected, time.Now().Add(Minutes-time.Minute)
		if err := a.read(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestAnOutageDoesNotUseUpThePatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode()
		n.BorrowFrom(func(context.Context, string, int64, []byte, func(int) error) error { return fs.ErrNotExist })
		if err := n.read(t.Context()); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		err := n.Do(t.Context(), &Request{
			Own: func() error {
				if took := time.Since(start); took > 0 && took < time.Hour {
					return errBusy
				}
				return errRejected
			},
			Borrow: func(l supply.Lender) error { return l(t.Context(), "", 0, nil, nil) },
		})
		if took := time.Since(start); !errors.Is(err, errRejected) || took < time.Hour+Minutes {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestAfterAHungRequestANodeWaitsForItsPeerAndSoonHelpsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		start := time.Now()
		a.failure, a.until, a.hang = errBusy, start.Add(time.Hour), 3*time.Minute
		loaded := start.Add(a.hang + 10*time.Second) // by the peer
		a.BorrowFrom(func(context.Context, string, int64, []byte, func(int) error) error {
			if time.Now().Before(loaded) {
				return context.DeadlineExceeded
			}
			return nil
		})
		if err := a.read(t.Context()); err != nil || time.Since(loaded) > askAfter {
			t.Errorf("%v, %v after the peer had the rows", err, time.Since(loaded))
		}

		start = time.Now()
		a.until, b.failure, b.until = start, errBusy, start.Add(24*time.Hour)
		if err := b.read(t.Context()); err != nil || time.Since(start) > 3*time.Minute {
			t.Errorf("the other node got %v after %v", err, time.Since(start))
		}
	})
}

func TestANodeWhoseRequestsHangSeldomWaitsForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		a, _ := pair(t)
		a.failure, a.until, a.hang = errBusy, time.Now().Add(day), 3*time.Minute
		for time.Now().Before(a.until) {
			if err := a.read(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
		}
		if waited := time.Duration(a.requests.Load()) * a.hang; waited > day/10 {
			t.Errorf("it has waited for %v of a day", waited)
		}
	})
}
