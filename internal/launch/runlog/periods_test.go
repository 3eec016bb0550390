package runlog

import (
	"math"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

const (
	periodRows = 512
	periodsJob = `
data: {csv: {path: log, in_place: true, target: y, periods: {by: [dt], rows: 1}}}
model: [dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.1}}
batch: {global: 32, microbatch: 16}
shuffle: shards
`
)

// faultyLog has four periods, of which the last has wrong labels.
type faultyLog struct{ dataset.Dataset }

func (l faultyLog) Read(i int, x, y []float32) (uint64, error) {
	id, err := l.Dataset.Read(i, x, y)
	if i >= 3*periodRows {
		y[0] = float32((int(y[0]) + 1) % 3)
	}
	return id, err
}

func (l faultyLog) Supply() supply.Supply {
	s := supply.Plain()
	s.Periods = &supply.Periods{Night: supply.Night{Rows: l.Len()}}
	for end := periodRows; end <= l.Len(); end += periodRows {
		s.Periods.All = append(s.Periods.All, supply.Period{End: end, Fresh: "1"})
	}
	return s
}

// An older release has finished first nights whose last period is bad.
func TestAReplayDoesNotStopBeforeABadPeriod(t *testing.T) {
	data, _, err := (&dataset.Synthetic{Samples: 4 * periodRows, TestSamples: 1, Features: 5, Classes: 3}).Generate()
	if err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse("log.yaml", []byte(periodsJob))
	if err != nil {
		t.Fatal(err)
	}
	task, err := step.NewTask(j, faultyLog{data}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := step.Fit(t.Context(), task, 1, nil); err == nil || !strings.Contains(err.Error(), "period 4") {
		t.Fatalf("training ends with %v, want a bad period 4", err)
	}
	p := &Replay{Log: &Log{}, Run: recomputer(t, task)}
	if diff, err := p.To(t.Context(), math.MaxUint64); diff != nil || err != nil || !p.Run.Done() {
		t.Errorf("the replay ends with the difference %v and the error %v", diff, err)
	}
}
