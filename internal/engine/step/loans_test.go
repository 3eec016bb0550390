package step

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// countedReads counts the samples that are read from a dataset.
type countedReads struct {
	dataset.Dataset
	reads *atomic.Int64
}

func (d countedReads) Read(i int, x, y []float32) (uint64, error) {
	d.reads.Add(1)
	return d.Dataset.Read(i, x, y)
}

func withShards(j *job.Job) { j.Shuffle = job.ShuffleShards }

func allShards(t *Task) shard.Range { return shard.Range{Hi: t.Plan.MaxMicrobatches()} }

// lendFrom returns a Borrow that a task answers. change may modify each answer.
func lendFrom(t *testing.T, lender *Task, change func(encoded []byte) []byte) Borrow {
	return func(ctx context.Context, _ int, r LoanRequest, accept func([]byte) error) bool {
		encoded, err := lender.Lend(ctx, allShards(lender), r)
		if err != nil {
			t.Error(err)
		}
		return accept(change(encoded)) == nil
	}
}

// A Solo owns no shards, so it borrows every microbatch.
func TestBorrowedSamplesGiveTheSameBits(t *testing.T) {
	longtest.OnlyOrRaced(t)
	for _, f := range testjobs.Whole() {
		t.Run(f.Name, func(t *testing.T) {
			j := must(job.Parse(f.Name, f.Text))(t)
			if j.Batch.Pooled > 0 {
				t.Skip("a pooled job cannot have shards")
			}
			withShards(j)
			task := must(openTask(t, j))(t)
			want := Digest(task, finalState(t, task))
			task.Backbone.Forget()
			var loans atomic.Int64
			s := solo(t, task, 2)
			s.pool.engine.SetBorrow(lendFrom(t, task, func(encoded []byte) []byte {
				loans.Add(1)
				return encoded
			}))
			must(s.fit(t.Context(), nil))(t)
			if s.Digest() != want || loans.Load() == 0 {
				t.Errorf("the state after %d loans is %x, want %x", loans.Load(), s.Digest(), want)
			}
		})
	}
}

func TestANodeReadsAnotherShardOnlyIfTheLoanIsInvalid(t *testing.T) {
	lender := changedTask(t, testjobs.Stopping, withShards)
	want := Digest(lender, finalState(t, lender))
	for name, change := range map[string]func([]byte) []byte{
		"intact":    func(b []byte) []byte { return b },
		"truncated": func(b []byte) []byte { return b[1:] },
		"corrupt":   func(b []byte) []byte { return slices.Concat(b[:9], []byte{b[9] ^ 1}, b[10:]) },
	} {
		var reads atomic.Int64
		task := *lender
		task.Train, task.Validation = countedReads{task.Train, &reads}, countedReads{task.Validation, &reads}
		s := solo(t, &task, 2)
		s.pool.engine.SetBorrow(lendFrom(t, lender, change))
		must(s.fit(t.Context(), nil))(t)
		if s.Digest() != want || (reads.Load() == 0) != (name == "intact") {
			t.Errorf("%s: the state after %d reads is %x, want %x", name, reads.Load(), s.Digest(), want)
		}
	}
}

func TestOnlyTheLoansOfTheLastStepAreKept(t *testing.T) {
	task := changedTask(t, testjobs.Stopping, withShards)
	e, loans := NewEngine(task, 1), 0
	e.SetBorrow(lendFrom(t, task, func(encoded []byte) []byte {
		loans++
		return encoded
	}))
	state := task.Start()
	var got []int
	for _, step := range []uint64{0, 0, 1, 0} {
		a := NextAttempt(task, state)
		a.Step, a.Shards = step, shard.Range{Hi: 1}
		must(e.Compute(t.Context(), a, shard.Range{Hi: 3}, state.params, nil))(t)
		got = append(got, loans)
	}
	if want := []int{2, 2, 4, 6}; !slices.Equal(got, want) {
		t.Errorf("loans after each attempt: %v, want %v", got, want)
	}
}

func TestANodeLendsOnlyMicrobatchesOfItsShards(t *testing.T) {
	task := changedTask(t, testjobs.Stopping, withShards)
	own := shard.Range{Lo: 1, Hi: 3}
	evaluated := EvaluationShare(task, 0, own)
	for kind, lent := range map[Kind]shard.Range{Update: own, Evaluate: evaluated} {
		for _, index := range []int{lent.Lo - 1, lent.Lo, lent.Hi - 1, lent.Hi} {
			_, err := task.Lend(t.Context(), own, LoanRequest{kind, 0, index})
			if contains(lent, index) && err != nil || !contains(lent, index) && !errors.Is(err, ErrNotOwned) {
				t.Errorf("%s, microbatch %d: %v", kind, index, err)
			}
		}
	}
	for _, r := range []LoanRequest{{Update, 0, -1}, {Update, 0, 1 << 30}, {Evaluate, 0, 1 << 30}, {Finish, 0, 1}} {
		if _, err := task.Lend(t.Context(), own, r); err == nil || errors.Is(err, ErrNotOwned) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// slowReads is a dataset in which each read takes a second of a simulated clock.
type slowReads struct {
	dataset.Dataset
	now *time.Duration
}

func (d slowReads) Read(i int, x, y []float32) (uint64, error) {
	*d.now += time.Second
	return d.Dataset.Read(i, x, y)
}

func TestOnlyWithShardsTheWaitForDataIsNoWork(t *testing.T) {
	for _, change := range []func(*job.Job){withShards, func(*job.Job) {}} {
		task := changedTask(t, testjobs.Stopping, change)
		var now time.Duration
		task.Train = slowReads{task.Train, &now}
		e, state := NewEngine(task, 1), task.Start()
		e.SetClock(func() time.Duration { return now })
		a := NextAttempt(task, state)
		a.SpotChecks = []int{1}
		c := must(e.Compute(t.Context(), a, shard.Range{Hi: 1}, state.params, nil))(t)
		head := EncodeHeader(task, a, c, Checksums{}, 0, uint64(now+time.Millisecond), 0)
		vd := Judge(task, a, AnonymousView(1), nil, [][]byte{head}, 0)
		var delay time.Duration
		if task.Sharded() {
			delay = now
		}
		want := shard.Work{Nanos: uint64(now - delay + time.Millisecond), Threads: 1}
		if vd.Work[0] != want || vd.DataDelay() != delay {
			t.Errorf("work %+v and delay %s, want %+v and %s", vd.Work, vd.DataDelay(), want, delay)
		}
	}
}

func TestARankTellsWhatItsCacheHolds(t *testing.T) {
	task := changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Shuffle = job.ShuffleShards })
	state := task.Start()
	a := NextAttempt(task, state)
	c := must(NewEngine(task, 1).Compute(t.Context(), a, shard.Range{Hi: 1}, state.params, nil))(t)
	c.Uncached = 3
	const auditNanos = 77
	head := EncodeHeader(task, a, c, Checksums{}, 0, 0, auditNanos)
	vd := Judge(task, a, AnonymousView(1), nil, [][]byte{head}, 0)
	if !slices.Equal(vd.Uncached, []int{3}) || vd.AuditNanos != auditNanos {
		t.Errorf("%v uncached, want 3; an audit of %d ns", vd.Uncached, vd.AuditNanos)
	}
}
