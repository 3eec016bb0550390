package view

import (
	"fmt"
	"time"
)

// A view starts from the latest state of its members. A node that is not among them may have announced a later state,
// as when the only member fails while a joining node copies from it. The steps in between are never dropped silently:
//
//   - No view is proposed for Config.StateWait, since that node may return. There is no wait if it has returned with an older state, or
//     if recomputing is known to take less time, as it usually does for a node on standby.
//   - Each member that knows of the later state warns when a view starts without it.
//
// Nobody waits for a state that is one version ahead, since an interrupted step is always repeated. Only a node that has not trained yet
// warns of it. A state that was rolled back does not count.

// Memory is what a restarted node needs in order to know that its checkpoint is not the latest state.
type Memory struct {
	Ahead       Fact          // the fact of the other node with the latest state; zero if unknown
	VersionTime time.Duration // estimated time for one state change on a single node; 0 if unknown
}

// Memory returns the value of Config.Earlier for the next process of this node.
func (m *Machine) Memory() Memory {
	ahead, _ := m.peers.latest(func(p *peer) bool { return m.peers.isAhead(p, 1, m.member.state.Recall) })
	return Memory{ahead, m.member.versionTime}
}

// remember adds the node of earlier.Ahead to the peers, marked as gone.
func (m *member) remember(earlier Memory) {
	m.versionTime = earlier.VersionTime
	if f := earlier.Ahead; f.ID != "" && f.Trajectory == m.self.Trajectory {
		m.peers.byNode[f.Node()] = &peer{fact: f, furthest: f, pingTimeout: m.cfg.PingAfter, gone: true, unlisted: true}
		m.peers.newest = f.Transition
	}
}

// onProgress estimates the time of a state change from the running view.
func (m *member) onProgress() {
	if m.last != nil && m.self.Transition > m.startVersion {
		each := m.since(m.installed) / time.Duration(m.self.Transition-m.startVersion)
		m.versionTime = max(each*time.Duration(m.last.World()), time.Millisecond) // the clock advances in ticks
	}
}

// isAhead reports whether a peer has a valid state that is later than the given version.
func (ps *peers) isAhead(p *peer, version uint64, r Rollback) bool {
	rolledBack := r.Generation > 0 && p.furthest.Generation <= r.Generation
	valid := p.fact.Trajectory == ps.self.Trajectory && !rolledBack && !ps.isExpelled(p)
	return valid && !p.forgone && p.furthest.Transition > version
}

// latest returns the fact with the highest version among the peers that fulfil a condition.
func (ps *peers) latest(condition func(*peer) bool) (latest Fact, found bool) {
	for _, known := range ps.facts(condition) {
		if f := ps.byNode[known.Node()].furthest; !found || f.Transition > latest.Transition {
			latest, found = f, true
		}
	}
	return latest, found
}

// awaitLaterState returns the reason to wait for a later state than the available nodes have, or "".
func (m *member) awaitLaterState() string {
	ahead, missing := m.laterState()
	switch {
	case missing == 0:
		m.missingSince = time.Time{}
		return ""
	case m.missingSince.IsZero():
		m.missingSince = m.now
	}
	quick := m.versionTime > 0 && missing < uint64(m.cfg.StateWait/m.versionTime)
	if quick || m.since(m.missingSince) >= m.cfg.StateWait {
		return ""
	}
	return fmt.Sprintf("the state of step %d, which %s has, for at most %s", ahead.Step, ahead.ID, m.cfg.StateWait)
}

// laterState returns the unavailable node with the latest state, and by how many versions it is ahead of the available
// nodes.
func (m *member) laterState() (ahead Fact, missing uint64) {
	ps, have := m.peers, m.self.Transition
	if m.final || ps.newest <= have+1 {
		return Fact{}, 0
	}
	running := map[string]bool{m.self.ID: true}
	for _, p := range ps.byNode {
		running[p.fact.ID] = running[p.fact.ID] || !p.gone && p.fact.Trajectory == m.self.Trajectory
		if p.marks&available != 0 {
			have = max(have, p.furthest.Transition)
		}
	}
	ahead, found := ps.latest(func(p *peer) bool {
		restarted := p.gone && running[p.fact.ID]
		return !restarted && ps.isAhead(p, have+1, m.state.Recall)
	})
	if !found {
		return Fact{}, 0
	}
	return ahead, ahead.Transition - have
}

// forgoLaterState warns if a view starts without a later state. No later view waits for the nodes that have that state.
func (m *member) forgoLaterState(v *View, s Start) {
	ps := m.peers
	m.missingSince = time.Time{}
	repeated := s.Transition + 1
	if m.self.Entry == 0 && s.Transition == 0 {
		repeated = 0
	}
	if ps.newest <= repeated {
		return
	}
	omitted := func(p *peer) bool { return v.Rank(p.fact.Node()) < 0 && ps.isAhead(p, repeated, s.Recall) }
	ahead, found := ps.latest(omitted)
	if !found {
		return
	}
	for _, p := range ps.byNode {
		p.forgone = p.forgone || omitted(p)
	}
	step := m.self.Step
	if donor := ps.byNode[v.Members[s.Donors[0]].Node()]; m.self.Transition != s.Transition && donor != nil {
		step = donor.fact.Step
	}
	m.emit(Note{"recompute", ahead.Node(), fmt.Sprintf("recomputing from step %d: the state of step %d, which %s had, is not available", step, ahead.Step, ahead.ID)})
}
