package allreduce

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/net/packing"
)

// heldFrame is a frame that arrived before its op was started, with a copy of its payload.
type heldFrame struct {
	from  int
	frame Frame
	room  []float64 // holds the payload; from Reducer.buffer
}

// heldSize counts held frames of one peer: frames and bytes of summands, and headers.
type heldSize struct{ frames, bytes, headers int }

// Receive processes one frame from a peer. Frames of a peer must be passed in the order in which it emitted
// them. The payload is not retained, except by a deferred [Task]. After an error, which identifies the rejected frame, the reducer must be discarded.
func (r *Reducer) Receive(from int, f Frame, emit Emit) error {
	if err := r.admit(f); err != nil {
		return err
	}
	if f.Seq != r.seq {
		return r.hold(from, f)
	}
	return r.accept(from, f, emit)
}

// admit checks what can be checked without knowing the frame's op.
func (r *Reducer) admit(f Frame) error {
	switch {
	case f.Fence != r.cfg.Fence:
		return reject(f, "this view is %v", r.cfg.Fence)
	case f.Kind < Header || f.Kind > Share:
		return reject(f, "it does not belong to an op")
	case f.Encoding == Shared || f.Encoding == SharedShort:
		return reject(f, "its payload is not in the frame")
	case f.Algorithm == Auto:
		return reject(f, "it specifies no algorithm")
	case int64(f.Chunk) >= int64(r.cfg.World):
		return reject(f, "chunk index out of range for %d chunks", r.cfg.World)
	case r.busy && f.Seq != r.seq && f.Seq != r.seq+1:
		return reject(f, "op %d is in progress", r.seq)
	case !r.busy && f.Seq != r.seq+1:
		return reject(f, "op %d is next", r.seq+1)
	case f.Kind == Header && f.size() > r.cfg.MaxHeader:
		return reject(f, "a header has at most %d bytes", r.cfg.MaxHeader)
	case f.Kind == Header && r.cfg.SplitHeaders && f.size() > r.cfg.SegmentBytes:
		return reject(f, "a piece of a header has at most %d bytes", r.cfg.SegmentBytes)
	case f.Seq != r.seq && f.Kind == Gather:
		return reject(f, "result received before rank %d sent its contribution", r.cfg.Rank)
	}
	return nil
}

// accept processes a frame of the op in progress.
func (r *Reducer) accept(from int, f Frame, emit Emit) error {
	if f.Algorithm != r.plan.Algorithm {
		return reject(f, "op %d of %d elements uses the %v algorithm on this rank", r.seq, len(r.op.Vec), r.plan.Algorithm)
	}
	var err error
	switch f.Kind {
	case Header:
		err = r.acceptHeader(from, f, emit)
	case Gather:
		err = r.acceptGather(from, f, emit)
	default:
		err = r.acceptSummand(from, f, emit)
	}
	if err != nil {
		return err
	}
	r.finishTotals(emit)
	r.completeIfDone()
	return nil
}

func (r *Reducer) acceptHeader(from int, f Frame, emit Emit) error {
	rank := int(f.Chunk)
	if p := r.plan.Heads[rank].Parent; p != from {
		return reject(f, "rank %d expects it from rank %d, not from %d", r.cfg.Rank, p, from)
	}
	isLeading := f.Segment != 0
	switch {
	case r.arrived[rank], isLeading && !r.cfg.SplitHeaders:
		return reject(f, "duplicate header from rank %d", rank)
	case f.size() > r.cfg.MaxHeader-r.leadingBytes(rank):
		return reject(f, "a header has at most %d bytes", r.cfg.MaxHeader)
	case !isLeading:
		r.addHeader(rank, f, emit)
	case int64(f.Segment) != int64(r.pieces[rank])+1 || f.size() != r.cfg.SegmentBytes:
		return reject(f, "expected piece %d of the header, with %d bytes", r.pieces[rank]+1, r.cfg.SegmentBytes)
	default:
		r.addPiece(rank, f, emit)
	}
	return nil
}

