package allreduce

import (
	"slices"

	"github.com/dlnode/dlnode/internal/net/packing"
)

// Task is the arithmetic that a frame or a complete segment requires: unpacking, adding, finishing. A Reducer does it at once, unless
// [Reducer.Defer] was called. A driver that guards the Reducer by a lock can then do it outside the lock, for all links at the same time:
//
//	lock    Receive, Ready, Head or Start; NextTask     unlock
//	        Task.Run
//	lock    Complete; NextTask                          unlock
//
// A task has its part of the vectors to itself. A summand that arrives for a segment meanwhile is added to a separate
// buffer.
type Task struct {
	r     *Reducer
	kind  taskKind
	index int     // of the segment
	seg   segment // a copy that holds the task's partial sum; sent is set only if the task may use the local summand
	from  int
	frame Frame
	fresh bool // the contents of seg.partial are undefined

	totals []int // the segments of finishTotals
	sums   []uint64
	err    error

	block   []float64 // totals that are being finished; nil until then
	scratch []byte    // a packed payload in one piece
	finish  func(i int)
}

type taskKind uint8

const (
	addSummand   taskKind = iota
	lastSummand           // adds the last summand of a segment that this rank owns, and finishes the segment
	foldPartial           // adds the partial sum to the local summand, which is then sent
	storeResult           // stores the result of a Gather
	finishTotals          // finishes several segments
)

// leastDeferred is the number of elements below which a task takes less time than deferring it.
const leastDeferred = 4096

// Defer makes the Reducer leave large tasks to its caller, in ops that have an Each. The caller takes them with NextTask after each call, and
// keeps the payload of a frame unchanged until its task is complete.
func (r *Reducer) Defer() { r.deferFrom = leastDeferred }

// NextTask returns a task that the caller must run and complete, or nil.
func (r *Reducer) NextTask() *Task {
	if len(r.deferred) == 0 {
		return nil
	}
	t := r.deferred[0]
	r.deferred = slices.Delete(r.deferred, 0, 1)
	return t
}

// Complete continues after a task has run. An error means that peer from violated the protocol.
func (r *Reducer) Complete(t *Task, emit Emit) (from int, err error) {
	from = t.from
	if err := r.complete(t, emit); err != nil {
		return from, err
	}
	r.finishTotals(emit)
	r.completeIfDone()
	return 0, nil
}

// newTask returns a task for the i-th segment.
func (r *Reducer) newTask(kind taskKind, i int) (t *Task) {
	if n := len(r.freeTasks); n > 0 {
		t, r.freeTasks = r.freeTasks[n-1], r.freeTasks[:n-1]
	} else {
		t = &Task{r: r}
		t.finish = t.finishTotal
	}
	t.kind, t.index, t.seg, t.fresh = kind, i, r.segments[i], false
	return t
}

// perform runs and completes a task, or defers it.
func (r *Reducer) perform(t *Task, emit Emit) error {
	if r.op.Each != nil && t.seg.hi-t.seg.lo >= r.deferFrom {
		r.deferred = append(r.deferred, t)
		return nil
	}
	t.Run()
	return r.complete(t, emit)
}

// Run does the arithmetic. It may run concurrently with other tasks, and with the methods of the Reducer.
func (t *Task) Run() {
	r, s := t.r, &t.seg
	t.sums = append(t.sums[:0], make([]uint64, max(1, len(t.totals)))...)
	switch t.kind {
	case addSummand:
		t.err = t.add()
	case lastSummand:
		if t.inOnePass() {
			t.sums[0] = t.addAndFinish()
		} else if t.err = t.add(); t.err == nil {
			t.sums[0] = r.finishSegment(s)
		}
	case foldPartial:
		r.lengthen(s)
		addFloats(r.op.Vec[s.lo:s.hi], s.partial)
	case storeResult:
		if t.frame.Encoding == Packed {
			t.err = rejectPacked(t.frame, packing.DecodeFloats(r.op.Out[s.lo:s.hi], t.whole()))
		} else {
			storeWire(r.op.Out[s.lo:s.hi], t.frame)
		}
	case finishTotals:
		if r.op.Each != nil && len(t.totals) > 1 {
			r.op.Each(len(t.totals), t.finish)
			return
		}
		for i := range t.totals {
			t.finishTotal(i)
		}
	}
}

// finishTotal finishes the i-th of the task's totals. Nothing else uses a segment whose summands are all there.
func (t *Task) finishTotal(i int) { t.sums[i] = t.r.finishSegment(&t.r.segments[t.totals[i]]) }

// complete records the result of a task, sends what follows from it, and keeps the task for reuse.
func (r *Reducer) complete(t *Task, emit Emit) error {
	if t.err != nil {
		return t.err
	}
	s := &r.segments[t.index]
	switch t.kind {
	case addSummand:
		if t.seg.sent {
			s.busy, s.short = false, t.seg.short
		}
		if s.partial == nil {
			s.partial = t.seg.partial
		} else if t.seg.partial != nil { // two summands have arrived at the same time
			addFloats(s.partial, t.seg.partial)
			r.freePartial(&t.seg)
		}
		r.added(t.index, emit)
	case lastSummand:
		s.summands = 0
		r.freePartial(&t.seg)
		r.gather(t.index, t.sums[0], emit)
	case foldPartial:
		s.busy, s.short = false, false
		r.freePartial(s)
		r.sendSum(t.index, emit)
	case storeResult:
		r.gather(t.index, t.frame.Sum, emit)
	case finishTotals:
		for k, i := range t.totals {
			r.freePartial(&r.segments[i])
			r.gather(i, t.sums[k], emit)
		}
	}
	t.frame, t.seg, t.totals = Frame{}, segment{}, t.totals[:0]
	r.freeTasks = append(r.freeTasks, t)
	return nil
}

// whole returns the payload in one piece.
func (t *Task) whole() []byte {
	if len(t.frame.More) == 0 {
		return t.frame.Payload
	}
	t.scratch = t.frame.appendPayload(t.scratch[:0])
	return t.scratch
}
