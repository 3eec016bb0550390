// Package backbone caches the features of a frozen backbone: the layers of a model before the first one that learns, such as a
// pretrained network with trainable: false.
//
//	data ──► backbone ──► cache ──► trained part ──► loss
//
// The features of a sample are the same in every step, so they are computed once and cached while there is room. States hold no
// parameters of the backbone, and no step sums, sends or checks them.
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
	Model  *nn.Model
	Params []float32
	Now    func() time.Time // time.Now, except in tests

	data  map[Split]dataset.Dataset
	check func(x, y []float32) error
	kept  map[Split][]atomic.Pointer[features] // by the index of the sample
	room  atomic.Int64                         // bytes that may still be cached

	mu  sync.Mutex
	own []place // samples whose features this process has computed and cached, in that order
}

// Split is the training or the validation set. Its value is sent between nodes.
type Split byte

// The splits.
const (
	Training   Split = 1
	Validation Split = 2
)

// features are a sample as the trained part takes it.
type features struct {
	id   uint64
	x, y []float32
}

// maxKept is the greatest number of bytes of features that a process keeps. Those of a sample take keptExtra bytes
// besides their values.
const (
	maxKept   = 1 << 30
	keptExtra = 96
)

// New returns the backbone for the samples of a task. validation may be nil. check rejects samples that the model can't take.
func New(model *nn.Model, train, validation dataset.Dataset, check func(x, y []float32) error) *Backbone {
	f := &Backbone{
		Model: model, Params: make([]float32, model.NumParams()), Now: time.Now, check: check,
		data: map[Split]dataset.Dataset{Training: train, Validation: validation}, kept: map[Split][]atomic.Pointer[features]{},
	}
	for split, d := range f.data {
		if d != nil {
			f.kept[split] = make([]atomic.Pointer[features], d.Len())
		}
	}
	f.room.Store(maxKept)
	return f
}

// Limit sets how many bytes of features are cached, instead of 1 GiB. It must be called before training. f may be nil.
func (f *Backbone) Limit(bytes int64) {
	if f != nil {
		f.room.Store(bytes)
	}
}

// Tensors lists the tensors of the backbone. f may be nil.
func (f *Backbone) Tensors() []checkpoint.Tensor {
	if f == nil {
		return nil
	}
	return tensors.Of(f.Model, "", f.Params)
}

// Missing returns the samples whose features are not kept, which have to be read.
func (f *Backbone) Missing(split Split, indices []int) []int {
	if f == nil {
		return indices
	}
	kept := f.kept[split]
	return slices.DeleteFunc(slices.Clone(indices), func(i int) bool { return kept[i].Load() != nil })
}

// Reader reads samples through a backbone. It computes several at once, if they are small: see maxReader.
type Reader struct {
	*Backbone
	w       *nn.Workspace
	raw     []float32     // the samples at hand, as the data have them
	waiting []waiting     // samples that are read, and not computed yet
	NoCache bool          // nothing that is kept is used, as in spot checks
	Took    time.Duration // for computing the backbone's layers since the last load began
}

// waiting is a sample whose features are still to be computed. x gets them.
type waiting struct {
	at   *atomic.Pointer[features]
	of   place
	id   uint64
	x, y []float32
}

// maxReader is about how many bytes a reader takes for the layers of the backbone.
const maxReader = 64 << 20

// NewReader returns a reader of at most so many samples at a time. It returns nil if f is nil.
func (f *Backbone) NewReader(most int) *Reader {
	if f == nil {
		return nil
	}
	var each int64
	for _, row := range f.Model.Summary() {
		each += row.Memory
	}
	n := max(1, min(most, int(maxReader/max(1, each))))
	return &Reader{Backbone: f, w: f.Model.NewWorkspace(n), raw: make([]float32, n*f.Model.InputLen()), waiting: make([]waiting, 0, n)}
}

// Begin prepares the reader for the samples of a microbatch. It drops what is left of one that has failed.
func (r *Reader) Begin() {
	r.waiting, r.Took = r.waiting[:0], 0
	r.w.ShareWith(nil)
}

// ShareWith lets other threads help with the layers, until the next Begin.
func (r *Reader) ShareWith(t kernel.Team) { r.w.ShareWith(t) }

// Read fills x and y with the features and the label of sample i of a split, and returns its id. On a cache miss it reads the sample
// from data, and x may not be filled until Flush.
func (r *Reader) Read(ctx context.Context, split Split, data dataset.Dataset, i int, x, y []float32) (id uint64, err error) {
	of := place{split, i}
	at := &r.kept[of.split][of.index]
	if f := at.Load(); f != nil && !r.NoCache {
		copy(x, f.x)
		copy(y, f.y)
		return f.id, nil
	}
	in := r.Model.InputLen()
	raw := r.raw[len(r.waiting)*in:][:in]
	if id, err = dataset.ReadContext(ctx, data, i, raw, y); err != nil {
		return 0, err
	}
	if err := r.check(raw, y); err != nil {
		return 0, err
	}
	r.waiting = append(r.waiting, waiting{at, of, id, x, y})
	if len(r.waiting) == cap(r.waiting) {
		err = r.Flush(ctx)
	}
	return id, err
}

// Flush computes the features of all samples that wait for it.
func (r *Reader) Flush(ctx context.Context) error {
	n := len(r.waiting)
	if n == 0 {
		return nil
	}
	begun := r.Now()
	defer func() { r.Took += r.Now().Sub(begun) }()
	r.w.Cancelled = func() bool { return ctx.Err() != nil }
	out, width := r.w.Forward(r.Params, &nn.Batch{N: n, X: r.raw[:n*r.Model.InputLen()]}, nn.Key{}, false), r.Model.OutputLen()
	all := r.waiting
	r.waiting = r.waiting[:0]
	if r.w.Aborted() {
		return context.Cause(ctx)
	}
	for i, s := range all {
		copy(s.x, out[i*width:(i+1)*width])
		if !r.NoCache && s.at.Load() == nil && r.keep(s.at, &features{s.id, slices.Clone(s.x), slices.Clone(s.y)}) {
			r.mu.Lock()
			r.own = append(r.own, s.of)
			r.mu.Unlock()
		}
	}
	return nil
}

// keep stores the features of a sample, if there is room and no other goroutine has stored them.
func (f *Backbone) keep(at *atomic.Pointer[features], s *features) bool {
	size := int64(4*(len(s.x)+len(s.y)) + keptExtra)
	if f.room.Add(-size) < 0 || !at.CompareAndSwap(nil, s) {
		f.room.Add(size)
		return false
	}
	return true
}

// Forget drops all features, since a node has computed wrongly and may have sent some of them. They are computed again. f may
// be nil.
func (f *Backbone) Forget() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, kept := range f.kept {
		for i := range kept {
			if s := kept[i].Swap(nil); s != nil {
				f.room.Add(int64(4*(len(s.x)+len(s.y)) + keptExtra))
			}
		}
	}
	f.own = nil
}

// Bytes returns about how much memory r takes. r may be nil.
func (r *Reader) Bytes() int64 {
	if r == nil {
		return 0
	}
	return int64(r.w.Bytes() + 4*len(r.raw))
}

// Memory returns what a backbone takes beside its readers: parameters and kept features. f may be nil.
func (f *Backbone) Memory(labels int) int64 {
	if f == nil {
		return 0
	}
	samples := 0
	for _, kept := range f.kept {
		samples += len(kept)
	}
	return 4*int64(f.Model.NumParams()) + min(f.room.Load(), int64(samples)*int64(4*(f.Model.OutputLen()+labels)+keptExtra))
}
