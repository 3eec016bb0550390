package replica

import (
	"cmp"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// A joining node measures both directions of its link to the members. Rates are in bytes per second, and 0 if unknown.

// downlink measures the pieces that a learner receives, and fits their size to the link.
type downlink struct {
	piece   int // elements to request at a time; 0 means firstPiece
	pieces  int
	bytes   int64         // of these pieces, unpacked
	busy    time.Duration // in which at least one of them was under way
	arrived time.Time     // the last one
	atMost  float64       // bound of the rate from pieces that are overdue; 0 if none is
}

const (
	firstPiece    = 4 << 10 // elements
	smallestPiece = 16
	quickPiece    = 500 * time.Millisecond // the next pieces are twice as large
	slowPiece     = 2 * time.Second        // the next pieces are half as large

	// A shorter measurement would show the latency, a hiccup, or the burst of a traffic shaper.
	measureFor    = 1500 * time.Millisecond
	measurePieces = requestsPerDonor
	beyondBurst   = 512 << 10 // bytes
)

// pieceElements returns the number of elements that the learner requests at a time.
func (n *Node) pieceElements() int {
	return min(cmp.Or(n.entrance.down.piece, firstPiece), n.donor.limits.PieceElements)
}

// observe records a piece with some elements. size is the present pieceElements.
func (d *downlink) observe(sent, now time.Time, elements, size int) {
	took := min(max(now.Sub(sent), 0), maxSilence) // a process that was suspended has no slower link
	d.busy += min(took, now.Sub(d.arrived).Abs())
	d.pieces, d.bytes, d.arrived = d.pieces+1, d.bytes+4*int64(elements), now
	switch {
	case took < quickPiece && elements == size:
		d.piece = 2 * size
	case took > slowPiece:
		d.piece = max(min(size, elements/2), smallestPiece)
	}
}

// watchPending bounds the rate by pieces that are overdue. They have not timed out, so their bytes are arriving.
func (l *learner) watchPending(now time.Time) {
	d, bytes, since := &l.node.entrance.down, 0, now
	for _, r := range l.requests {
		if !r.sent.IsZero() && r.span.hi > r.span.lo {
			bytes += 4 * (r.span.hi - r.span.lo)
			if r.sent.Before(since) {
				since = r.sent
			}
		}
	}
	d.atMost = 0
	if waited := min(now.Sub(since), now.Sub(d.arrived)); waited > l.silence()+time.Second {
		d.atMost = float64(bytes) / waited.Seconds()
	}
}

// rate returns 0 until it has measured for long enough. A link that delivers the state sooner needs no rate.
func (d *downlink) rate() float64 {
	if d.atMost > 0 || d.busy < measureFor || d.pieces < measurePieces {
		return d.atMost
	}
	return float64(d.bytes) / d.busy.Seconds()
}

// isSettled reports whether the rate is known, or the link has shown to be fast.
func (d *downlink) isSettled(t *step.Task) bool {
	isFast := d.bytes >= min(t.StateBytes()/2, beyondBurst) && d.busy < quickPiece
	return d.rate() > 0 || isFast || d.bytes >= t.StateBytes()
}

// uplink measures uploads. Their size doubles until it is that of an update, or until two in a row are slow.
type uplink struct {
	bytes   int           // of the next or the pending upload; the first one is empty
	sent    time.Time     // zero unless an upload is pending
	latency time.Duration // the time of the quickest one
	slow    time.Duration // what the last one has taken beyond the latency, if it was slow; else 0
	done    bool
	rate    float64
}

const (
	largestUpload = 2 << 20 // bytes; so links of more than about 30 Mbit/s count as fast
	slowUpload    = 500 * time.Millisecond
	uploadTimeout = 5 * time.Second
)

// upload sends the next upload to a member.
func (n *Node) upload(now time.Time, addr string) {
	u := &n.entrance.up
	u.sent = now
	n.emit(Upload{addr, u.bytes, uploadTimeout})
}

// Uploaded receives the outcome of an Upload.
func (n *Node) Uploaded(now time.Time, err error) {
	u := &n.entrance.up
	took := min(max(now.Sub(u.sent), 0), uploadTimeout)
	u.sent = time.Time{}
	if u.bytes == 0 || took < u.latency {
		u.latency = took
	}
	took -= u.latency
	switch {
	case err != nil && (u.bytes == 0 || wire.KindOf(err) != wire.Timeout): // it says nothing about the link
		u.done = true
	case u.rate > 0: // the upload after a timeout
		u.done = true
		if took >= slowUpload {
			u.rate = min(u.rate, float64(u.bytes)/took.Seconds())
		}
	case err != nil: // a timeout only bounds the rate, so a smaller upload follows
		u.rate, u.bytes = float64(u.bytes)/uploadTimeout.Seconds(), max(u.bytes/8, 1)
	case took >= slowUpload && u.slow > 0:
		u.done, u.rate = true, float64(u.bytes)/min(took, u.slow).Seconds()
	case took >= slowUpload:
		u.slow = took
	case u.bytes >= min(largestUpload, int(jobCosts(n.task).LinkTime(1))):
		u.done = true
	default:
		u.bytes, u.slow = max(2*u.bytes, 4*min(firstPiece, n.donor.limits.PieceElements)), 0
	}
}

// forget begins a new measurement, unless one is under way.
func (u *uplink) forget() {
	if u.sent.IsZero() {
		*u = uplink{}
	}
}
