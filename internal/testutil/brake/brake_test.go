package brake

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyLateStepsOfTheRunWaitAndOnlyUntilTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f, run := File(filepath.Join(dir, "brake")), filepath.Join(dir, "run")
		if err := f.Apply(run, 10, 40); err != nil {
			t.Fatal(err)
		}
		if w, err := f.For(filepath.Join(dir, "run-2", "node-1")); w != nil || err != nil {
			t.Errorf("a node of another run is braked, or has an error: %v", err)
		}
		wait, err := f.For(filepath.Join(run, "node-1"))
		if wait == nil {
			t.Fatalf("a node of the run is not braked: %v", err)
		}
		check := func(what string, ctx context.Context, completed uint64, want time.Duration) {
			t.Helper()
			began := time.Now()
			if wait(ctx, completed); time.Since(began) != want {
				t.Errorf("%s waits for %s, want %s", what, time.Since(began), want)
			}
		}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		check("an early step", t.Context(), 9, 0)
		check("a late step", t.Context(), 10, grace/30)
		check("a cancelled step", cancelled, 10, 0)
		for range 2 {
			if err := f.Release(); err != nil {
				t.Fatal(err)
			}
		}
		check("a step after the release", t.Context(), 10, 0)
		if w, err := f.For(filepath.Join(run, "node-1")); w != nil || err != nil {
			t.Errorf("a node that starts after the release is braked, or has an error: %v", err)
		}
	})
}
