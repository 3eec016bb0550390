package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// periodEnds has the end of each period of the log. A step has 16 samples, so the third period and the last are shorter
// than a step, and only the second ends with a full step.
var periodEnds = []int{70, 134, 139, 240, 261, 420, 505, 508}

// These jobs name a table, but get synthetic samples.
const (
	periodJob = `
data: {csv: {path: log, in_place: true, target: y, periods: {by: [dt], rows: 1}}}
loss: sparse_categorical_crossentropy
metrics: [accuracy]
batch: {global: 16, microbatch: 2}
shuffle: shards
checkpoint: {every_steps: 4}
`
	densePeriods = `
name: periods
model: [dense: {units: 9, activation: relu}, dropout: {rate: 0.2}, dense: {units: 3, activation: softmax}]
optimizer: {adam: {learning_rate: 0.1}}`

	sparsePeriods = `
name: periods-sparse
model:
  - embedding: {input_dim: 60, output_dim: 5, sparse: true}
  - flatten
  - dense: {units: 3, activation: softmax}
optimizer: {adam: {learning_rate: 0.02}}
sparse_optimizer: {adagrad: {learning_rate: 0.3}}`

	quantizedPeriods = `
name: periods-quantized
model: [dense: {units: 9, activation: relu}, dense: {units: 3, activation: softmax}]
optimizer: {adam: {learning_rate: 0.02}}
sync: {virtual_workers: 4, local_steps: 1}`
)

// nightData has the samples of one night.
type nightData struct {
	dataset.Dataset
	periods supply.Periods
}

// Supply adds the periods to the supply of data in memory.
func (d *nightData) Supply() supply.Supply {
	s := supply.Plain()
	s.Periods = &d.periods
	return s
}

// A periodLog is a job with periods, and all of its samples.
type periodLog struct {
	job     *job.Job
	samples dataset.Dataset
}

func newPeriodLog(model string, vocabulary int) (*periodLog, error) {
	j, err := job.Parse("periods.yaml", []byte(model+periodJob))
	if err != nil {
		return nil, err
	}
	source := job.Default()
	source.Data = &dataset.Synthetic{
		Samples: periodEnds[len(periodEnds)-1], TestSamples: 1, Features: 6, Classes: 3, Vocabulary: vocabulary,
	}
	samples, _, err := task.OpenData(context.Background(), source, dataset.Env{})
	return &periodLog{j, samples}, err
}

// night returns the workload that learns the log up to a number of rows, and its result in one process. It continues
// the night before, unless that is nil.
func (l *periodLog) night(before *step.Fitted, rows int) (*Workload, *step.Fitted, error) {
	periods, lo := supply.Periods{Night: supply.Night{Rows: rows}}, 0
	if before != nil {
		for learned := step.DataUseOf(before.Snapshot()).Night.Rows; periodEnds[periods.First] < learned; {
			lo = periodEnds[periods.First]
			periods.First++
		}
	}
	for i, end := periods.First, lo; end < rows; i++ {
		end = min(periodEnds[i], rows)
		periods.All = append(periods.All, supply.Period{End: end - lo, From: fmt.Sprint(i), To: fmt.Sprint(i)})
	}
	w, err := workloadOn(l.job, &nightData{dataset.Slice(l.samples, lo, rows), periods}, nil)
	if err != nil {
		return nil, nil, err
	}
	if before != nil {
		start, err := step.NightStart(before.Snapshot(), false)
		if err != nil {
			return nil, nil, err
		}
		if w.Task, err = w.Task.WithStart(start); err != nil {
			return nil, nil, err
		}
	}
	fit, err := step.Fit(context.Background(), w.Task, 1, nil)
	if err != nil {
		return nil, nil, err
	}
	w.Name, w.Want = fmt.Sprintf("%s[%d:%d]", w.Name, lo, rows), fit.State
	return w, fit, nil
}

// workloads returns the run on the whole log, and the second of two nights. The first night has ended after some rows.
func (l *periodLog) workloads(firstRows int) (whole, second *Workload, _ error) {
	whole, want, err := l.night(nil, l.samples.Len())
	if err != nil {
		return nil, nil, err
	}
	_, first, err := l.night(nil, firstRows)
	if err != nil {
		return nil, nil, err
	}
	second, got, err := l.night(first, l.samples.Len())
	if err == nil && got.Model != want.Model {
		err = fmt.Errorf("%s ends with the model %x, but %s with %x", second.Name, got.Model, whole.Name, want.Model)
	}
	return whole, second, err
}

// Neighbors in the result have different jobs, since outsiders train the next workload. TestSeedsWithAdoption has the
// nights of one job.
var periodWorkloadsOnce = sync.OnceValues(func() ([]*Workload, error) {
	var wholes, seconds []*Workload
	for _, c := range []struct {
		model                 string
		vocabulary, firstRows int
	}{
		{densePeriods, 0, 137},     // the second night begins with a period that is shorter than a step
		{sparsePeriods, 50, 100},   // the first night ends in the middle of a period
		{quantizedPeriods, 0, 139}, // the first night ends with a period
	} {
		l, err := newPeriodLog(c.model, c.vocabulary)
		if err != nil {
			return nil, err
		}
		whole, second, err := l.workloads(c.firstRows)
		if err != nil {
			return nil, err
		}
		wholes, seconds = append(wholes, whole), append(seconds, second)
	}
	return append(wholes, seconds...), nil
})

func periodWorkloads(t *testing.T) []*Workload {
	t.Helper()
	all, err := periodWorkloadsOnce()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestPeriodsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	if *seed >= 0 {
		runOne(t, Draw(uint64(*seed), periodWorkloads(t)))
		return
	}
	start := time.Now()
	results := runAll(periodWorkloads(t), *from, *seeds, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

// The check "shards" fails if one node scores a shard, and another learns it.
func TestANodeScoresAndLearnsOnlyItsShardsOfAPeriod(t *testing.T) {
	t.Parallel()
	for _, w := range periodWorkloads(t) {
		for _, nodes := range []int{2, 3, 8} {
			var cluster *Cluster
			mustRun(t, quietOptions(uint64(nodes), w, nodes), func(c *Cluster) {
				cluster = c
				c.begin(1)
			})
			if s := cluster.shards; s.refusals > 0 {
				t.Errorf("%s on %d nodes: %d loans, %d refusals", w.Name, nodes, s.loans, s.refusals)
			}
		}
	}
}
