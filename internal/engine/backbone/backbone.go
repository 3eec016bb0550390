// Package backbone caches the features of a frozen backbone: the layers of a model before the first trainable one, such as a
// pretrained network with trainable: false.
//
//	data ──► backbone ──► cache ──► trained part ──► loss
//
// The features of a sample are the same in every step, so they are computed once and cached, up to a memory limit. The training state
// holds no parameters of the backbone, and no step sums, sends or checks them.
package backbone

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/nn"
)

// Backbone is the frozen first part of a model, with its cache. Methods that say so accept nil.
type Backbone struct {
	Model  *nn.Model        // the frozen layers
	Params []float32        // their parameters, in the order of Model.Tensors
	Now    func() time.Time // time.Now, except in tests

	data  map[Split]dataset.Dataset // from which Import verifies features
	check func(x, y []float32) error
	cache map[Split][]atomic.Pointer[features] // by sample index
	free  atomic.Int64                         // bytes left for the cache

	mu  sync.Mutex
	own []sampleRef // cached samples whose features this process computed, in order of computation
}

// Split is the training or the validation set. Its value is sent between nodes.
type Split byte

// The splits.
const (
	Training   Split = 1
	Validation Split = 2
)

// features holds the input of the trained part for one sample, with the label.
type features struct {
	id   uint64
	x, y []float32
}

// defaultLimit is the size of the cache, in bytes.
const defaultLimit = 1 << 30

// cacheBytes returns the memory that a cached sample of n values uses, including bookkeeping.
func cacheBytes(n int) int64 { return int64(4*n + 96) }

// New returns a backbone with zero parameters and an empty cache. validation may be nil. check rejects invalid samples.
func New(model *nn.Model, train, validation dataset.Dataset, check func(x, y []float32) error) *Backbone {
	f := &Backbone{
		Model: model, Params: make([]float32, model.NumParams()), Now: time.Now, check: check,
		data: map[Split]dataset.Dataset{Training: train, Validation: validation}, cache: map[Split][]atomic.Pointer[features]{},
	}
	for split, d := range f.data {
		if d != nil {
			f.cache[split] = make([]atomic.Pointer[features], d.Len())
		}
	}
	f.free.Store(defaultLimit)
	return f
}

// Limit sets the size of the cache, by default 1 GiB. It must be called before training. f may be nil.
func (f *Backbone) Limit(bytes int64) {
	if f != nil {
		f.free.Store(bytes)
	}
}

// Tensors lists the tensors of the backbone. f may be nil.
func (f *Backbone) Tensors() []checkpoint.Tensor {
	if f == nil {
		return nil
	}
	return tensors.Of(f.Model, "", f.Params)
}

// Missing returns those of the indices whose features are not cached. f may be nil.
func (f *Backbone) Missing(split Split, indices []int) []int {
	if f == nil {
		return indices
	}
	cache := f.cache[split]
	return slices.DeleteFunc(slices.Clone(indices), func(i int) bool { return cache[i].Load() != nil })
}

// Reader reads samples through a backbone, in batches of at most maxReaderBytes. It is not safe for concurrent use.
type Reader struct {
	*Backbone
	NoCache bool          // bypass the cache, as spot checks do
	Took    time.Duration // spent in the backbone's forward pass since Begin

	w       *nn.Workspace
	raw     []float32 // the inputs of the pending samples
	pending []pending
}

// pending is a sample that has been read. Flush writes its features to x.
type pending struct {
	at   *atomic.Pointer[features]
	of   sampleRef
	id   uint64
	x, y []float32
}

// maxReaderBytes is the approximate limit of a reader's activation memory.
const maxReaderBytes = 64 << 20

// NewReader returns a reader that computes at most maxBatch samples at a time. It returns nil if f is nil.
func (f *Backbone) NewReader(maxBatch int) *Reader {
	if f == nil {
		return nil
	}
	n := max(1, min(maxBatch, int(maxReaderBytes/f.activationBytes())))
	return &Reader{Backbone: f, w: f.Model.NewPredictionWorkspace(n), raw: make([]float32, n*f.Model.InputLen()), pending: make([]pending, 0, n)}
}

