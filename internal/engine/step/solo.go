package step

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// Solo runs a task's steps in a single process. [Fit] trains with it, and every other way to train must be bit-identical to it. Solo also
// verifies a run against its journal: if the results of a step differ, one of them was computed incorrectly.
//
//	for !r.Done() {
//		got, err := r.Compute(ctx)       // the next step, to compare with the journal
//		part, err := r.Part(ctx, lo, hi) // the share of the node that computed these microbatches
//		r.Commit()                       // apply the step to the state
//	}
type Solo struct {
	task     *Task
	state    *State
	pool     *Pool
	parallel ParallelFor
	sum      *allreduce.Reducer
	view     *view.View     // of the one rank, for Judge
	seq      uint64         // of the last all-reduce
	gradient *EpochGradient // for FitStates; otherwise nil
	feed     Feed           // see SetFeed
	parts    bool           // Part may recompute microbatches before Commit

	// The last attempt.
	attempt *Attempt
	part    Contribution
	mean    Gradient
	verdict *Verdict
}

// Fitted is the result of Fit.
type Fitted struct {
	Params  []float32      // all tensors, at the offsets of nn.Model.Tensors
	History []report.Epoch // the results of each epoch
	Steps   uint64         // optimizer steps done
	Model   [32]byte       // SHA-256 of the model.safetensors in the checkpoint of the last state
	State   [32]byte       // SHA-256 of the whole state

	snapshot *checkpoint.Snapshot
}

// Snapshot returns the final state, which package checkpoint writes and inference.NewPredictor reads. It is not a copy and must not be
// modified.
func (f *Fitted) Snapshot() *checkpoint.Snapshot { return f.snapshot }

// Fit trains a task in this process, without network or files, on the given number of threads (0 means one for each physical core).
// If epoch is not nil, it is called after each epoch.
func Fit(ctx context.Context, t *Task, threads int, epoch func(report.Epoch)) (*Fitted, error) {
	if epoch == nil {
		return fitAlone(ctx, t, threads, nil, nil)
	}
	return fitAlone(ctx, t, threads, nil, func(e EpochState) { epoch(e.Epoch) })
}

// FitStates is like Fit, but the callback also receives the parameters and the gradient.
func FitStates(ctx context.Context, t *Task, threads int, epoch func(EpochState)) (*Fitted, error) {
	return fitAlone(ctx, t, threads, &EpochGradient{}, epoch)
}

func fitAlone(ctx context.Context, t *Task, threads int, gradient *EpochGradient, epoch func(EpochState)) (*Fitted, error) {
	r, err := openSolo(t, nil, threads)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	r.gradient = gradient
	return r.fit(ctx, epoch)
}

func (r *Solo) fit(ctx context.Context, epoch func(EpochState)) (*Fitted, error) {
	for !r.Done() {
		if err := r.next(ctx); err != nil {
			return nil, err
		}
		r.gradient.Keep(r.task, r.attempt, r.verdict.Skip, r.mean.Dense, r.parallel)
		r.Commit()
		if e := EpochComplete(r.task, r.state, r.attempt.Kind); e != nil && epoch != nil {
			for _, within := range EpochsWithin(r.state.History) {
				epoch(NewEpochState(r.task, within, nil, nil))
			}
			epoch(NewEpochState(r.task, *e, r.state, r.gradient.Of(r.state)))
		}
	}
	s := r.state
	last := Snapshot(r.task, s)
	if err := s.Lost(); err != nil {
		return nil, err
	}
	m := checkpoint.Describe(last)
	return &Fitted{r.task.WholeParams(s.params), s.History, s.Step, m.ModelDigest(), m.Digest(), last}, nil
}

// NewRecomputer returns a Solo that starts from a checkpoint of the task's run, or from the initial state if from is nil. It uses the given
// number of threads (0 means one for each physical core). The caller closes it.
func NewRecomputer(t *Task, from *checkpoint.Snapshot, threads int) (*Solo, error) {
	r, err := openSolo(t, from, threads)
	if err != nil {
		return nil, err
	}
	r.parts = true
	r.pool.engine.Sums() // so that Part doesn't overwrite the mean gradient
	return r, nil
}

// openSolo checks that the task can be trained here, and returns a Solo at a checkpoint or, if from is nil, at the initial state.
func openSolo(t *Task, from *checkpoint.Snapshot, threads int) (*Solo, error) {
	if err := CheckArithmetic(); err != nil {
		return nil, err
	}
	if from == nil {
		if t.LacksWeights() {
			return nil, ErrNoWeights
		}
		return newSolo(t, t.Start(), threads), nil
	}
	s, err := FromSnapshot(t, from)
	if err != nil {
		return nil, err
	}
	return newSolo(t, s, threads), nil
}

