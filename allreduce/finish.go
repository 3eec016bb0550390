package allreduce

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/net/packing"
)

// finishBlock is the number of elements that are finished at a time, so that they stay in the L1 cache.
const finishBlock = 2048

// inOnePass reports whether addAndFinish can do a task.
func (t *Task) inOnePass() bool {
	return t.kind == lastSummand && t.frame.Encoding != Packed && t.r.op.Align <= 1
}

// addAndFinish adds the last summand of a segment that this rank owns and finishes it block by block. The total is never
// written to memory, only to a block that stays in the cache.
func (t *Task) addAndFinish() (sum uint64) {
	r, s, f := t.r, &t.seg, t.frame
	size := f.width()
	if t.block == nil {
		t.block = make([]float64, finishBlock)
	}
	f.floats(func(at int, wire []byte) {
		for len(wire) > 0 {
			n := min(len(wire)/size, finishBlock)
			total := t.block[:n]
			r.addOwn(total, s, at, wire[:size*n], size)
			if s.partial != nil {
				addFloats(total, s.partial[at:at+n])
			}
			sum += r.finishPart(s, at, total)
			at, wire = at+n, wire[size*n:]
		}
	})
	return sum
}

// finishPart finishes the elements of a segment from index at on.
func (r *Reducer) finishPart(s *segment, at int, total []float64) uint64 {
	lo, hi := s.lo+at, s.lo+at+len(total)
	headers := r.headers
	if r.op.Eager {
		headers = nil
	}
	return r.op.Finish(lo, hi, total[:len(total):len(total)], headers, r.op.Out[lo:hi:hi])
}

// addOwn sets dst to the local summand of a segment, from its element at on, plus as many elements in wire form; see sumWire.
func (r *Reducer) addOwn(dst []float64, s *segment, at int, wire []byte, size int) {
	lo, hi := s.lo+at, s.lo+at+len(dst)
	if s.short {
		sumShortWire(dst, r.op.Out[lo:hi], wire, size)
	} else {
		sumWire(dst, r.op.Vec[lo:hi], wire, size)
	}
}

// lengthen moves the local summand of a segment from Op.Out to Op.Vec, if it is there.
func (r *Reducer) lengthen(s *segment) {
	if s.short {
		kernel.Lengthen(r.op.Vec[s.lo:s.hi], r.op.Out[s.lo:s.hi])
		s.short = false
	}
}

// add adds a summand of another rank to the local one or to segment.partial.
func (t *Task) add() error {
	r, s, f := t.r, &t.seg, t.frame
	acc, set := s.partial, t.fresh
	switch {
	case acc != nil:
	case f.Encoding == Packed:
		r.lengthen(s)
		acc = r.op.Vec[s.lo:s.hi]
	default:
		f.floats(func(at int, wire []byte) {
			n := len(wire) / f.width()
			r.addOwn(r.op.Vec[s.lo+at:s.lo+at+n], s, at, wire, f.width())
		})
		s.short = false
		return nil
	}
	size := f.width()
	switch {
	case f.Encoding == Packed && set:
		return rejectPacked(f, packing.DecodeInts(acc, t.whole()))
	case f.Encoding == Packed:
		return rejectPacked(f, packing.AddInts(acc, t.whole()))
	case set:
		f.floats(func(at int, wire []byte) { setWire(acc[at:at+len(wire)/size], wire, size) })
	default:
		f.floats(func(at int, wire []byte) {
			part := acc[at : at+len(wire)/size]
			sumWire(part, part, wire, size)
		})
	}
	return nil
}

// gather forwards a finished segment.
func (r *Reducer) gather(i int, sum uint64, emit Emit) {
	s := &r.segments[i]
	s.done = true
	r.total += sum
	r.waiting--
	if r.op.Final != nil {
		r.op.Final(s.lo, s.hi)
	}
	if r.plan.Algorithm == Exchange {
		return
	}
	if on := r.trees[s.chunk].Children; len(on) > 0 {
		f := r.frame(Gather, s.chunk, i, wire32(r.op.Out[s.lo:s.hi]))
		f.Sum = sum
		emit(on, f)
	}
}

// finishTotals finishes and forwards the segments whose totals are complete, once all headers have arrived or if the op is Eager.
func (r *Reducer) finishTotals(emit Emit) {
	if len(r.totals) == 0 || r.missingHeaders > 0 && !r.op.Eager {
		return
	}
	t := r.newTask(finishTotals, r.totals[0])
	t.totals, r.totals = append(t.totals, r.totals...), r.totals[:0]
	_ = r.perform(t, emit) // only a task for a received frame can fail
}

// finishSegment finishes a segment whose summands are all added.
func (r *Reducer) finishSegment(s *segment) (sum uint64) {
	if s.partial == nil {
		r.lengthen(s)
		return r.finishPart(s, 0, r.op.Vec[s.lo:s.hi])
	}
	for at := 0; at < len(s.partial); at += finishBlock {
		total := s.partial[at:min(at+finishBlock, len(s.partial))]
		r.addOwn(total, s, at, wire64(total), 8)
		sum += r.finishPart(s, at, total)
	}
	return sum
}

// completeIfDone ends the op if nothing is missing, and drops the references to the caller's memory.
func (r *Reducer) completeIfDone() {
	if r.waiting == 0 {
		r.busy, r.op = false, Op{}
	}
}

// buffer returns storage for n elements, with undefined contents.
func (r *Reducer) buffer(n int) []float64 {
	if k := len(r.freePartials); k > 0 {
		v := r.freePartials[k-1]
		r.freePartials = r.freePartials[:k-1]
		if cap(v) >= n {
			return v[:n]
		}
	}
	return make([]float64, n, max(n, 64))
}

// freePartial makes a segment's partial sum available to others.
func (r *Reducer) freePartial(s *segment) {
	if s.partial != nil {
		r.freePartials = append(r.freePartials, s.partial)
		s.partial = nil
	}
}
