package retry

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestARequestIsRepeatedAsItsPolicySays(t *testing.T) {
	const s = time.Second
	busy := fmt.Errorf("reading: %w", Classify(io.EOF))
	closed := make(chan struct{})
	close(closed)
	for name, c := range map[string]struct {
		policy Policy
		err    error
		calls  int
		took   time.Duration
	}{
		"success":   {Briefly(s), Classify(nil), 1, 0},
		"transient": {Briefly(s), busy, 4, 7 * s},
		"unmarked":  {Briefly(s), io.EOF, 1, 0},
		"denied":    {Briefly(s), Classify(fs.ErrPermission), 1, 0},
		"limited":   {Policy{Pause: s, Limit: 10 * s}, busy, 4, 7 * s},
		"canceled":  {Policy{Pause: s, MaxPause: 2 * s}, busy, 1801, time.Hour},
		"own rule":  {Policy{Pause: s, Attempts: 2, Retries: func(error) bool { return true }}, io.EOF, 2, s},
		"woken":     {Policy{Pause: s, Attempts: 2, Woken: func() <-chan struct{} { return closed }}, busy, 2, 0},
		"no pause": {
			Policy{Pause: s, Attempts: 2, Pausing: func(error, time.Duration) time.Duration { return 0 }}, busy, 2, 0,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			calls, start := 0, time.Now()
			err := c.policy.Do(ctx, func() error { calls++; return c.err })
			if took := time.Since(start); calls != c.calls || took != c.took || err != c.err {
				t.Errorf("%s: %v after %d calls in %v, want %d calls in %v", name, err, calls, took, c.calls, c.took)
			}
		})
	}
}

func TestOnlyAPatientCallerOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder // the handler locks it
		patient := WithPatience(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
		end := time.Now().Add(time.Hour)
		request := func() error {
			if time.Now().Before(end) {
				return Transient(io.EOF)
			}
			return nil
		}
		for _, ctx := range []context.Context{t.Context(), WithoutPatience(patient)} {
			if err := Await(ctx, "data", request); !IsTransient(err) {
				t.Errorf("without patience: %v", err)
			}
		}
		err := Await(patient, "data", request)
		if warnings := strings.Count(log.String(), WaitingText("data")); err != nil || warnings != 60 {
			t.Errorf("%v after %d warnings, want one each minute", err, warnings)
		}
	})
}
