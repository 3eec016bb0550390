package step

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/shard"
)

const imageJob = `name: images
data: {synthetic: {samples: 60, test_samples: 10, features: 60, classes: 3, shape: [5, 4, 3]}}
model: [flatten, dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 20, microbatch: 5}
epochs: 3
validation: {split: 0.2}
`

// watched is a dataset that counts reads, and lets them fail or wait.
type watched struct {
	dataset.Dataset
	mu         sync.Mutex
	prefetched []int
	reads      atomic.Int64
	broken     atomic.Bool
	gate       chan struct{} // each read sends to it, unless it is nil,
	open       chan struct{} // and then waits for this
}

func (w *watched) Read(i int, x, y []float32) (uint64, error) {
	w.reads.Add(1)
	if w.gate != nil {
		w.gate <- struct{}{}
		<-w.open
	}
	if w.broken.Load() {
		return 0, errors.New("bad sector")
	}
	return w.Dataset.Read(i, x, y)
}

func (w *watched) Prefetch(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.prefetched = append(w.prefetched, i)
}

// A dataset gets the list of a microbatch's samples before the first one is read.
func TestSamplesArePrefetchedBeforeTheyAreRead(t *testing.T) {
	task, data := imageTask(t, "")
	at := microbatch{kind: Update, step: 1, index: 2}
	data.broken.Store(true) // the first read is the last
	if err := newSamples(task).load(at); err == nil {
		t.Fatal("no error")
	}
	if want := task.Plan.Samples(at.step, at.index, nil); !slices.Equal(data.prefetched, want) {
		t.Errorf("prefetched %v, want %v", data.prefetched, want)
	}
}

// imageTask returns the task of a job on images, and its training data.
func imageTask(t *testing.T, more string) (*Task, *watched) {
	t.Helper()
	task := textTask(t, "%s", imageJob+more)
	w := &watched{Dataset: task.Train}
	task.Train = w
	return task, w
}

// started returns a running prefetcher, which the end of the test closes.
func started(t *testing.T, task *Task) *prefetcher {
	r, ended := newPrefetcher(task), make(chan struct{})
	go func() {
		defer close(ended)
		r.run()
	}()
	t.Cleanup(func() {
		r.close()
		<-ended
	})
	return r
}

func TestPrefetchedSamplesAreReadOnce(t *testing.T) {
	task, data := imageTask(t, "")
	w := NewEngine(task, 1).workers[0]
	w.prefetch = started(t, task)
	one, two := microbatch{kind: Update, step: 1, index: 2}, microbatch{kind: Update, step: 1, index: 3}
	w.prefetch.request(one)
	w.prefetch.request(one)
	if err := w.load(one); err != nil || w.current.loaded != one {
		t.Fatalf("loaded %v: %v", w.current.loaded, err)
	}
	if n := data.reads.Load(); n != 5 {
		t.Errorf("%d reads for a microbatch of 5 samples", n)
	}
	w.prefetch.request(two)
	other := microbatch{kind: Evaluate, step: 2, index: 0}
	if err := w.load(other); err != nil || w.current.loaded != other { // not what was guessed
		t.Fatalf("loaded %v: %v", w.current.loaded, err)
	}
	alone := newSamples(task)
	if err := alone.load(other); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(alone.batch.X, w.current.batch.X) || alone.idSum != w.current.idSum {
		t.Error("after a wrong guess, the samples differ")
	}
}

// An error of the prefetcher is reported only if the worker gets it as well.
func TestFailedPrefetchIsRepeatedByTheWorker(t *testing.T) {
	task, data := imageTask(t, "")
	w := NewEngine(task, 1).workers[0]
	w.prefetch = started(t, task)
	at := microbatch{kind: Update, step: 0, index: 0}
	data.broken.Store(true)
	w.prefetch.request(at)
	if err := w.load(at); err == nil || !strings.Contains(err.Error(), "bad sector") {
		t.Errorf("the error is %v", err)
	}
	w.prefetch.request(at)
	w.prefetch.await(nil, at) // which fails
	data.broken.Store(false)
	if err := w.load(at); err != nil {
		t.Errorf("an error that has passed is returned: %v", err)
	}
}

