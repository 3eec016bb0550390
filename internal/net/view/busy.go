package view

import (
	"fmt"
	"time"
)

// A node is busy while other programs need its CPUs. It then goes on standby by itself, provided that another node trains, and follows only
// urgent calls. The other nodes see an ordinary standby. If they have evicted it before it could tell them, it stays out in the same way.

// Busy reports whether other programs need this node's CPUs.
func (m *Machine) Busy(now time.Time, busy bool) {
	m.advance(now)
	m.standby.busy = busy
	m.react()
}

// IsBusy returns the last value that was passed to Busy.
func (m *Machine) IsBusy() bool { return m.standby.busy }

// onCall ends the standby, unless this node is busy and the caller can do without it.
func (s *standby) onCall(c Call) {
	if c.AtOnce {
		s.stayFor(2 * s.cfg.Patience)
	}
	if c.AtOnce || !s.busy {
		s.resume(c.Reason, s.cfg.Follow && !c.AtOnce)
	}
}

// stayFor keeps this node from stepping aside for at least d.
func (s *standby) stayFor(d time.Duration) {
	if until := s.now.Add(d); until.After(s.stayUntil) {
		s.stayUntil = until
	}
}

// stepAside puts a busy node on standby if another node can continue the run, and reports whether it did. It does not complete the
// running step, which might take very long. A member waits until notBefore.
func (s *standby) stepAside(notBefore time.Time) bool {
	isEarly := s.last != nil && s.now.Before(notBefore) || s.now.Before(s.stayUntil)
	if !s.busy || s.final || isEarly || s.self.Room > 0 {
		return false
	}
	if s.peers.facts(s.canContinue) == nil {
		s.callRelief()
		return false
	}
	reason := fmt.Sprintf("standby for %s: other programs need its CPUs", s.self.ID)
	s.emit(Note{"standby", s.me, reason})
	s.aside, s.self.Standby, s.self.Following = true, true, false
	s.self.Generation = s.member.promised // others may have installed that view, and would take an older fact for outdated
	s.peers.reelect()
	s.announce()
	for w := range s.peers.of(s.last) { // sooner than gossip, so that they don't count it as lost
		s.send(w.Node(), w.Addr, Msg{Hello: &Hello{}})
	}
	if s.last == nil {
		s.peers.tell(s.peers.coordinator(), Msg{Hello: &Hello{}})
	}
	if s.phase != idle {
		s.halt(Cause{By: s.me, Reason: reason})
	}
	return true
}

// canContinue reports whether p trains, has every step that this node has, and can hold a batch.
func (s *standby) canContinue(p *peer) bool {
	if p.fact.Room > 0 {
		return false
	}
	version := s.self.Transition
	if s.inGroup(p.fact.Node()) { // its fact is late, but they have completed the same steps since the view began
		version = s.member.state.Transition
	}
	return s.peers.mayCoordinate(p) && !p.pinging && p.fact.Entry != 0 && p.fact.Transition >= version
}

// callRelief asks the nodes on standby to replace this one, if it trains alone.
func (s *standby) callRelief() {
	if s.phase != running || s.last.World() > 1 || s.since(s.calledRelief) < s.cfg.Patience {
		return
	}
	s.calledRelief = s.now
	for _, f := range s.peers.marked(reserve) {
		s.send(f.Node(), f.Addr, Msg{Call: &Call{Reason: "other programs need the CPUs of " + s.self.ID}})
	}
}
