package sim

import (
	"testing"
	"time"
)

// emaWorkloads returns workloads with use_ema: in exact steps, in rounds, and the second night of a log. That night
// ends with the model of a single run on the log.
func emaWorkloads(t *testing.T) []*Workload {
	t.Helper()
	l, err := newPeriodLog(`
name: periods-ema
model: [embedding: {input_dim: 60, output_dim: 5, sparse: true}, flatten, dense: {units: 3, activation: softmax}]
optimizer: {adam: {learning_rate: 0.02, use_ema: true}}`, 50)
	if err != nil {
		t.Fatal(err)
	}
	_, second, err := l.workloads(200)
	if err != nil {
		t.Fatal(err)
	}
	return []*Workload{wholeWorkload(t, "ema"), wholeWorkload(t, "emarounds"), second}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestAMovingAverageSurvivesRandomFaults(t *testing.T) {
	t.Parallel()
	start := time.Now()
	results := runAll(emaWorkloads(t), *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

func TestAMovingAverageSurvivesAKillAndAJoin(t *testing.T) {
	t.Parallel()
	for _, w := range emaWorkloads(t) {
		for _, large := range []bool{false, true} {
			o := quietOptions(1, w, 3)
			o.Compute, o.Large = 200*time.Millisecond, large
			mustRun(t, o, func(c *Cluster) {
				c.begin(3)
				c.killProcess(c.running()[0], killed)
				c.awaitView(2)
				c.startLate("late")
				c.awaitView(3)
			})
		}
	}
}