// A microbatch that isn't needed is abandoned at the next sample.
func TestPrefetchCanBeCancelled(t *testing.T) {
	task, data := imageTask(t, "")
	data.gate, data.open = make(chan struct{}), make(chan struct{})
	r := started(t, task)
	r.request(microbatch{kind: Update, step: 0, index: 0})
	<-data.gate
	data.open <- struct{}{}
	<-data.gate // the second sample is being read
	r.cancel()
	data.open <- struct{}{}
	if r.await(nil, microbatch{kind: Update, step: 0, index: 1}) {
		t.Error("it has a microbatch that was not requested")
	}
	if n := data.reads.Load(); n != 2 {
		t.Errorf("%d reads, want 2", n)
	}
}

// A node whose data hang names the cause, whichever read it is that hangs.
func TestEngineReportsThatItWaitsForSamples(t *testing.T) {
	for name, compute := range map[string]func(*worker, *Attempt, []float32) error{
		"unit of work": func(w *worker, a *Attempt, params []float32) error { return w.computeUnit(a, 0, params, microbatch{}) },
		"spot check":   func(w *worker, a *Attempt, params []float32) error { return w.spotCheck(t.Context(), a, 0, params) },
	} {
		task, data := imageTask(t, "")
		data.gate, data.open = make(chan struct{}), make(chan struct{})
		data.broken.Store(true) // the first read is the last
		e, s, done := NewEngine(task, 1), task.Start(), make(chan error)
		a := NextAttempt(task, s)
		e.begin(a, shard.Range{Hi: 1}, nil)
		e.workers[0].ctx = t.Context()
		go func() { done <- compute(e.workers[0], a, s.Params()) }()
		<-data.gate
		if got := e.WaitingFor(); !strings.Contains(got, "is waiting for samples") {
			t.Errorf("%s: during a read, the engine reports %q", name, got)
		}
		close(data.open)
		if err := <-done; err == nil || e.WaitingFor() != "" {
			t.Errorf("%s: after a failed read, the error is %v and the engine reports %q", name, err, e.WaitingFor())
		}
	}
}

// Workers claim each microbatch once, including those reserved for others.
func TestEveryMicrobatchIsClaimedOnce(t *testing.T) {
	task, _ := imageTask(t, "")
	p := NewPool(NewEngine(task, 3))
	defer p.Close()
	a := NextAttempt(task, task.Start())
	for _, r := range []shard.Range{{Lo: 0, Hi: 0}, {Lo: 1, Hi: 2}, {Lo: 0, Hi: 3}, {Lo: 0, Hi: 4}, {Lo: 2, Hi: 9}} {
		j := p.begin(context.Background(), a, r, nil, nil)
		workers := j.workers
		var got []int64
		for i := 0; ; i = (i + 1) % workers { // each reserves one more, and idle workers take over reserved ones
			mb := p.claim(i, j)
			if mb == none {
				break
			}
			got = append(got, mb)
			p.reserveNext(i, j)
		}
		slices.Sort(got)
		var want []int64
		for mb := r.Lo; mb < r.Hi; mb++ {
			want = append(want, int64(mb))
		}
		if !slices.Equal(got, want) {
			t.Errorf("of %v, %v are claimed", r, got)
		}
	}
}

func TestPrefetchingDoesNotChangeABit(t *testing.T) {
	task, data := imageTask(t, "augment: {rotation_range: 90}\n")
	var states [][32]byte
	for _, threads := range []int{1, 2, 3} {
		for _, least := range []time.Duration{0, time.Hour} {
			f := solo(t, task, threads)
			for _, w := range f.pool.engine.workers {
				w.prefetch.minCost = least
			}
			states = append(states, must(f.fit(t.Context(), nil))(t).State)
		}
	}
	if same := slices.Compact(states); len(same) != 1 {
		t.Errorf("the states are %x", same)
	}
	if data.reads.Load() == 0 {
		t.Error("nothing was read")
	}
}

// slow is a dataset whose reads advance a clock by a millisecond each.
type slow struct {
	dataset.Dataset
	clock *atomic.Int64
}

