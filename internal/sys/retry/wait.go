package retry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptrace"
	"sync"
	"time"
)

// mentionAfter is how long a wait lasts before it is logged.
const mentionAfter = 5 * time.Second

// SilenceError reports that a service has not answered within the limit of a [Wait].
type SilenceError struct {
	Service string
	Limit   time.Duration
}

func (e *SilenceError) Error() string {
	return fmt.Sprintf("%s has not answered for %.0f seconds", e.Service, e.Limit.Seconds())
}

// A Wait limits how long calls wait for a service, which may accept connections and never answer. Unlike a deadline, the limit does not
// run between two calls, so a response can be read after the call that requested it. Each HTTP response restarts the limit, so a call
// may make many requests to a slow service.
type Wait struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	service string
	log     *slog.Logger

	mu     sync.Mutex
	limits map[*time.Timer]time.Duration // of the calls in progress
}

// NewWait returns a Wait for the named service, and the context for all requests to it. log may be nil.
func NewWait(ctx context.Context, service string, log *slog.Logger) (*Wait, context.Context) {
	w := &Wait{service: service, log: log, limits: map[*time.Timer]time.Duration{}}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	return w, httptrace.WithClientTrace(w.ctx, &httptrace.ClientTrace{GotFirstResponseByte: w.restart})
}

// For calls request, and logs the wait if it takes some seconds. At the limit, it cancels the context for good, and returns a *SilenceError,
// followed by the error of request if that has another cause. That error is transient.
func (w *Wait) For(limit time.Duration, request func() error) error {
	if w.log != nil {
		defer time.AfterFunc(mentionAfter, func() {
			w.log.Info(fmt.Sprintf("waiting for %s to answer, for up to %.0f seconds", w.service, limit.Seconds()))
		}).Stop()
	}
	defer w.stop(w.start(limit))
	err := request()
	switch silence, ok := context.Cause(w.ctx).(*SilenceError); {
	case !ok || err == nil:
		return err
	case errors.Is(err, context.Canceled) || errors.Is(err, silence):
		return Transient(silence)
	default:
		return Transient(fmt.Errorf("%w: %w", silence, err))
	}
}

func (w *Wait) start(limit time.Duration) *time.Timer {
	w.mu.Lock()
	defer w.mu.Unlock()
	timer := time.AfterFunc(limit, func() { w.cancel(&SilenceError{w.service, limit}) })
	w.limits[timer] = limit
	return timer
}

func (w *Wait) restart() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for timer, limit := range w.limits {
		timer.Reset(limit)
	}
}

func (w *Wait) stop(timer *time.Timer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	timer.Stop()
	delete(w.limits, timer)
}

// Close cancels the context.
func (w *Wait) Close() { w.cancel(nil) }