func newSolo(t *Task, s *State, threads int) *Solo {
	return soloOn(NewPool(NewEngine(t, cmp.Or(threads, cores.Threads()))), s)
}

func soloOn(p *Pool, s *State) *Solo {
	t := p.engine.task
	return &Solo{task: t, state: s, pool: p, parallel: p.ParallelFor, sum: allreduce.New(WithSizes(t, allreduce.Config{World: 1})), view: AnonymousView(1)}
}

// A Feed returns the batch of a feed that has a number.
type Feed func(number uint64) (*batches.Batch, error)

// SetFeed gives a Solo the batches that a task with a feed needs.
func SetFeed(r *Solo, feed Feed) { r.feed = feed }

// takeBatch gives an attempt the next batch that it needs.
func (r *Solo) takeBatch(a *Attempt) error {
	if r.feed == nil {
		return errors.New("a job with a feed needs a node with a run directory, into which its batches are written")
	}
	batch, err := r.feed(NextBatch(r.state, a))
	if err != nil {
		return err
	}
	return SetBatch(r.task, r.state, a, batch)
}

// Close stops the goroutines.
func (r *Solo) Close() { r.pool.Close() }

// Done reports whether the run has ended.
func (r *Solo) Done() bool { return r.state.Next == Done }

// Transition returns the version of the state.
func (r *Solo) Transition() uint64 { return r.state.Transition }

// Step returns the number of optimizer steps done.
func (r *Solo) Step() uint64 { return r.state.Step }

// Watch returns the checksum of the state, as journals record it with the next step.
func (r *Solo) Watch() string { return fmt.Sprintf("%016x", WatchSum(r.state, r.parallel)) }

// Digest returns the SHA-256 of the whole state, as in the manifest of its checkpoint.
func (r *Solo) Digest() [32]byte { return Digest(r.task, r.state) }

// Recomputed describes a state change with the same values as a journal.
type Recomputed struct {
	Transition   uint64 // state version after the change
	Kind         Kind
	Step         uint64 // steps done after the change
	Microbatches int    // over all ranks; the number of virtual workers if Virtual is set
	Virtual      bool   // the change is an update of a job with sync or pooled steps
	Steps        uint64 // of an update; otherwise 0
	Samples      uint64
	Watch        string // checksum of the state before the change
	Gradient     string // sum of the fixed-point gradient; "" if there was no update
}

// Compute computes the next state change, without applying it.
func (r *Solo) Compute(ctx context.Context) (Recomputed, error) {
	if r.Done() {
		return Recomputed{}, errors.New("the run has ended: there is no step to compute")
	}
	if err := r.next(ctx); err != nil {
		return Recomputed{}, err
	}
	a, s := r.attempt, r.state
	got := Recomputed{
		Transition: s.Transition + 1, Kind: a.Kind, Step: s.Step, Microbatches: Microbatches(r.task, a),
		Samples: r.verdict.Count, Watch: r.Watch(),
	}
	if err := s.Lost(); err != nil {
		return Recomputed{}, err
	}
	if a.Kind == Update {
		got.Steps, got.Virtual = Steps(r.task, a), r.task.Job.HasVirtualWorkers()
		got.Step += got.Steps
		if !r.verdict.Skip {
			got.Gradient = fmt.Sprintf("%016x", r.verdict.GradSum)
		}
	}
	return got, nil
}

// StateAfter advances a Solo to the end of a step. The snapshot is valid until the Solo advances again.
func StateAfter(ctx context.Context, r *Solo, step uint64) (*checkpoint.Snapshot, error) {
	for r.Step() < step && !r.Done() {
		if err := r.next(ctx); err != nil {
			return nil, err
		}
		r.Commit()
	}
	if r.Step() != step {
		return nil, fmt.Errorf("the run has no such state after that of step %d", r.Step())
	}
	snapshot := Snapshot(r.task, r.state)
	return snapshot, r.state.Lost()
}

// LogsAfter advances a Solo until it has consumed so many batches of its feed. It returns what the job's batch_logs
// report for the last of these, which may be one for training or for validation.
func LogsAfter(ctx context.Context, r *Solo, batches uint64) (logs []report.Number, err error) {
	s := r.state
	if s.Feed.Batches >= batches {
		return nil, fmt.Errorf("the run has already consumed %d batches", s.Feed.Batches)
	}
	for s.Feed.Batches < batches && !r.Done() {
		if err := r.next(ctx); err != nil {
			return nil, err
		}
		r.Commit()
	}
	switch {
	case s.Lost() != nil:
		return nil, s.Lost()
	case s.Feed.Batches != batches:
		return nil, fmt.Errorf("the run has no such state change after that of batch %d", s.Feed.Batches)
	case r.attempt.Kind == Evaluate:
		for _, mean := range r.verdict.Metrics {
			logs = append(logs, report.Number(mean))
		}
		return logs, nil
	case len(s.History) > 0 && s.lastEpochEnd() == s.Step:
		return s.History[len(s.History)-1].Train, nil
	}
	return EpochMeans(r.task, s), nil
}

