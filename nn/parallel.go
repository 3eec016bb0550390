package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// ShareWith makes the workspace run large operations in parallel on the threads of a team; nil disables that. Results are
// bit-identical either way. Teams are internal to dlnode, so only its training loop calls this method.
func (w *Workspace) ShareWith(t kernel.Team) { w.scratch.ShareWith(t) }

// part is one thread's share of an operation: it computes items lo to hi (samples or rows) of dst from those of src. Parts run
// concurrently, so a part writes only its own items and its thread's scratch memory.
type part struct {
	w        *Workspace
	s        *kernel.Scratch // of the thread
	lo, hi   int
	dst, src []float32 // of all items
}

// whole returns the part with which the goroutine of the workspace computes. Other threads may share its kernels.
func (w *Workspace) whole() part { return part{w: w, s: &w.scratch} }

// divide calls do for parts that cover n items, and returns when all are done. Without idle threads there is one part. do must not
// capture variables, which would allocate a closure: it gets its arguments in o.
func divide[O any](w *Workspace, d kernel.Division, n int, o O, dst, src []float32, do func(O, part)) {
	type loop struct {
		part
		o  O
		do func(O, part)
	}
	if !d.Divides(n) {
		do(o, part{w, &w.scratch, 0, n, dst, src})
		return
	}
	kernel.Share(&w.scratch, d, n, loop{part{w: w, dst: dst, src: src}, o, do}, func(l loop, s *kernel.Scratch, lo, hi int) {
		l.s, l.lo, l.hi = s, lo, hi
		l.do(l.o, l.part)
	})
}

// pass is divide for a cheap element-wise operation.
func pass[O any](w *Workspace, n int, o O, dst, src []float32, do func(O, part)) {
	divide(w, w.scratch.Dynamic(kernel.PassCost(max(len(dst), len(src)))), n, o, dst, src, do)
}

// bySamples returns the division of n samples with the given cost each. If there are too few samples, each matrix product is
// parallelized instead, and one thread does the work between the products.
func (w *Workspace) bySamples(n int, each kernel.Cost) kernel.Division {
	const enough = 4
	cost := kernel.Cost(n) * each
	if n < min(enough, w.scratch.Threads(cost)) {
		return kernel.Division{}
	}
	return w.scratch.Dynamic(cost)
}

// splitsInHalves reports whether two threads should each keep one half of the batch, given the cost and the floats of
// a sample. Reading a small batch from the cache of the other thread takes about as long as computing with it.
func (w *Workspace) splitsInHalves(each kernel.Cost, floats int) bool {
	fits := w.n/2*floats <= kernel.CachedFloats
	return fits && w.n%2 == 0 && w.scratch.Threads(kernel.Cost(w.n)*each) == 2
}

// rows returns the part's items of x [n, width].
func (p part) rows(x []float32, width int) []float32 { return rows(x, p.lo, p.hi, width) }

// leads reports whether the part contains the first item. Only that part may extend a sequential sum over the items while they are
// in the cache. The other items are added when all parts are done.
func (p part) leads() bool { return p.lo == 0 }

// own reports whether the goroutine of the workspace computes the part.
func (p part) own() bool { return p.s == &p.w.scratch }

// cancelled reports whether the part may be abandoned. Worker threads always finish theirs.
func (p part) cancelled() bool { return p.own() && p.w.cancelled() }

// The buffers of a thread: see [kernel.Scratch.Room].
const (
	workBuffer   = iota // in place of Workspace.work
	readBuffer          // of Workspace.read
	blockBuffer         // of batchNorm.block
	filterBuffer        // of conv.transformedGrad
)

// buffer returns a buffer of n floats for the duration of the part: the workspace's preallocated one, or else the thread's.
func (p part) buffer(which int, planned []float32, n int) []float32 {
	if p.own() {
		return p.w.buffer(which, planned, n)
	}
	return p.s.Room(which, n)
}

// work returns n floats of scratch memory.
func (p part) work(n int) []float32 { return p.buffer(workBuffer, p.w.work, n) }

// buffer returns a buffer of n floats: the preallocated one, unless it is too small because threads compute several samples at a
// time.
func (w *Workspace) buffer(which int, planned []float32, n int) []float32 {
	if n <= len(planned) {
		return planned[:n]
	}
	return w.scratch.Room(which, n)
}

// apply is f(dst, x) for an element-wise function.
func (w *Workspace) apply(f func(dst, x []float32), dst, x []float32) {
	type call struct {
		f      func(dst, x []float32)
		dst, x []float32
	}
	kernel.ShareLines(&w.scratch, w.scratch.Dynamic(kernel.PassCost(len(x))), len(x), call{f, dst, x}, func(c call, _ *kernel.Scratch, lo, hi int) {
		c.f(c.dst[lo:hi], c.x[lo:hi])
	})
}

// apply2 is apply for a function of two vectors.
func (w *Workspace) apply2(f func(dst, x, y []float32), dst, x, y []float32) {
	type call struct {
		f         func(dst, x, y []float32)
		dst, x, y []float32
	}
	kernel.ShareLines(&w.scratch, w.scratch.Dynamic(kernel.PassCost(len(x))), len(x), call{f, dst, x, y}, func(c call, _ *kernel.Scratch, lo, hi int) {
		c.f(c.dst[lo:hi], c.x[lo:hi], c.y[lo:hi])
	})
}

// copy copies x to dst.
func (w *Workspace) copy(dst, x []float32) { w.apply(func(dst, x []float32) { copy(dst, x) }, dst, x) }

// clear sets x to zeros.
func (w *Workspace) clear(x []float32) { w.apply(func(x, _ []float32) { clear(x) }, x, x) }

// addTo is dst_i += x_i.
func (w *Workspace) addTo(dst, x []float32) { w.apply(addTo, dst, x[:len(dst)]) }

// samplesPerPass returns how many samples a backward pass processes at a time if it is parallelized first over samples and then over
// weights: as many as stay in the caches between the two phases, given the size and the cost of one sample.
func (w *Workspace) samplesPerPass(each kernel.Cost, floats int) int {
	const cached = 1 << 17 // floats of a thread
	threads := w.scratch.Threads(kernel.Cost(w.n) * each)
	if threads == 1 {
		return 1
	}
	return threads * max(1, cached/floats)
}
