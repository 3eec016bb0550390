package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

const spike = 0x1p55

func spikedWorkload(t *testing.T, fields string) *Workload {
	t.Helper()
	j, data, err := testjobs.Spiked(spike, fields)
	if err != nil {
		t.Fatal(err)
	}
	w, err := workloadOn(j, data, nil)
	if err == nil {
		err = w.trainAlone()
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// Each spike is retried on a coarser grid, and the step after it on a finer one. Odd seeds have programs, also on
// devices. The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestSpikesSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	const batch, quantized = "batch: {global: 8, microbatch: 2}\n", "sync: {local_steps: 1}"
	layers := []*Workload{spikedWorkload(t, batch), spikedWorkload(t, batch+quantized)}
	programs := []*Workload{
		tracedWorkload(t, testjobs.Traced{Spike: spike, Epochs: 12}),
		tracedWorkload(t, testjobs.Traced{Spike: spike, Coupled: true, Fed: true, Epochs: 8}),
		tensorWorkload(t, testjobs.Traced{Spike: spike, Fed: true, Pooled: 3, Epochs: 14, More: quantized}),
	}
	draw := func(seed int) Options {
		if seed%2 == 0 {
			return Draw(uint64(seed), layers)
		}
		o := Draw(uint64(seed), programs)
		o.withDevices()
		return o
	}
	if *seed >= 0 {
		runOne(t, draw(*seed))
		return
	}
	results, start := make([]*Result, *seeds/4), time.Now()
	onAllCores(len(results), func(i int) (more bool) {
		results[i] = Run(draw(*from + i))
		return true
	})
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}
