package step

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/augment"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/backbone"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/shard"
)

// microbatch identifies a microbatch of a step (Update) or of the validation set (Evaluate). The zero value means none.
type microbatch struct {
	kind  Kind
	step  uint64
	index int
	fed   *fedBatch // whose samples it has; nil if it has stored ones
	batch uint64    // of a validation: see Task.ValidationBatches
}

// split returns the split that the samples of mb belong to.
func (mb microbatch) split() backbone.Split {
	if mb.kind == Update {
		return backbone.Training
	}
	return backbone.Validation
}

// samples holds one microbatch in memory, augmented and validated. Its content is a function of the job, the data and the microbatch.
type samples struct {
	task    *Task
	loaded  microbatch // the microbatch in batch
	batch   nn.Batch   // slices of x, y, weights and ids
	idSum   uint64     // of shard.Mix(id), mod 2^64
	planned microbatch // the microbatch that data, indices and places describe
	source             // of its samples
	indices []int      // their indices in data
	places  [][]byte   // their memory; empty unless the dataset is in memory
	x, y    []float32  // buffers for the largest microbatch
	weights []float32  // likewise; used if the dataset has sample weights
	mean    weightMean
	masked  maskedMean
	ids     []uint64
	raw     []float32        // a sample before augmentation; nil without augmentation
	frozen  *backbone.Reader // nil without a frozen backbone
	work    *atomic.Uint64   // incremented with each sample; may be nil
	ctx     context.Context  // cancels loading
	loans   *loans           // of the engine; may be nil

	train, validation source
	plain             supply.Batch // the loader for the batches of a feed, which are in memory

	// What reading has shown: see row_groups.go.
	skips   []bool // by planned sample, whether its row is skipped
	found   findings
	isEmpty bool // all rows are skipped, and batch has a sample that does not count

	// helpers is the worker's submitter while the worker loads or waits for these samples, and so runs no parallel loops itself; otherwise nil.
	helpers    atomic.Pointer[team.Submitter]
	scratch    kernel.Scratch // for loops at that submitter
	shareAfter time.Duration  // the constant shareAfter, except in tests
}

// A source is a dataset, and the batch that must be loaded before its samples are read.
type source struct {
	data   dataset.Dataset
	loader supply.Batch
}

func newSamples(t *Task) *samples {
	info, width, micro := t.Train.Info(), t.InputLen(), t.mostInMicrobatch()
	s := &samples{
		task: t, indices: make([]int, 0, micro), ids: make([]uint64, micro), weights: make([]float32, micro),
		x: make([]float32, micro*width), y: make([]float32, micro*info.Target), ctx: context.Background(),
		shareAfter: shareAfter, plain: supply.PlainBatch(),
	}
	s.train.data, s.train.loader = supply.NewBatch(t.Train)
	s.validation.data, s.validation.loader = supply.NewBatch(t.Validation)
	if t.Augmenter != nil {
		s.raw = make([]float32, width)
	}
	s.frozen = t.Backbone.NewReader(micro)
	return s
}

// bytes returns the approximate memory use of s.
func (s *samples) bytes() int64 {
	return int64(4*(len(s.x)+len(s.y)+len(s.raw))) + s.frozen.Bytes()
}

// backboneTime returns how much of the last load was spent in the backbone's forward pass.
func (s *samples) backboneTime() time.Duration {
	if s.frozen == nil {
		return 0
	}
	return s.frozen.Took
}

// plan sets data, indices and places for a microbatch, unless they are set for it already.
func (s *samples) plan(mb microbatch) {
	if s.planned == mb {
		return
	}
	if mb.fed != nil {
		s.planned, s.source, s.places = mb, source{mb.fed, s.plain}, s.places[:0]
		_, s.indices = s.task.samplesOf(mb, s.indices)
		return
	}
	s.planned, s.source = mb, s.validation
	if mb.kind == Update || s.task.HasPeriods() {
		s.source = s.train
	}
	_, s.indices = s.task.samplesOf(mb, s.indices)
	if s.frozen == nil { // with a backbone, most samples come from its cache
		s.places = dataset.Places(s.places[:0], s.data, s.indices)
	}
}

// load reads the samples of a microbatch from the dataset.
func (s *samples) load(mb microbatch) error {
	s.loaded = microbatch{}
	if s.frozen != nil {
		s.frozen.Begin()
	}
	s.plan(mb)
	if !s.borrow() {
		s.task.readAhead(mb)
	}
	if err := s.loadBatch(); err != nil {
		return err
	}
	data := s.data
	dataset.Prefetch(data, s.task.Backbone.Missing(mb.split(), s.indices))
	info, n := data.Info(), len(s.indices)
	nx, ny := s.task.InputLen(), info.Target
	s.batch = nn.Batch{N: n, X: s.x[:n*nx], Y: s.y[:n*ny], IDs: s.ids[:n]}
	if dataset.Weights(data) != nil {
		s.batch.W = s.weights[:n]
	}
	if err := s.loadAll(mb); err != nil {
		return err
	}
	if s.batch.W != nil && info.SkipsSteps() {
		s.mean.normalize(s.task, mb, s.batch.W)
	}
	if err := s.setMeanSteps(mb); err != nil {
		return err
	}
	s.idSum = 0
	for _, id := range s.batch.IDs {
		s.idSum += shard.Mix(id)
	}
	s.dropSkipped()
	s.loaded = mb
	return nil
}

