package view

import (
	"slices"
	"time"
)

// coordinator returns the most senior node that is electable and not skipped. It is kept until something changes that
// could change it.
func (ps *peers) coordinator() Node {
	if !ps.electionValid {
		ps.elect()
	}
	if ps.elected == nil {
		return ps.me
	}
	return ps.elected.fact.Node()
}

func (ps *peers) elect() {
	ps.elected, ps.electedSenior = nil, ps.seniority(ps.self)
	found := !ps.self.Leaving && !ps.self.Standby && ps.yieldUntil.IsZero()
	for _, p := range ps.byNode {
		if !ps.mayCoordinate(p) {
			continue
		}
		if s := ps.seniority(p.fact); !found || bySeniority(s, ps.electedSenior) < 0 {
			ps.elected, ps.electedSenior, found = p, s, true
		}
	}
	ps.electionValid = found
}

func (ps *peers) mayCoordinate(p *peer) bool {
	return p.marks&electable != 0 && p.skippedUntil.IsZero()
}

// seniority returns a node as a member, with the generation in which it became one: by the last view, or by what the node
// says of itself if this node has no last view.
func (ps *peers) seniority(f Fact) Member {
	s := Member{ID: f.ID, Incarnation: f.Incarnation, Addr: f.Addr, Zone: f.Zone, Room: f.Room}
	if ps.last == nil {
		s.Entry = f.Entry
	} else if r := ps.last.Rank(f.Node()); r >= 0 {
		s.Entry = ps.last.Members[r].Entry
	}
	return s
}

// candidates returns the nodes that should be in the next view, this one included, by seniority.
func (ps *peers) candidates() []Member {
	members := append(make([]Member, 0, 1+ps.count(available)), ps.seniority(ps.self))
	for _, p := range ps.byNode {
		if p.marks&available != 0 {
			members = append(members, ps.seniority(p.fact))
		}
	}
	slices.SortFunc(members, bySeniority)
	return members
}

// reelect follows a change that could make another node the coordinator.
func (ps *peers) reelect() { ps.electionValid = false }

// yield lets another node coordinate for a while.
func (ps *peers) yield(d time.Duration) {
	ps.yieldUntil = ps.now.Add(d)
	ps.wakeAt(ps.yieldUntil)
	ps.reelect()
}
