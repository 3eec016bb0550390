package step

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// roundsTask returns a task with 96 samples in their stored order, followed by some fields.
func roundsTask(t *testing.T, rest string, args ...any) *Task {
	t.Helper()
	return testTask(t, testjobs.File{Name: "rounds", Text: fmt.Appendf(nil, `definitions: keras
data: {synthetic: {samples: 96, test_samples: 4, features: 30, classes: 3}}
model: [dense: 8, batch_normalization, dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
optimizer: adam
shuffle: none
`+rest, args...)})
}

// Later rounds differ in their number of steps, which keys the noise of the quantization.
func TestTheFirstPooledRoundIsThatOfALargeBatch(t *testing.T) {
	t.Parallel()
	firstRound := func(batch string) *State {
		task := roundsTask(t, "batch: %s\nsync: {virtual_workers: 3, local_steps: 4}", batch)
		solo := fedSolo(t, task, task.Start(), nil, 2)
		for solo.state.Step == 0 {
			advance(t, solo)
		}
		return solo.state
	}
	pooled, large := firstRound("{global: 4, pooled: 3}"), firstRound("{global: 12, microbatch: 4}")
	if pooled.Step != 12 || large.Step != 4 {
		t.Errorf("the rounds have %d and %d steps, want 12 and 4", pooled.Step, large.Step)
	}
	if !slices.Equal(pooled.params, large.params) {
		t.Error("the weights differ")
	}
}

func TestPooledRoundsAreNearlyEqualPartsOfAnEpoch(t *testing.T) {
	t.Parallel()
	task := roundsTask(t, "batch: {global: 1, pooled: 5}\nsync: {virtual_workers: 5, local_steps: 7}\nepochs: 8")
	var lengths []uint64
	for at := uint64(0); at < task.TotalSteps(); at += lengths[len(lengths)-1] {
		lengths = append(lengths, UpdateSteps(task, at))
	}
	first, last := lengths[:5], lengths[len(lengths)-3:]
	if !slices.Equal(first, []uint64{20, 20, 20, 20, 16}) || !slices.Equal(last, []uint64{35, 35, 26}) {
		t.Errorf("the rounds have %v steps", lengths)
	}
}

func TestPooledRoundsResumeFromEachStateWithAnyThreads(t *testing.T) {
	t.Parallel()
	stored := roundsTask(t, "batch: {global: 7, pooled: 3}\nsync: {virtual_workers: 3, local_steps: 4}\nepochs: 2")
	expectResumable(t, stored, nil)
	for _, workers := range []int{2, 3} { // an epoch has up to seven batches, some with two microbatches
		f := testjobs.Fed{Training: true, Validation: true, Pooled: workers, LocalSteps: 2, Epochs: 6}
		task, feed := fedTask(t, f)
		s, trained := expectResumable(t, task, feed), uint64(0)
		for number := range feed.End {
			if !feed.Batch(number).Has(batches.Validates) {
				trained++
			}
		}
		if s.Feed.Batches != feed.End || s.Step != trained {
			t.Errorf("it has ended with step %d of %d, and batch %d of %d", s.Step, trained, s.Feed.Batches, feed.End)
		}
	}
}