// shareAfter is how long a thread loads samples before others help. It loads samples in memory faster alone, into its own cache.
const shareAfter = 100 * time.Microsecond

// loadAll fills the batch sequentially until idle threads can help. They then share the remaining samples, or the backbone's forward pass.
func (s *samples) loadAll(mb microbatch) error {
	var start time.Time
	for j := range s.batch.N {
		switch submitter := s.helpers.Load(); {
		case submitter == nil:
		case s.frozen != nil:
			s.frozen.ShareWith(submitter)
		case submitter.Free() == 1:
		case start.IsZero():
			start = time.Now()
		case time.Since(start) >= s.shareAfter:
			return s.loadShared(submitter, mb, j)
		}
		if err := s.loadOne(mb, j, s.raw); err != nil {
			return err
		}
	}
	if s.frozen != nil {
		return s.frozen.Flush(s.ctx)
	}
	return nil
}

// loadShared loads the samples from index first on, with the help of idle threads. If several fail, it returns the error of the first.
func (s *samples) loadShared(submitter *team.Submitter, mb microbatch, first int) error {
	errs := make([]error, s.batch.N-first)
	var end atomic.Int64 // samples after a failed one are skipped
	end.Store(int64(len(errs)))
	submitter.Run(&s.scratch, min(len(errs), submitter.Free()), len(errs), func(thread *kernel.Scratch, j int) {
		if int64(j) > end.Load() {
			return
		}
		if errs[j] = s.loadOne(mb, first+j, thread.Room(0, len(s.raw))); errs[j] != nil {
			end.Store(int64(j))
		}
	})
	return cmp.Or(errs...)
}

// loadOne loads sample j of the batch. raw is a buffer for the sample before augmentation.
func (s *samples) loadOne(mb microbatch, j int, raw []float32) (err error) {
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	if ahead := j + 2; ahead < len(s.places) {
		kernel.PrefetchNow(s.places[ahead])
	}
	b, i := &s.batch, s.indices[j]
	if b.W != nil {
		b.W[j] = dataset.Weights(s.data).Weight(i)
	}
	nx, ny := len(b.X)/b.N, len(b.Y)/b.N
	b.IDs[j], err = s.loadSample(i, mb, raw, b.X[j*nx:(j+1)*nx], b.Y[j*ny:(j+1)*ny])
	if err != nil && errors.Is(err, supply.ErrSkipped) && s.task.findingsLen() > 0 {
		b.IDs[j], s.skips[j] = s.data.ID(i), true
	} else if err != nil && mb.fed != nil {
		return fmt.Errorf("batch %d of the feed: sample %d: %w", mb.fed.batch.Number, i, err)
	} else if err != nil {
		return fmt.Errorf("dataset %s: sample %d: %w", diag.DataName(s.data.Info().Name), i, err)
	}
	if s.work != nil {
		s.work.Add(1)
	}
	return nil
}

// loadSample reads sample i into x and y, and augments it if it is a training sample.
func (s *samples) loadSample(i int, mb microbatch, raw, x, y []float32) (id uint64, err error) {
	if mb.fed != nil && mb.fed.batch.Tensors != nil { // the pass reads these itself, and neither x nor y
		return mb.fed.Read(i, nil, nil)
	}
	data := s.data
	if s.frozen != nil {
		return s.frozen.Read(s.ctx, mb.split(), data, i, x, y)
	}
	t, augmented := s.task, s.task.Augmenter != nil && mb.kind == Update
	if !augmented {
		raw = x
	}
	if id, err = t.readRaw(s.ctx, mb, data, i, raw, y); err != nil {
		return 0, err
	}
	if err := t.CheckSample(raw, y); err != nil {
		return 0, err
	}
	if augmented {
		t.Augmenter.Sample(x, raw, augment.Key{Seed: t.Job.Seed, Epoch: t.Plan.Epoch(t.scheme.inPlan(mb).step), ID: id})
	}
	return id, nil
}

// loadUncached is like load, but bypasses the cached features of the backbone.
func (s *samples) loadUncached(mb microbatch) error {
	if s.frozen != nil {
		s.frozen.NoCache = true
		defer func() { s.frozen.NoCache = false }()
	}
	return s.load(mb)
}

// samplesOf returns the dataset of a microbatch and the indices of its samples. It reuses the memory of list.
func (t *Task) samplesOf(mb microbatch, list []int) (dataset.Dataset, []int) {
	data, first := t.Validation, 0
	var plan shard.EvalPlan
	switch {
	case mb.fed != nil:
		data, plan = mb.fed, t.planOf(&mb.fed.batch.Label)
		mb.index -= mb.fed.firstMicrobatch
	case mb.kind == Update:
		mb = t.scheme.inPlan(mb)
		return t.Train, t.Plan.Samples(mb.step, mb.index, list)
	case t.HasPeriods():
		return t.Train, t.scoredSamples(mb, list)
	default:
		first, plan = t.validationPlan(mb.batch)
	}
	lo, hi := plan.Range(mb.index)
	list = list[:0]
	for i := lo; i < hi; i++ {
		list = append(list, first+i)
	}
	return data, list
}
