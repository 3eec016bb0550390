package rpc

import (
	"time"

	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/clock"
)

// Both ends measure a link once it is established: the latency of a frame, and the cost of each additional frame and byte. Ops
// may run concurrently, so the minimum of several measurements is used.
const (
	pingSteps   = 5 // one small frame each
	burstSteps  = 3 // burstFrames small frames each
	burstFrames = 8 // of which only the last is answered
	bulkSteps   = 4 // one frame of bulkBytes each
	bulkBytes   = 256 << 10
	slowBulk    = int64(50 * time.Millisecond) // a bulk frame that takes longer is the last: more would delay the first step
)

// zeros is the payload of a large probe. It must not change.
var zeros = make([]byte, bulkBytes)

// measurement is the state of measuring one link. The link's reader uses it, with the group's lock held.
type measurement struct {
	step      int                // pings, then bursts, then bulk frames
	started   time.Time          // when the step began, by package clock; zero at the end
	roundTrip int64              // minimum time of a ping, in nanoseconds
	burst     int64              // minimum time of a burst
	bulk      int64              // minimum time of a bulk frame
	bulkAlone int64              // minimum time that it would have taken beyond a ping, without the other links' frames
	sharedAt  time.Duration      // bulkClock.shared when the current bulk frame was sent
	cost      allreduce.LinkCost // the result
}

// A bulkClock divides the time among a member's bulk frames in flight. A member measures all its links at once, and
// they share its network interface, so each would otherwise seem as many times slower as there are links.
type bulkClock struct {
	inFlight int
	at       time.Time     // of the last change
	shared   time.Duration // the time that a frame would have got if it had always been in flight
}

// add changes the number of frames in flight, and returns the shared time so far.
func (c *bulkClock) add(now time.Time, frames int) time.Duration {
	if c.inFlight > 0 {
		c.shared += now.Sub(c.at) / time.Duration(c.inFlight)
	}
	c.inFlight, c.at = c.inFlight+frames, now
	return c.shared
}

// measure starts the next step. In a large world only neighbours measure their link: the slowest of all ranks counts, and the ring
// passes through all ranks and zones.
func (l *link) measure() {
	if c := l.g.cfg.Group.Config; c.World > allreduce.MaxMesh && !allreduce.Neighbours(c.Rank, l.rank, c.World) {
		return
	}
	l.g.move(func() {
		b := &l.measurement
		b.started = clock.Now()
		f := allreduce.Frame{Fence: l.g.cfg.Group.Config.Fence, Kind: allreduce.Probe, Segment: uint32(b.step)}
		switch {
		case b.step < pingSteps:
			l.queue.addSmall(f)
		case b.step < pingSteps+burstSteps:
			silent := f
			silent.Chunk = 1
			for range burstFrames - 1 {
				l.queue.addSmall(silent)
			}
			l.queue.addSmall(f)
		default:
			f.Payload = zeros
			b.sharedAt = l.g.bulks.add(b.started, 1)
			l.queue.addLarge(f, mem.SliceBuffer(zeros))
		}
	})
}

// receiveProbe answers a probe, or processes an answer.
func (l *link) receiveProbe(f allreduce.Frame) {
	l.activity.lastReceived.Store(l.g.activity.now())
	b := &l.measurement
	switch {
	case f.Kind == allreduce.Probe && f.Chunk == 0:
		l.queue.addSmall(allreduce.Frame{Fence: f.Fence, Kind: allreduce.Echo, Segment: f.Segment})
	case f.Kind == allreduce.Echo && int(f.Segment) == b.step && !b.started.IsZero():
		l.stepDone(int64(clock.Since(b.started)))
	}
}

// stepDone records the time of a step.
func (l *link) stepDone(took int64) {
	b := &l.measurement
	switch {
	case b.step < pingSteps:
		least(&b.roundTrip, took)
	case b.step < pingSteps+burstSteps:
		least(&b.burst, took)
	default:
		b.bulkDone(took, l.g.bulks.add(b.started.Add(time.Duration(took)), -1))
	}
	if b.enough() {
		b.started = time.Time{}
		b.cost = b.result()
		l.g.measured(l.rank, b.costAlone())
		return
	}
	b.step++
	l.nextDue = true
}

// bulkDone records the time of a bulk frame. shared is that of the member's bulkClock.
func (b *measurement) bulkDone(took int64, shared time.Duration) {
	least(&b.bulk, took)
	share := float64(shared-b.sharedAt) / float64(max(took, 1))
	least(&b.bulkAlone, int64(share*float64(max(took-b.roundTrip, 0))))
}

// enough reports whether the step that is done is the last one.
func (b *measurement) enough() bool {
	return b.step == pingSteps+burstSteps+bulkSteps-1 || b.bulk > slowBulk
}

// least lowers *t to took; 0 means unset.
func least(t *int64, took int64) {
	if *t == 0 || took < *t {
		*t = took
	}
}

// result computes the costs. The cost of a further frame is at most the latency, since a larger value is noise. If
// bulk frames were no slower than pings, Beta is 0, which means unknown.
func (b *measurement) result() allreduce.LinkCost {
	alpha := max(b.roundTrip/2, 1)
	frame := min(max(b.burst-b.roundTrip, 0)/(burstFrames-1), alpha)
	beta := max(b.bulk-b.roundTrip, 0) * (1 << 20) / bulkBytes
	return allreduce.LinkCost{Alpha: time.Duration(alpha), Frame: time.Duration(frame), Beta: time.Duration(beta)}
}

// costAlone is like result, for a link that has the member's interface to itself. The cost model needs that, since it
// counts the frames and bytes of all links of a rank together.
func (b *measurement) costAlone() allreduce.LinkCost {
	cost := b.result()
	if alone := time.Duration(b.bulkAlone * (1 << 20) / bulkBytes); alone < cost.Beta {
		share := float64(alone) / float64(cost.Beta) // the bursts have competed in the same way
		cost.Frame, cost.Beta = time.Duration(share*float64(cost.Frame)), alone
	}
	return cost
}

// measured updates this member's Model with the cost of one more link.
func (g *Group) measured(rank int, l allreduce.LinkCost) {
	c := g.cfg.Group.Config
	costs := &g.near
	if c.Zones != nil && c.Zones[rank] != c.Zones[c.Rank] {
		costs = &g.far
	}
	costs.Alpha, costs.Frame, costs.Beta = max(costs.Alpha, l.Alpha), max(costs.Frame, l.Frame), max(costs.Beta, l.Beta)
	g.machine.SetModel(allreduce.NewModel(g.near, g.far))
}