// acceptSummand adds a peer's summand or partial sum to the local summand. While the local summand is not ready, is in
// use or has only float32, it adds to segment.partial instead. In an Exchange the local summand is being sent, so it
// always adds to segment.partial.
func (r *Reducer) acceptSummand(from int, f Frame, emit Emit) error {
	exchange := r.plan.Algorithm == Exchange
	chunk := int(f.Chunk)
	switch {
	case exchange != (f.Kind == Share):
		return reject(f, "invalid frame kind for the %v algorithm", r.plan.Algorithm)
	case exchange && chunk != from:
		return reject(f, "unexpected sender, rank %d", from)
	case exchange:
		chunk = 0
	}
	i, err := r.find(f, chunk)
	if err != nil {
		return err
	}
	s := &r.segments[i]
	child := slices.Index(r.summands(chunk), from)
	switch {
	case child < 0:
		return reject(f, "rank %d expects no contribution to it from rank %d", r.cfg.Rank, from)
	case r.received[s.children+child]:
		return reject(f, "duplicate frame")
	}
	r.received[s.children+child] = true
	t, owner := r.newTask(addSummand, i), r.trees[s.chunk].Parent < 0
	t.from, t.frame, t.seg.sent = from, f, s.sent && !s.busy
	s.partial, s.busy = nil, s.sent
	if s.sent && s.summands == 1 && owner && r.op.Eager {
		t.kind = lastSummand
	}
	// The local summand may be not ready, or in use, or still being sent, or shorter than a sum, which is added to it while it is finished.
	if apart := !t.seg.sent || exchange || t.seg.short && owner; apart && t.seg.partial == nil && !t.inOnePass() {
		t.seg.partial, t.fresh = r.buffer(s.hi-s.lo), true
	}
	return r.perform(t, emit)
}

func rejectPacked(f Frame, err error) error {
	if err == nil {
		return nil
	}
	return reject(f, "%v", err)
}

// acceptGather stores a finished segment and forwards it.
func (r *Reducer) acceptGather(from int, f Frame, emit Emit) error {
	chunk := int(f.Chunk)
	i, err := r.find(f, chunk)
	if err != nil {
		return err
	}
	s, place := &r.segments[i], r.trees[chunk]
	switch {
	case place.Parent != from:
		return reject(f, "rank %d expects it from rank %d, not from %d", r.cfg.Rank, place.Parent, from)
	case s.summands > 0 || s.busy && s.partial != nil:
		return reject(f, "result received before rank %d sent its contribution", r.cfg.Rank)
	case s.done || s.busy:
		return reject(f, "duplicate frame")
	}
	t := r.newTask(storeResult, i)
	t.from, t.frame, s.busy = from, f, true
	return r.perform(t, emit)
}

// find returns the index of the segment that a frame belongs to. It checks the payload's length.
func (r *Reducer) find(f Frame, chunk int) (int, error) {
	if chunk >= len(r.trees) {
		return 0, reject(f, "chunk index out of range for %d chunks", len(r.trees))
	}
	if count := r.first[chunk+1] - r.first[chunk]; int64(f.Segment) >= int64(count) {
		return 0, reject(f, "segment index out of range for %d segments", count)
	}
	i := r.first[chunk] + int(f.Segment)
	if n := r.segments[i].hi - r.segments[i].lo; f.Encoding != Packed && f.size() != n*f.width() {
		return 0, reject(f, "expected %d elements of %d bytes", n, f.width())
	}
	return i, nil
}

// hold keeps a frame of the next op. A peer may not have more frames held than the largest op has.
func (r *Reducer) hold(from int, f Frame) error {
	o := &r.heldFrom[from]
	if f.Kind == Header {
		o.headers++
	} else {
		o.frames++
		o.bytes += f.size()
	}
	frames := r.cfg.World + r.cfg.MaxElements/(r.cfg.SegmentBytes/8)
	bytes := packing.MaxInts(r.cfg.MaxElements) + frames*packing.MaxInts(1) // the last elements of each frame are packed separately
	headers := r.cfg.World * (1 + r.cfg.leadingPieces(r.cfg.MaxHeader))
	if o.headers > headers || o.frames > frames || o.bytes > bytes {
		return reject(f, "too many early frames for an op of %d elements", r.cfg.MaxElements)
	}
	room := r.buffer((f.size() + 7) / 8) // the summand moves on to segment.partial, which shares these buffers: a vector never occupies both
	f.Payload, f.More = f.appendPayload(wire64(room)[:0]), nil
	r.held = append(r.held, heldFrame{from, f, room})
	return nil
}

// acceptHeld processes the held frames of the op that was just started. On an error it returns the peer that violated the protocol.
func (r *Reducer) acceptHeld(emit Emit) (from int, err error) {
	defer func(was int) { r.deferFrom = was }(r.deferFrom)
	r.deferFrom = math.MaxInt // the memory of these frames is reused at once
	for i, e := range r.held {
		if !r.busy {
			return e.from, reject(e.frame, "op %d is complete", r.seq)
		}
		if err := r.accept(e.from, e.frame, emit); err != nil {
			return e.from, err
		}
		r.held[i], r.freePartials = heldFrame{}, append(r.freePartials, e.room)
	}
	clear(r.heldFrom)
	r.held = r.held[:0]
	return 0, nil
}

// reject returns the error for a frame that does not belong here.
func reject(f Frame, format string, args ...any) error {
	return fmt.Errorf("allreduce: refused %v: %s", f, fmt.Sprintf(format, args...))
}
