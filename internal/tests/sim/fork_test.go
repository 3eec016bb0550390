package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestForksRankTheirBaseDespiteRandomFaults(t *testing.T) {
	t.Parallel()
	short := func(rate float64, epochs int) *Workload {
		w, err := newWorkload(stops, func(j *job.Job) {
			j.Numerics, j.Optimizer, j.Epochs = numerics.Newest, adam(rate), epochs
			j.EarlyStopping.Monitor, j.EarlyStopping.Patience = "val_loss", epochs
		})
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	base, err := step.Fit(t.Context(), short(0.02, 3).Task, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	improving, ruinous := short(0.02, 12), short(30, 12)
	forks := []*Workload{improving, ruinous}
	for _, w := range forks {
		if w.Task, err = w.Task.WithStart(base.Snapshot()); err != nil {
			t.Fatal(err)
		}
		fit, err := step.Fit(t.Context(), w.Task, 1, nil)
		if err != nil || (fit.Model == base.Model) != (w == ruinous) {
			t.Fatalf("only the ruinous fork should restore its base (error: %v)", err)
		}
		w.Want = fit.State
	}
	start := time.Now()
	results := runAll(forks, *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}
