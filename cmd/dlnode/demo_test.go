package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

func TestTheDemoWaitsForADownloadOnlyWhileDataArrives(t *testing.T) {
	t.Parallel()
	for bytesPerSecond, want := range map[int64]time.Duration{0: demoPatience, 1000: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := unlessStalled(t.Context(), quietMain().dataEnv(), demoPatience, func(ctx context.Context, env dataset.Env) error {
				for second := int64(1); second <= 60 && notify.Wait(ctx, nil, time.Second); second++ {
					env.Progress(dataset.Progress{Done: second * bytesPerSecond})
				}
				return context.Cause(ctx)
			})
			if took := time.Since(began); took != want || (err != nil) != (bytesPerSecond == 0) {
				t.Errorf("%d bytes per second: ended after %v (%v), want %v", bytesPerSecond, took, err, want)
			}
		})
	}
}