// activationBytes estimates the memory of a reader's activations for one sample. An inference workspace reuses a few buffers.
func (f *Backbone) activationBytes() int64 {
	const buffers = 4
	widest := int64(1)
	for _, layer := range f.Model.Summary() {
		values := int64(1)
		for _, n := range layer.Output {
			values *= int64(n)
		}
		widest = max(widest, values)
	}
	return buffers * 4 * widest
}

// Begin prepares the reader for a microbatch. It drops samples left pending by a failed one.
func (r *Reader) Begin() {
	r.pending, r.Took = r.pending[:0], 0
	r.w.ShareWith(nil)
}

// ShareWith lets other threads help with the layers, until the next Begin.
func (r *Reader) ShareWith(t kernel.Team) { r.w.ShareWith(t) }

// Read fills x and y with the features and the label of sample i of a split, and returns its id. On a cache miss it reads the sample
// from data, and x may not be filled until Flush.
func (r *Reader) Read(ctx context.Context, split Split, data dataset.Dataset, i int, x, y []float32) (id uint64, err error) {
	of := sampleRef{split, i}
	at := &r.cache[of.split][of.index]
	if f := at.Load(); f != nil && !r.NoCache {
		copy(x, f.x)
		copy(y, f.y)
		return f.id, nil
	}
	in := r.Model.InputLen()
	raw := r.raw[len(r.pending)*in:][:in]
	if id, err = dataset.ReadContext(ctx, data, i, raw, y); err != nil {
		return 0, err
	}
	if err := r.check(raw, y); err != nil {
		return 0, err
	}
	r.pending = append(r.pending, pending{at, of, id, x, y})
	if len(r.pending) == cap(r.pending) {
		err = r.Flush(ctx)
	}
	return id, err
}

// Flush computes the features of all pending samples.
func (r *Reader) Flush(ctx context.Context) error {
	n := len(r.pending)
	if n == 0 {
		return nil
	}
	start := r.Now()
	defer func() { r.Took += r.Now().Sub(start) }()
	r.w.Cancelled = func() bool { return ctx.Err() != nil }
	out := r.w.Forward(r.Params, &nn.Batch{N: n, X: r.raw[:n*r.Model.InputLen()]}, nn.Key{}, false)
	width := r.Model.OutputLen()
	all := r.pending
	r.pending = r.pending[:0]
	if r.w.Aborted() {
		return context.Cause(ctx)
	}
	for i, s := range all {
		copy(s.x, out[i*width:(i+1)*width])
		if !r.NoCache && s.at.Load() == nil && r.store(s.at, &features{s.id, slices.Clone(s.x), slices.Clone(s.y)}) {
			r.mu.Lock()
			r.own = append(r.own, s.of)
			r.mu.Unlock()
		}
	}
	return nil
}

// store caches the features of a sample. It returns false if the cache is full or already has them.
func (f *Backbone) store(at *atomic.Pointer[features], s *features) bool {
	size := cacheBytes(len(s.x) + len(s.y))
	if f.free.Add(-size) < 0 || !at.CompareAndSwap(nil, s) {
		f.free.Add(size)
		return false
	}
	return true
}

// Forget empties the cache. It is called when a node is proved faulty, since that node may have supplied features. f may be nil.
func (f *Backbone) Forget() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, cache := range f.cache {
		for i := range cache {
			if s := cache[i].Swap(nil); s != nil {
				f.free.Add(cacheBytes(len(s.x) + len(s.y)))
			}
		}
	}
	f.own = nil
}

// Bytes returns the approximate memory use of r. r may be nil.
func (r *Reader) Bytes() int64 {
	if r == nil {
		return 0
	}
	return int64(r.w.Bytes()+4*len(r.raw)) + int64(cap(r.pending))*r.activationBytes()
}

// Memory returns the bytes that the parameters and a full cache use, for labels of the given length. f may be nil.
func (f *Backbone) Memory(labels int) int64 {
	if f == nil {
		return 0
	}
	samples := 0
	for _, cache := range f.cache {
		samples += len(cache)
	}
	return 4*int64(f.Model.NumParams()) + min(f.free.Load(), int64(samples)*cacheBytes(f.Model.OutputLen()+labels))
}
