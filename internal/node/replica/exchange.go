package replica

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// In an attempt with exchanges, a computation ends at each of them. The ranks then send each other their parts, as the
// headers of an all-reduce, and the next computation continues with the sum:
//
//	gradient    Reduce ...................................... Head
//	exchanges   Compute ─► Reduce ─► Compute ─► ... ─► Compute
//
// So a failure within an exchange is a failure within an all-reduce, and is detected and handled in the same way. An
// exchange is an express op, which runs beside the open all-reduce of the gradient, and overtakes its frames.

// exchanging is the progress of the running attempt through its exchanges.
type exchanging struct {
	done         int           // complete exchanges; a large one counts twice
	waitingSince time.Time     // when this rank sent its parts of the running exchange; zero between exchanges
	waited       time.Duration // in the complete ones, which is no computing
}

func (e exchanging) isRunning() bool { return !e.waitingSince.IsZero() }

// startExchange sends this rank's parts to all others.
func (n *Node) startExchange(now time.Time, message []byte) {
	g := n.gen
	g.exchanging.waitingSince = now
	g.exchangeSeq++
	op := allreduce.Op{Seq: g.exchangeSeq, Express: true, Header: message, Each: n.parallel}
	step.PrepareExchange(&op, g.attempt)
	n.emit(Reduce{View: g.name, Op: op})
}

// awaitsExchange reports whether an all-reduce is the running exchange of this generation, which may be nil.
func (g *generation) awaitsExchange(v view.Name, seq uint64) bool {
	return g != nil && g.name == v && g.exchanging.isRunning() && g.exchangeSeq == seq && !g.closing
}

// exchanged receives the parts of all ranks, and continues the computation.
func (n *Node) exchanged(now time.Time, messages [][]byte) {
	g := n.gen
	if err := step.ReceiveExchange(n.task, g.attempt, g.view, g.ranges, messages); err != nil {
		n.closeGroup(now, view.Cause{By: n.views.Self(), Reason: err.Error()})
		return
	}
	before := g.exchanging
	g.exchanging = exchanging{done: before.done + 1, waited: before.waited + max(now.Sub(before.waitingSince), 0)}
	g.computing = true
	n.emit(Compute{g.name, g.attempt, g.ranges[g.rank], step.PassParams(n.state), g.reducing})
}

// computeTime returns how long this rank has computed its share of the running attempt, which is complete.
func (g *generation) computeTime() time.Duration {
	if g.exchanging.done == 0 {
		return g.computed.Sub(g.updated)
	}
	return max(g.computed.Sub(g.updated)-g.exchanging.waited, 0)
}

// lockstepTime returns what the exchanges have added to the running attempt. For the rest of this rank's wait in
// them, the slowest rank has computed, or has waited for its data.
func (g *generation) lockstepTime(vd *step.Verdict) time.Duration {
	if g.exchanging.done == 0 {
		return 0
	}
	var slowest time.Duration
	for _, w := range vd.Work {
		slowest = max(slowest, time.Duration(w.Nanos))
	}
	return max(g.computed.Sub(g.updated)-slowest-vd.DataDelay(), 0)
}

// lockstepMemory is the speedup.Model.Lockstep that a node has measured in its last view with other members.
type lockstepMemory struct {
	seconds float64
	until   time.Time // when it expires
}

// at returns the remembered time. Only a group can measure it again, so it expires, and the other nodes get a trial.
func (m lockstepMemory) at(now time.Time) float64 {
	if now.After(m.until) {
		return 0
	}
	return m.seconds
}