// LastResults returns Verdict.Results of the state change that [LogsAfter] has ended with.
func LastResults(r *Solo) []byte { return r.verdict.Results }

// next makes attempts at the next state change until one succeeds.
func (r *Solo) next(ctx context.Context) error {
	if err := r.state.Lost(); err != nil {
		return err
	}
	a := NextAttempt(r.task, r.state)
	for NeedsBatch(r.task, a) {
		if err := r.takeBatch(a); err != nil {
			return err
		}
	}
	for ; a != nil; a = r.verdict.Retry {
		if err := r.try(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// try makes one attempt: everything that a node does in a step, with an all-reduce of one rank.
func (r *Solo) try(ctx context.Context, a *Attempt) error {
	if r.parts { // a recomputed run has learned its periods, and an older release may have judged them otherwise
		a.scored = nil
	}
	a.Alone = !r.parts
	all := shard.Range{Hi: Microbatches(r.task, a)}
	var c Contribution
	if all.Hi > 0 || a.Fed != nil {
		var err error
		if c, err = r.pool.computeAndWait(ctx, a, all, r.state.params); err != nil {
			return err
		}
	}
	if err := CheckRows(r.state, a, c, r.parallel); err != nil {
		return &FatalError{fmt.Errorf("step %d: %w: this machine has faulty memory", a.Step, err)}
	}
	r.seq++
	op := allreduce.Op{Seq: r.seq, Header: EncodeHeader(r.task, a, c, Checksums{}, 0, 0, 0), Each: r.parallel}
	if a.Kind == Update {
		PrepareAllReduce(r.task, &op, a, Sums{c.Grad, c.Mean})
	}
	send := func([]int, allreduce.Frame) { panic("step: an all-reduce of one rank sends a frame") }
	if _, err := r.sum.Start(op, send); err != nil {
		return err
	}
	headers, ok := r.sum.Done()
	if !ok {
		panic("step: an all-reduce of one rank is not complete")
	}
	reduced := CompleteReduce(r.task, a, c, headers, r.sum.Total(), r.parallel)
	r.attempt, r.part, r.mean = a, c, reduced.Mean
	r.verdict = Judge(r.task, a, r.view, []shard.Range{all}, reduced.Headers, reduced.Total)
	if r.verdict.Fatal != nil {
		return &FatalError{r.verdict.Fatal}
	}
	return r.verdict.OutOfSync
}

// SharesExchanges reports whether the parts of the update from the last Compute depend on each other.
func SharesExchanges(r *Solo) bool { return HasExchanges(r.task, r.attempt) }

// Part is [PartOf] for the units from lo to hi-1.
func (r *Solo) Part(ctx context.Context, lo, hi int) (string, error) {
	a := r.attempt
	if n := Microbatches(r.task, a); a.Kind != Update || lo < 0 || hi < lo || hi > n {
		return "", fmt.Errorf("invalid microbatch range [%d, %d) for %s %d, which has %d microbatches", lo, hi, a.Kind, a.Step+1, n)
	}
	units := make([]int, hi-lo)
	for i := range units {
		units[i] = lo + i
	}
	return PartOf(ctx, r, units)
}

// PartOf recomputes some units of the update from the last Compute. The units must be in ascending order. It returns
// the sum of their fixed-point gradients, as journals record it for each node. Exchanges give the sums of that Compute.
func PartOf(ctx context.Context, r *Solo, units []int) (string, error) {
	a := *r.attempt
	n, previous := Microbatches(r.task, &a), -1
	for _, unit := range units {
		if a.Kind != Update || unit <= previous || unit >= n {
			return "", fmt.Errorf("invalid microbatches %v for %s %d, which has %d microbatches", units, a.Kind, a.Step+1, n)
		}
		previous = unit
	}
	a.Order, a.isReplay = units, true
	c, err := r.pool.computeAndWait(ctx, &a, shard.Range{Hi: len(units)}, r.state.params)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%016x", c.Grad.Ints()+c.Rows.ints()), nil
}

// Commit applies the state change that was computed.
func (r *Solo) Commit() {
	Commit(r.task, r.state, r.attempt, r.verdict, r.mean, r.parallel)
}
