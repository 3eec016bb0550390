// Package retry repeats a request that may fail for a moment, and limits the wait for one that gets no answer.
package retry

import (
	"context"
	"errors"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// attempts is the maximum number of calls.
const attempts = 4

// Do calls f until it succeeds, its error is [Final], or ctx is done, but at most four times. It returns the last error. The pause between
// two calls doubles each time.
func Do(ctx context.Context, pause time.Duration, f func() error) error {
	for n := 1; ; n, pause = n+1, 2*pause {
		err := f()
		if err == nil || n == attempts || ctx.Err() != nil || errors.As(err, new(finalError)) {
			return err
		}
		notify.Wait(ctx, nil, pause)
	}
}

// Final marks an error after which [Do] does not try again. It returns nil for nil.
func Final(err error) error {
	if err == nil {
		return nil
	}
	return finalError{err}
}

type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }
