package step

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

func fedTask(t *testing.T, f testjobs.Fed) (*Task, *batches.Block) {
	t.Helper()
	j, data, err := f.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	task, err := NewTask(j, data, nil)
	if err != nil {
		t.Fatal(err)
	}
	return task, must(f.TensorFeed().Decode(task.FeedLayout()))(t)
}

func fedSolo(t *testing.T, task *Task, s *State, feed *batches.Block, threads int) *Solo {
	r := newSolo(task, s, threads)
	t.Cleanup(r.Close)
	SetFeed(r, func(number uint64) (*batches.Batch, error) { return feed.Batch(number), nil })
	return r
}

func advance(t *testing.T, r *Solo) {
	t.Helper()
	if _, err := r.Compute(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Commit()
}

func TestAFedRunResumesFromEachOfItsStatesWithAnyThreads(t *testing.T) {
	t.Parallel()
	task, feed := fedTask(t, testjobs.Fed{Training: true, Validation: true, Synchronized: true, Epochs: 4, Seed: 1})
	straight := fedSolo(t, task, task.Start(), feed, 1)
	for !straight.Done() {
		copied, err := FromSnapshot(task, Snapshot(task, straight.state))
		if err != nil {
			t.Fatal(err)
		}
		resumed := fedSolo(t, task, copied, feed, 3)
		advance(t, straight)
		advance(t, resumed)
		if straight.Digest() != resumed.Digest() {
			t.Fatalf("version %d differs after a resume", straight.Transition())
		}
	}
	if s := straight.state; s.Feed.Batches != feed.End || s.Feed.Hash != feed.Batch(feed.End-1).Hash {
		t.Errorf("the run has ended at %+v, but its feed has %d batches", s.Feed, feed.End)
	}
}

func TestBothVersionsOfAFeedGiveOneModel(t *testing.T) {
	t.Parallel()
	f := testjobs.Fed{Training: true, Validation: true, Epochs: 4, Seed: 1}
	task, feed := fedTask(t, f)
	train := func(feed *batches.Block) []float32 {
		r := fedSolo(t, task, task.Start(), feed, 1)
		for !r.Done() {
			advance(t, r)
		}
		return r.state.params
	}
	encoded := f.Batches()
	old := must(batches.Decode(testjobs.Block(encoded, 0, len(encoded)), task.FeedLayout()))(t)
	if old.HasTensors || !feed.HasTensors || !slices.Equal(train(old), train(feed)) {
		t.Error("the versions are equal, or the weights differ")
	}
}

// The validation of several batches is the mean over their samples, which Task.Evaluate gives for each batch.
func TestTheFeedEndsTheEpochsAndGivesTheirValidation(t *testing.T) {
	t.Parallel()
	task, feed := fedTask(t, testjobs.Fed{Training: true, Validation: true, Epochs: 4, Seed: 2})
	r := fedSolo(t, task, task.Start(), feed, 1)
	var loss, samples float64
	for !r.Done() {
		a := NextAttempt(task, r.state)
		if !NeedsBatch(task, a) {
			advance(t, r)
			continue
		}
		b, epochs := feed.Batch(r.state.Feed.Batches), len(r.state.History)
		if b.Has(batches.Validates) && b.Samples > 0 {
			e, err := task.Evaluate(t.Context(), r.state.params, &fedBatch{example: task.Train, batch: b})
			if err != nil {
				t.Fatal(err)
			}
			loss, samples = loss+e.Scalars[0]*float64(b.Samples), samples+float64(b.Samples)
		}
		advance(t, r)
		history := r.state.History
		if hasEnded := len(history) > epochs; hasEnded != (a.Kind == Update && b.Has(batches.IsLast)) {
			t.Fatalf("batch %d with the flags %b has led to %d epochs", b.Number, b.Flags, len(history))
		}
		if !b.Has(batches.Validates) || !b.Has(batches.IsLast) {
			continue
		}
		last := history[len(history)-1]
		isWrong := samples > 0 && math.Abs(float64(last.Validation[0])-loss/samples) > 1e-6
		if isWrong || samples == 0 && last.Validation != nil {
			t.Errorf("epoch %d has the validation %v, want the loss %v", last.Epoch, last.Validation, loss/samples)
		}
		if want := 0.05 / float64(last.Epoch); float64(last.LR) != want || !r.state.Feed.Pauses {
			t.Errorf("epoch %d has the rate %v, want %v, and a pause after it", last.Epoch, last.LR, want)
		}
		loss, samples = 0, 0
	}
}

func TestAStateRejectsTheBatchesOfAnotherFeed(t *testing.T) {
	t.Parallel()
	task, feed := fedTask(t, testjobs.Fed{Training: true, Epochs: 9, Seed: 3})
	_, other := fedTask(t, testjobs.Fed{Training: true, Epochs: 9, Seed: 4})
	_, validation := fedTask(t, testjobs.Fed{Validation: true, Epochs: 1})
	r := fedSolo(t, task, task.Start(), feed, 1)
	err := SetBatch(task, r.state, NextAttempt(task, r.state), validation.Batch(0))
	if err == nil || !strings.Contains(err.Error(), "needs a training batch") {
		t.Errorf("a validation batch gives the error %v", err)
	}
	for r.state.Step == 0 || r.state.Feed.Pauses {
		advance(t, r)
	}
	if err := SetBatch(task, r.state, NextAttempt(task, r.state), other.Batch(1)); !errors.Is(err, ErrDataChanged) {
		t.Errorf("a batch that follows another one gives the error %v", err)
	}
}

func TestRanksWithDifferentBatchesCommitNothing(t *testing.T) {
	t.Parallel()
	var headers [][]byte
	var task *Task
	var a *Attempt
	for seed := range uint64(2) {
		var feed *batches.Block
		task, feed = fedTask(t, testjobs.Fed{Training: true, Epochs: 1, Seed: seed})
		s := task.Start()
		a = NextAttempt(task, s)
		if err := SetBatch(task, s, a, feed.Batch(0)); err != nil {
			t.Fatal(err)
		}
		c, err := NewEngine(task, 1).Compute(t.Context(), a, shard.Range{Hi: 1}, s.params, nil)
		if err != nil {
			t.Fatal(err)
		}
		headers = append(headers, EncodeHeader(task, a, c, Checksums{}, 0, 0, 0))
	}
	if vd := Judge(task, a, AnonymousView(2), nil, headers, 0); !errors.Is(vd.Fatal, ErrDataChanged) {
		t.Errorf("the verdict is %+v", vd)
	}
}
