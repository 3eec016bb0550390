// Package retry decides what happens after a request has failed.
//
// The code that makes a request marks its error as [Transient] if a later attempt may succeed. A [Policy] repeats the
// request for a short time. After that, a node of a cluster keeps waiting in [Await]. Any other process returns the
// error, whose mark gives it the exit code after which a supervisor restarts it.
package retry

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// Transient marks an error after which a later attempt may succeed. It returns nil for nil.
func Transient(err error) error {
	if err == nil {
		return nil
	}
	return transientError{err}
}

// IsTransient reports whether an error or one of its causes has the mark of [Transient].
func IsTransient(err error) bool { return errors.As(err, new(transientError)) }

// Classify marks the error of an object store as transient, unless a repeated request would get the same answer.
func Classify(err error) error {
	for _, final := range []error{fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrInvalid, errors.ErrUnsupported} {
		if errors.Is(err, final) {
			return err
		}
	}
	return Transient(err)
}

// A Policy says when a failed request is repeated. A limit of 0 is no limit, and the functions may be nil.
type Policy struct {
	Pause    time.Duration // before the second attempt; it then doubles
	MaxPause time.Duration
	Attempts int           // limits the number of attempts
	Limit    time.Duration // no attempt begins later than this after the first

	// Retries reports whether an error is worth another attempt. The default is IsTransient.
	Retries func(error) bool
	// Pausing is called with each error that Retries and Attempts let pass. It returns the pause, which it may change.
	Pausing func(err error, pause time.Duration) time.Duration
	// Woken is called before each attempt. Its channel ends the pause after that attempt.
	Woken func() <-chan struct{}
}

// Briefly returns the policy for a request that a user may be waiting for.
func Briefly(pause time.Duration) Policy { return Policy{Pause: pause, Attempts: 4} }

// Do calls request until it succeeds, the policy gives up, or ctx ends. It returns the last result of request.
func (p Policy) Do(ctx context.Context, request func() error) error {
	if p.Retries == nil {
		p.Retries = IsTransient
	}
	began := time.Now()
	for attempt, backoff := 1, p.Pause; ; attempt, backoff = attempt+1, 2*backoff {
		var woken <-chan struct{}
		if p.Woken != nil {
			woken = p.Woken()
		}
		err := request()
		if err == nil || ctx.Err() != nil || attempt == p.Attempts || !p.Retries(err) {
			return err
		}
		if p.MaxPause > 0 {
			backoff = min(backoff, p.MaxPause)
		}
		pause := backoff
		if p.Pausing != nil {
			pause = p.Pausing(err, pause)
		}
		isLate := p.Limit > 0 && time.Since(began)+pause > p.Limit
		if isLate || pause > 0 && !notify.Wait(ctx, woken, pause) {
			return err
		}
	}
}
