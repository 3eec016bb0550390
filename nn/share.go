package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// ShareWith has the workspace share large operations with the threads of a team; nil is none. That changes no bit of any result.
// Teams are internal to dlnode, whose training calls this.
func (w *Workspace) ShareWith(t kernel.Team) { w.scratch.ShareWith(t) }

// part is what one thread computes of an operation: items lo to hi, which are samples or rows, of dst from those of src. Several
// parts run at the same time, so a part writes nothing but its own items and its thread's memory.
type part struct {
	w        *Workspace
	s        *kernel.Scratch // of the thread
	lo, hi   int
	dst, src []float32 // of all items
}

// divide calls do for parts that make up n items, and returns when all are done. Without free threads there is one part. do must
// not capture variables, or it would be allocated: what it needs is in o.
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

// pass is divide for an operation that does little with each element.
func pass[O any](w *Workspace, n int, o O, dst, src []float32, do func(O, part)) {
	divide(w, w.scratch.Finely(kernel.PassCost(max(len(dst), len(src)))), n, o, dst, src, do)
}

// bySamples returns the division of n samples whose products cost so much each. Too few samples are not divided: the threads
// share each product instead, and one of them does the work between these.
func (w *Workspace) bySamples(n int, each kernel.Cost) kernel.Division {
	const enough = 4
	cost := kernel.Cost(n) * each
	if n < min(enough, w.scratch.Threads(cost)) {
		return kernel.Division{}
	}
	return w.scratch.Finely(cost)
}

// rows returns the part's items of x [n, width].
func (p part) rows(x []float32, width int) []float32 { return rows(x, p.lo, p.hi, width) }

// leads reports whether the part has the first item. That one may go on with a sum over items, in their order, while they are in the
// cache. The others are added when all parts are done.
func (p part) leads() bool { return p.lo == 0 }

// own reports whether the goroutine of the workspace computes the part.
func (p part) own() bool { return p.s == &p.w.scratch }

// cancelled reports whether the part may be left undone. Threads that help finish theirs.
func (p part) cancelled() bool { return p.own() && p.w.cancelled() }

// The buffers of a thread: see [kernel.Scratch.Room].
const (
	workRoom  = iota // in place of Workspace.work
	readRoom         // of Workspace.read
	blockRoom        // of batchNorm.block
)

// room returns n floats for the duration of the part: those that the workspace has planned, or else the thread's.
func (p part) room(which int, planned []float32, n int) []float32 {
	if p.own() {
		return p.w.room(which, planned, n)
	}
	return p.s.Room(which, n)
}

// work returns n floats of scratch memory.
func (p part) work(n int) []float32 { return p.room(workRoom, p.w.work, n) }

// room returns n floats: the planned ones, unless these are too few because threads compute several samples at a time.
func (w *Workspace) room(which int, planned []float32, n int) []float32 {
	if n <= len(planned) {
		return planned[:n]
	}
	return w.scratch.Room(which, n)
}

// apply is f(dst, x) for a function of each element alone.
func (w *Workspace) apply(f func(dst, x []float32), dst, x []float32) {
	type call struct {
		f      func(dst, x []float32)
		dst, x []float32
	}
	kernel.ShareLines(&w.scratch, w.scratch.Finely(kernel.PassCost(len(x))), len(x), call{f, dst, x}, func(c call, _ *kernel.Scratch, lo, hi int) {
		c.f(c.dst[lo:hi], c.x[lo:hi])
	})
}

// apply2 is apply for a function of two vectors.
func (w *Workspace) apply2(f func(dst, x, y []float32), dst, x, y []float32) {
	type call struct {
		f         func(dst, x, y []float32)
		dst, x, y []float32
	}
	kernel.ShareLines(&w.scratch, w.scratch.Finely(kernel.PassCost(len(x))), len(x), call{f, dst, x, y}, func(c call, _ *kernel.Scratch, lo, hi int) {
		c.f(c.dst[lo:hi], c.x[lo:hi], c.y[lo:hi])
	})
}

// copy copies x to dst.
func (w *Workspace) copy(dst, x []float32) { w.apply(func(dst, x []float32) { copy(dst, x) }, dst, x) }

// clear sets x to zeros.
func (w *Workspace) clear(x []float32) { w.apply(func(x, _ []float32) { clear(x) }, x, x) }

// addTo is dst_i += x_i.
func (w *Workspace) addTo(dst, x []float32) { w.apply(addTo, dst, x[:len(dst)]) }

// atATime returns how many samples a backward pass takes at a time if its threads share first the samples and then the weights: as many
// as stay in their caches from one to the other. Each sample has so many floats, and costs so much.
func (w *Workspace) atATime(each kernel.Cost, floats int) int {
	const cached = 1 << 17 // floats of a thread
	threads := w.scratch.Threads(kernel.Cost(w.n) * each)
	if threads == 1 {
		return 1
	}
	return threads * max(1, cached/floats)
}
