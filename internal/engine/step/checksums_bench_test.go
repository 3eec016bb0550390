package step

import (
	"context"
	"testing"
	"time"

	"github.com/dlnode/dlnode/shard"
)

// BenchmarkChecksums measures what checksums and audits cost one of three ranks, on one thread, with
// a dense network of 0.5 million parameters. The percentages are of the time that a step computes,
// without its all-reduce.
//
//	go test ./internal/engine/step -run '^$' -bench Checksums -benchtime 20x
func BenchmarkChecksums(b *testing.B) {
	t := textTask(b, `data: {synthetic: {samples: 4000, test_samples: 10, features: 784, classes: 10}}
model: [dense: {units: 512, activation: relu}, dense: {units: 256, activation: relu}, dense: {units: 10, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: adam
batch: {global: 384, microbatch: 8}`)
	s, e, copied := t.Start(), NewEngine(t, 1), NewState(t)
	share := shard.Range{Hi: t.Plan.Microbatches(0) / 3}
	timed := func(sum *time.Duration, f func()) {
		start := time.Now()
		f()
		*sum += time.Since(start)
	}
	var step, watch, audit time.Duration
	for b.Loop() {
		a := NextAttempt(t, s)
		timed(&step, func() {
			must(e.Compute(context.Background(), a, share, s.params, nil))(b)
			u := t.Optimizer.Begin(t.rate(s, 0), s.params, e.workers[0].grads, s.slots, 0)
			Sequential(u.Len(), u.Do)
		})
		timed(&watch, func() { WatchSum(s, Sequential) })
		a.SpotChecks, e.spotDigests = []int{share.Hi}, make([]uint64, 1) // of the next rank
		timed(&audit, func() {
			if err := e.workers[0].spotCheck(context.Background(), a, share.Hi, s.params); err != nil {
				b.Fatal(err)
			}
			AuditSum(s, Sequential)
			CopyState(copied, s, Sequential)
			ChecksumsOf(copied, Sequential)
		})
	}
	step, audit = step/time.Duration(b.N), audit/time.Duration(b.N)
	watch /= time.Duration(b.N)
	every := AuditInterval(step, audit, 0)
	b.ReportMetric(float64(step.Microseconds()), "step-µs")
	b.ReportMetric(100*watch.Seconds()/step.Seconds(), "watch-%")
	b.ReportMetric(float64(audit.Microseconds()), "audit-µs")
	b.ReportMetric(float64(every), "steps/audit")
	b.ReportMetric(100*(watch.Seconds()+audit.Seconds()/float64(every))/step.Seconds(), "all-%")
}
