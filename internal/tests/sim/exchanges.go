package sim

import (
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// exchangeMessage is the message of a process whose computation has paused at an exchange. The hook may change it.
type exchangeMessage []byte

// betweenExchanges returns the time of one of the computations into which its exchanges divide an attempt.
func (p *process) betweenExchanges(a *step.Attempt, whole time.Duration) time.Duration {
	if !a.InGroup || !step.HasExchanges(p.task, a) {
		return whole
	}
	return whole / time.Duration(step.ExchangesOf(p.task, a)+1)
}

// sendParts lets the hook and a bit flip change the message of an exchange. It reports whether the process still runs.
// As in flipSums, at most one bit flips in each version.
func (p *process) sendParts(message []byte) bool {
	const labelBytes, partBytes = 14, 8 // a message has only its label, or also at least one value
	version := p.state().Transition
	if p.flipNextSum && len(message) > labelBytes && !p.c.flippedVersions[version] && p.c.chance(0.1) {
		p.flipNextSum, p.c.flippedVersions[version] = false, true
		bit := p.c.rnd.IntN(8 * partBytes)
		p.logf("bit %d of the last value of an exchange flips", bit)
		message[len(message)-partBytes+bit/8] ^= 1 << (bit % 8)
	}
	return p.emit(exchangeMessage(message))
}

// flipPart is flipGradient for a fault in the parts of exchanges.
func (p *process) flipPart(a *step.Attempt, microbatch, exchange int, part []float64) {
	f := p.c.checks.flipped
	if f == nil || !f.inParts || f.node != p || p.version < f.at || exchange != f.element%p.task.Exchanges() {
		return
	}
	if len(part) == 0 || f.single && (f.spent || !p.isSpotChecked(a, microbatch)) {
		return
	}
	f.spent = true
	i := f.element % len(part)
	wrong := math.Float64frombits(math.Float64bits(part[i]) ^ 1<<(32+f.bit))
	p.logf("value %d of microbatch %d in exchange %d, %v, is computed as %v", i, microbatch, exchange, part[i], wrong)
	part[i] = wrong
}

// isSpotChecked reports whether another node compares a microbatch. A dispute about an attempt with exchanges compares
// that attempt, and nothing of the retry. The spot checks of an evaluation are not among its own microbatches.
func (p *process) isSpotChecked(a *step.Attempt, microbatch int) bool {
	if a.Kind == step.Evaluate && step.HasExchanges(p.task, a) {
		return false
	}
	return slices.Contains(a.SpotChecks, microbatch) && (a.Dispute == nil || !step.HasExchanges(p.task, a))
}

// drawRoom returns the view.Fact.Room of a new process with Options.ShortOfMemory. In a random schedule, some can
// hold a whole batch.
func (p *process) drawRoom() uint32 {
	if p.c.opt.Faults.Incidents > 0 && p.c.chance(0.2) {
		return 0
	}
	return uint32((p.task.HeldUnits() + p.c.opt.MinNodes - 1) / p.c.opt.MinNodes)
}

// checkRoom fails if a process is to compute a larger part of a batch than it has memory for.
func (p *process) checkRoom(a *step.Attempt, share shard.Range) {
	if p.fact.Room == 0 || !step.HasExchanges(p.task, a) {
		return
	}
	units, whole := step.Microbatches(p.task, a), p.task.HeldUnits()
	if room := (int(p.fact.Room)*units + whole - 1) / whole; share.Len() > room {
		p.c.checks.fail("memory", "%s gets %d microbatches, but has memory for %d", p.name(), share.Len(), room)
	}
}

// abandonPasses ends the goroutines that the engines keep for their exchanges, after a schedule.
func (c *Cluster) abandonPasses() {
	for _, p := range c.processes {
		if p.engine != nil {
			p.engine.Abandon()
		}
	}
}
