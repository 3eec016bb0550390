// Package access keeps a node reading while its own source of data fails. The node then asks other nodes, and waits if
// none of them can help. See docs/design/shards.md.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// How long a [Guard] repeats requests that fail, if no other node helps.
const (
	Minutes = 5 * time.Minute
	Forever = time.Duration(math.MaxInt64)
)

const (
	firstPause, longestPause = 250 * time.Millisecond, 5 * time.Second

	// A read asks other nodes once it has failed for this long. They would have to load data that they do not need.
	askAfter = time.Second
	// A node that others help tries its source again after restFactor times the duration of the failed request.
	restFactor, shortestRest = 20, 10 * time.Second
	// Meanwhile it cannot help others. After this long, the request of another node ends its rest.
	longestRefusal = 2 * time.Minute
	// For this long, a source that has never answered is taken to be misconfigured.
	startTime = time.Minute
)

// ErrFailing is an error of [Guard.Serve]. It matches fs.ErrNotExist, which tells the other node to ask elsewhere.
var ErrFailing = fmt.Errorf("this node cannot read its source of data: %w", fs.ErrNotExist)

// A Guard watches the reads of one source. It is safe for concurrent use.
type Guard struct {
	patience func(error) time.Duration
	log      *slog.Logger

	mu       sync.Mutex
	lender   supply.Lender
	started  time.Time // of BorrowFrom
	hasRead  bool
	since    time.Time           // of the first of the latest failures in a row with limited patience, or zero
	avoid    time.Time           // until which other nodes are asked first
	helpedAt time.Time           // when avoid was set; zero if the source has worked since
	failedAt time.Time           // of the last failure
	waits    map[*Request]string // the failure of each read that is being repeated
	warned   map[string]bool     // since the last success
	failed   context.Context     // ends with the next failure
	announce context.CancelFunc  // ends failed
}

// NewGuard returns a guard. patience returns for how long it repeats a request after an error: 0 if no node could
// read the data, [Minutes], or [Forever]. Minutes apply only to a node that trains, and whose source has worked.
func NewGuard(patience func(error) time.Duration, log *slog.Logger) *Guard {
	g := &Guard{patience: patience, log: log, waits: map[*Request]string{}, warned: map[string]bool{}}
	g.failed, g.announce = context.WithCancel(context.Background())
	return g
}

// BorrowFrom gives the guard a way to ask other nodes. A node calls it when it begins to train.
func (g *Guard) BorrowFrom(l supply.Lender) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lender, g.started = l, time.Now()
}

// Lender returns the argument of BorrowFrom, or nil.
func (g *Guard) Lender() supply.Lender {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lender
}

// A Request has two ways to get the same data.
type Request struct {
	What   string // names the data
	Own    func() error
	Borrow func(supply.Lender) error
}

// Do reads from the source or from another node, until one of them succeeds. Its error is that of the source.
func (g *Guard) Do(ctx context.Context, r *Request) error {
	if g.isAvoided() && r.Borrow(g.Lender()) == nil {
		return nil
	}
	defer g.endWait(r)
	began, waits := time.Now(), false
	policy := retry.Policy{Pause: firstPause, MaxPause: longestPause, Retries: func(error) bool { return waits }}
	return policy.Do(ctx, func() error {
		waits = false
		sent := time.Now()
		err := r.Own()
		if err == nil {
			g.succeeded(sent)
			return nil
		}
		took, patience := time.Since(sent), g.patienceFor(err)
		if patience == 0 || ctx.Err() != nil {
			return err
		}
		isOver := g.beginWait(r, err, patience) >= patience
		lender := g.Lender()
		if lender != nil && (isOver || time.Since(began) >= askAfter) && borrowWithin(ctx, r, lender, took) {
			g.borrowed(err, max(shortestRest, restFactor*took))
			return nil
		}
		if isOver {
			return fmt.Errorf("gave up after %.0f minutes: %w", patience.Minutes(), err)
		}
		g.warnOnce(waitingTextFor(patience), err)
		waits = true
		return err
	})
}

