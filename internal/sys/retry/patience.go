package retry

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Like a deadline, patience belongs to the caller and applies to all requests below it, so a context carries it.
// Only the failed request is repeated, and no code in between can take an outage for missing or corrupt data.
type patience struct {
	log *slog.Logger

	mu       sync.Mutex
	warnedAt time.Time
}

type patienceKey struct{}

// WithPatience returns a context in which [Await] outlasts an outage, and reports it to log.
func WithPatience(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, patienceKey{}, &patience{log: log})
}

// WithoutPatience undoes [WithPatience], for a caller that can do without the answer.
func WithoutPatience(ctx context.Context) context.Context {
	return context.WithValue(ctx, patienceKey{}, nil)
}

// WaitingText returns the warning of a node that waits for something without a limit.
func WaitingText(what string) string {
	return "waiting for " + what + ": a request has failed, and is repeated until it succeeds"
}

// Await calls request. If ctx has patience, it repeats that for as long as the error is transient.
func Await(ctx context.Context, what string, request func() error) error {
	p, isPatient := ctx.Value(patienceKey{}).(*patience)
	if !isPatient {
		return request()
	}
	// A request to a silent service takes minutes to fail.
	mention := func() { p.log.Info("waiting for " + what + ": a request has not succeeded for half a minute") }
	defer time.AfterFunc(time.Minute/2, mention).Stop()
	remind := func(err error, pause time.Duration) time.Duration {
		p.mu.Lock()
		defer p.mu.Unlock()
		if time.Since(p.warnedAt) >= time.Minute {
			p.warnedAt = time.Now()
			p.log.Warn(WaitingText(what), "error", err)
		}
		return pause
	}
	return Policy{Pause: time.Second, MaxPause: 5 * time.Second, Pausing: remind}.Do(ctx, request)
}
