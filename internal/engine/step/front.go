package step

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// front is the part of a model before anything learns, such as a pretrained network with trainable: false. It makes the
// samples that the trained part takes of those of the data:
//
//	data ──► front ──► kept ──► trained part ──► loss
//
// What it makes of a sample is the same in every step, so it is computed once and kept as long as there is room. States
// have no parameters of the front, and no step sums, sends or checks them.
type front struct {
	model  *nn.Model
	params []float32
	now    func() time.Time                    // time.Now, but for tests
	kept   map[Kind][]atomic.Pointer[features] // by the index of the sample, for training and for validation
	room   atomic.Int64                        // bytes that may still be kept

	mu  sync.Mutex
	own []place // samples whose features this process has computed and kept, in that order
}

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

// newFront returns a front for the samples of a task.
func newFront(t *Task, model *nn.Model) *front {
	f := &front{model: model, params: make([]float32, model.NumParams()), now: time.Now, kept: map[Kind][]atomic.Pointer[features]{Update: make([]atomic.Pointer[features], t.Train.Len())}}
	if t.Validation != nil {
		f.kept[Evaluate] = make([]atomic.Pointer[features], t.Validation.Len())
	}
	f.room.Store(maxKept)
	return f
}

// LimitFeatures sets how many bytes of features this process keeps, instead of 1 GiB. It has to be called before training.
func (t *Task) LimitFeatures(bytes int64) {
	if t.front != nil {
		t.front.room.Store(bytes)
	}
}

// tensors lists those of the front, whose parameters are no part of a state. f may be nil.
func (f *front) tensors() []checkpoint.Tensor {
	if f == nil {
		return nil
	}
	return tensors(f.model, "", f.params)
}

// missing returns the samples whose features are not kept, which have to be read.
func (f *front) missing(kind Kind, indices []int) []int {
	if f == nil {
		return indices
	}
	kept := f.kept[kind]
	return slices.DeleteFunc(slices.Clone(indices), func(i int) bool { return kept[i].Load() != nil })
}

// frontReader reads samples through a front. It computes several at once, if they are small: see maxReader.
type frontReader struct {
	*front
	w       *nn.Workspace
	raw     []float32     // the samples at hand, as the data have them
	waiting []waiting     // samples that are read, and not computed yet
	anew    bool          // nothing that is kept is used, as in spot checks
	took    time.Duration // for computing the front's layers since the last load began
}

// waiting is a sample whose features are still to be computed. x gets them.
type waiting struct {
	at   *atomic.Pointer[features]
	of   place
	id   uint64
	x, y []float32
}

// maxReader is about how many bytes a reader takes for the layers of the front.
const maxReader = 64 << 20

// newReader returns a reader of at most so many samples at a time. It returns nil if f is nil.
func (f *front) newReader(most int) *frontReader {
	if f == nil {
		return nil
	}
	var each int64
	for _, row := range f.model.Summary() {
		each += row.Memory
	}
	n := max(1, min(most, int(maxReader/max(1, each))))
	return &frontReader{front: f, w: f.model.NewWorkspace(n), raw: make([]float32, n*f.model.InputLen()), waiting: make([]waiting, 0, n)}
}

// read fills x and y with the features and the label of sample i of the data, and returns its id. x may be filled later, at the
// latest by flush.
func (r *frontReader) read(ctx context.Context, data dataset.Dataset, of place, x, y []float32, check func(x, y []float32) error) (id uint64, err error) {
	at := &r.kept[of.kind][of.index]
	if f := at.Load(); f != nil && !r.anew {
		copy(x, f.x)
		copy(y, f.y)
		return f.id, nil
	}
	in := r.model.InputLen()
	raw := r.raw[len(r.waiting)*in:][:in]
	if id, err = dataset.ReadContext(ctx, data, of.index, raw, y); err != nil {
		return 0, err
	}
	if err := check(raw, y); err != nil {
		return 0, err
	}
	r.waiting = append(r.waiting, waiting{at, of, id, x, y})
	if len(r.waiting) == cap(r.waiting) {
		err = r.flush(ctx)
	}
	return id, err
}

// flush computes the features of all samples that wait for it.
func (r *frontReader) flush(ctx context.Context) error {
	n := len(r.waiting)
	if n == 0 {
		return nil
	}
	begun := r.now()
	defer func() { r.took += r.now().Sub(begun) }()
	r.w.Cancelled = func() bool { return ctx.Err() != nil }
	out, width := r.w.Forward(r.params, &nn.Batch{N: n, X: r.raw[:n*r.model.InputLen()]}, nn.Key{}, false), r.model.OutputLen()
	all := r.waiting
	r.waiting = r.waiting[:0]
	if r.w.Aborted() {
		return context.Cause(ctx)
	}
	for i, s := range all {
		copy(s.x, out[i*width:(i+1)*width])
		if !r.anew && s.at.Load() == nil && r.keep(s.at, &features{s.id, slices.Clone(s.x), slices.Clone(s.y)}) {
			r.mu.Lock()
			r.own = append(r.own, s.of)
			r.mu.Unlock()
		}
	}
	return nil
}

// keep stores the features of a sample, if there is room and no other goroutine has stored them.
func (f *front) keep(at *atomic.Pointer[features], s *features) bool {
	size := int64(4*(len(s.x)+len(s.y)) + keptExtra)
	if f.room.Add(-size) < 0 || !at.CompareAndSwap(nil, s) {
		f.room.Add(size)
		return false
	}
	return true
}

// forget drops all features, since a node has computed wrongly and may have sent some of them. They are computed again. f may
// be nil.
func (f *front) forget() {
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

// bytes returns about how much memory r takes. r may be nil.
func (r *frontReader) bytes() int64 {
	if r == nil {
		return 0
	}
	return int64(r.w.Bytes() + 4*len(r.raw))
}

// memory returns what a front takes beside its readers: parameters and kept features. f may be nil.
func (f *front) memory(labels int) int64 {
	if f == nil {
		return 0
	}
	samples := 0
	for _, kept := range f.kept {
		samples += len(kept)
	}
	return 4*int64(f.model.NumParams()) + min(f.room.Load(), int64(samples)*int64(4*(f.model.OutputLen()+labels)+keptExtra))
}