// borrowWithin asks other nodes, again and again for as long as a request to the source would take. They may have to
// load the data first. It reports whether one has sent it.
func borrowWithin(ctx context.Context, r *Request, l supply.Lender, limit time.Duration) bool {
	for began := time.Now(); r.Borrow(l) != nil; {
		if time.Since(began)+askAfter > limit || !notify.Wait(ctx, nil, askAfter) {
			return false
		}
	}
	return true
}

func waitingTextFor(patience time.Duration) string {
	if patience == Forever {
		return retry.WaitingText("data")
	}
	const text = "waiting for data: a request has failed, and is repeated for up to %.0f minutes; " +
		"a renewed credentials file needs no restart"
	return fmt.Sprintf(text, patience.Minutes())
}

func (g *Guard) patienceFor(err error) time.Duration {
	patience := g.patience(err)
	g.mu.Lock()
	defer g.mu.Unlock()
	hasWorked := g.lender != nil && (g.hasRead || time.Since(g.started) >= startTime)
	if patience != Forever && !hasWorked {
		return 0
	}
	return patience
}

func (g *Guard) isAvoided() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Now().Before(g.avoid)
}

// beginWait records a failure, and returns for how long the source has failed with errors whose patience is limited.
func (g *Guard) beginWait(r *Request, err error, patience time.Duration) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.waits[r] = fmt.Sprintf("%s: %v", r.What, err)
	g.failedAt = time.Now()
	g.announce()
	g.failed, g.announce = context.WithCancel(context.Background())
	if patience == Forever {
		g.since = time.Time{}
		return 0
	}
	if g.since.IsZero() {
		g.since = time.Now()
	}
	return time.Since(g.since)
}

func (g *Guard) endWait(r *Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.waits, r)
}

// succeeded records the success of a request. If that was sent before the last failure, the source may still fail.
func (g *Guard) succeeded(sent time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hasRead, g.since = true, time.Time{}
	if sent.Before(g.failedAt) {
		return
	}
	if len(g.warned) > 0 {
		g.log.Info("this node can read its data again")
		clear(g.warned)
	}
	g.avoid, g.helpedAt = time.Time{}, time.Time{}
}

// borrowed makes reads ask other nodes first, for some time.
func (g *Guard) borrowed(cause error, rest time.Duration) {
	g.warnOnce("cannot read the data; other nodes send it until this one can", cause)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.since, g.helpedAt, g.avoid = time.Time{}, time.Now(), time.Now().Add(rest)
}

func (g *Guard) warnOnce(text string, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.warned[text] {
		g.warned[text] = true
		g.log.Warn(text, "error", cause)
	}
}

// Waiting returns why a read is being repeated, or "".
func (g *Guard) Waiting() (why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, text := range g.waits {
		why = min(cmp.Or(why, text), text)
	}
	return why
}

// isHelped reports whether other nodes have sent data in place of the source, which has not worked since.
func (g *Guard) isHelped() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.helpedAt.IsZero()
}

// Activity returns the part of a cache's activity that the guard knows.
func (g *Guard) Activity() supply.Activity {
	return supply.Activity{Waiting: g.Waiting(), Helped: g.isHelped()}
}

// Serve calls read for another node, but only while this node's source works. Otherwise two nodes could wait for each
// other. The error is [ErrFailing] if the source fails.
func (g *Guard) Serve(ctx context.Context, read func(context.Context) error) error {
	g.mu.Lock()
	if time.Since(g.helpedAt) >= longestRefusal {
		g.avoid = time.Time{}
	}
	isFailing, failed := len(g.waits) > 0 || time.Now().Before(g.avoid), g.failed
	g.mu.Unlock()
	if isFailing {
		return ErrFailing
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(failed, func() { cancel(ErrFailing) })()
	err := read(ctx)
	if err != nil && errors.Is(context.Cause(ctx), ErrFailing) {
		return ErrFailing
	}
	return err
}
