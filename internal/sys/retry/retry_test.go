package retry

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestARequestIsRepeatedUnlessThatIsPointless(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ctx   context.Context
		err   error
		calls int
		took  time.Duration
	}{
		"success":   {context.Background(), Final(nil), 1, 0},
		"transient": {context.Background(), io.EOF, 4, 7 * time.Second},
		"final":     {context.Background(), Final(io.EOF), 1, 0},
		"canceled":  {canceled, io.EOF, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls, start := 0, time.Now()
			err := Do(c.ctx, time.Second, func() error { calls++; return c.err })
			if took := time.Since(start); calls != c.calls || took != c.took || errors.Is(err, io.EOF) != (c.err != nil) {
				t.Errorf("%s: %v after %d calls in %v, want %d calls in %v", name, err, calls, took, c.calls, c.took)
			}
		})
	}
}
