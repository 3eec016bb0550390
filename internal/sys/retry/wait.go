package retry

import (
	"context"
	"fmt"
	"log/slog"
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
// run between two calls, so a response can be read after the call that requested it.
type Wait struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	service string
	log     *slog.Logger
}

// NewWait returns a Wait for the named service, and the context for all requests to it. log may be nil.
func NewWait(ctx context.Context, service string, log *slog.Logger) (*Wait, context.Context) {
	w := &Wait{service: service, log: log}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	return w, w.ctx
}

// For calls request, and logs the wait if it takes some seconds. At the limit, it cancels the context for good, and returns a *SilenceError.
func (w *Wait) For(limit time.Duration, request func() error) error {
	if w.log != nil {
		defer time.AfterFunc(mentionAfter, func() {
			w.log.Info(fmt.Sprintf("waiting for %s to answer, for up to %.0f seconds", w.service, limit.Seconds()))
		}).Stop()
	}
	defer time.AfterFunc(limit, func() { w.cancel(&SilenceError{w.service, limit}) }).Stop()
	err := request()
	if silence, ok := context.Cause(w.ctx).(*SilenceError); ok && err != nil {
		return silence
	}
	return err
}

// Close cancels the context.
func (w *Wait) Close() { w.cancel(nil) }
