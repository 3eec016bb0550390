package rpc

import (
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// groupActivity holds the counters for GroupProgress. Times are results of now, 0 for none. They follow the monotonic clock, so
// changes of the system clock don't matter.
type groupActivity struct {
	base                  time.Time
	op, bytesIn, bytesOut atomic.Uint64
	opStarted             atomic.Int64
}

// linkActivity holds the counters of one link.
type linkActivity struct {
	framesIn, framesOut atomic.Uint64
	lastReceived        atomic.Int64
	sendStarted         atomic.Int64 // 0 if no message is being sent
	lastSent            atomic.Int64 // when the last message had been sent
}

// now returns the nanoseconds since base, at least 1.
func (a *groupActivity) now() int64 { return max(1, int64(time.Since(a.base))) }

// time converts a result of now, and 0 to the zero time.
func (a *groupActivity) time(nanos int64) time.Time {
	if nanos == 0 {
		return time.Time{}
	}
	return a.base.Add(time.Duration(nanos))
}

// since returns the time elapsed since at.
func (a *groupActivity) since(at *atomic.Int64) time.Duration {
	return time.Duration(a.now() - at.Load())
}

// started is called when an op begins.
func (a *groupActivity) started(seq uint64) {
	a.op.Store(seq)
	a.opStarted.Store(a.now())
}

// received counts a frame with a payload of n bytes.
func (l *linkActivity) received(a *groupActivity, n int) {
	l.framesIn.Add(1)
	a.bytesIn.Add(uint64(n))
	l.lastReceived.Store(a.now())
}

// sent counts frames with payloads of n bytes in all.
func (l *linkActivity) sent(a *groupActivity, frames, n int) {
	l.framesOut.Add(uint64(frames))
	a.bytesOut.Add(uint64(n))
	l.lastSent.Store(a.now())
	l.sendStarted.Store(0)
}

// Progress returns a snapshot of the group's progress. It is safe for concurrent use.
func (g *Group) Progress() wire.GroupProgress {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.poller.check()
	a := &g.activity
	p := wire.GroupProgress{
		Op: a.op.Load(), Computing: g.machine.Computing() && g.result == nil, BytesIn: a.bytesIn.Load(), BytesOut: a.bytesOut.Load(),
		Peers: make([]wire.LinkProgress, len(g.links)),
	}
	for rank, o := range g.links {
		if o == nil {
			continue
		}
		q := &p.Peers[rank]
		*q = wire.LinkProgress{
			Linked: true, Up: g.machine.Up(rank), Transport: o.transport, FramesIn: o.activity.framesIn.Load(), FramesOut: o.activity.framesOut.Load(),
			SendingSince: a.time(o.activity.sendStarted.Load()),
		}
		if r := g.result; r != nil && q.SendingSince.IsZero() && o.inUse.Load() > 0 {
			q.SendingSince = a.time(max(r.since, o.activity.lastSent.Load()))
		}
		p.FramesIn += q.FramesIn
		p.FramesOut += q.FramesOut
	}
	for _, rank := range g.machine.Awaited() {
		p.Peers[rank].WaitingSince = a.time(max(a.opStarted.Load(), g.links[rank].activity.lastReceived.Load()))
	}
	return p
}