func (s slow) Read(i int, x, y []float32) (uint64, error) {
	s.clock.Add(int64(time.Millisecond))
	return s.Dataset.Read(i, x, y)
}

// Input.Waited is the time that workers wait for the samples of this step: not of an evaluation, and
// not the time of a prefetcher.
func TestInputTimes(t *testing.T) {
	task, _ := imageTask(t, "")
	var clock atomic.Int64
	task.Train, task.Validation = slow{task.Train, &clock}, slow{task.Validation, &clock}
	f := solo(t, task, 1)
	f.pool.engine.SetClock(func() time.Duration { return time.Duration(clock.Load()) })
	w := f.pool.engine.workers[0]
	w.prefetch.minCost = time.Hour // no prefetching
	var waited, read time.Duration
	var trained uint64 // retries read their samples again
	for !f.Done() {
		f.advance(t)
		if f.attempt.Kind == Update {
			trained += f.verdict.Count
			waited += f.part.Input.Waited
			read += f.part.Input.Read
		}
	}
	if waited != time.Duration(trained)*time.Millisecond {
		t.Errorf("waited %v for %d samples of 1ms, %d attempts repeated", waited, trained, f.state.Repeats)
	}
	if read <= 0 {
		t.Error("reading took no time")
	}

	// The same samples, prefetched.
	at := microbatch{kind: Update, step: 0, index: 1}
	w.prefetch.request(at)
	w.prefetch.await(nil, at)
	f.pool.engine.begin(NextAttempt(task, task.Start()), shard.Range{Hi: 1}, nil)
	if err := w.load(at); err != nil {
		t.Fatal(err)
	}
	collected := must(f.pool.engine.collect(t.Context(), NextAttempt(task, task.Start()), Sequential))(t)
	if in := collected.Input; in.Waited != 0 || in.Read <= 0 {
		t.Errorf("with prefetching: waited %v, read for %v", in.Waited, in.Read)
	}
}

// Training samples differ from epoch to epoch, validation samples don't.
func TestOnlyTrainingSamplesAreAugmented(t *testing.T) {
	plain, _ := imageTask(t, "")
	task, _ := imageTask(t, "augment: {rotation_range: 90, width_shift_range: 0.3}\n")
	if plain.Trajectory == task.Trajectory {
		t.Error("the run fingerprint does not depend on the augmentation")
	}
	read := func(task *Task, at microbatch) *samples {
		s := newSamples(task)
		if err := s.load(at); err != nil {
			t.Fatal(err)
		}
		return s
	}
	first := microbatch{kind: Update, step: 0, index: 0}
	if a, b := read(plain, first), read(task, first); slices.Equal(a.batch.X, b.batch.X) || !slices.Equal(a.batch.IDs, b.batch.IDs) {
		t.Error("the training samples are not augmented, or are others")
	}
	if !slices.Equal(read(task, first).batch.X, read(task, first).batch.X) {
		t.Error("the same sample of an epoch is augmented in two ways")
	}
	held := microbatch{kind: Evaluate, step: 3, index: 1}
	if !slices.Equal(read(plain, held).batch.X, read(task, held).batch.X) {
		t.Error("validation samples are augmented")
	}
	seen := map[string]int{} // of sample 7, by epoch
	for step := range task.TotalSteps() {
		for mb := range task.Plan.Microbatches(step) {
			s := read(task, microbatch{kind: Update, step: step, index: mb})
			if i := slices.Index(s.batch.IDs, 7); i >= 0 {
				seen[fmt.Sprint(s.batch.X[i*60:(i+1)*60])]++
			}
		}
	}
	if len(seen) != task.Job.Epochs {
		t.Errorf("in %d epochs, a sample is augmented in %d ways", task.Job.Epochs, len(seen))
	}
}

func TestAugmentationNeedsImages(t *testing.T) {
	text := strings.Replace(imageJob, ", shape: [5, 4, 3]", "", 1) + "augment: {horizontal_flip: true}\n"
	if _, err := openTask(t, parseJob(t, "%s", text)); err == nil || !strings.HasPrefix(err.Error(), "job.yaml:8: augment: ") {
		t.Errorf("the error is %v", err)
	}
}
