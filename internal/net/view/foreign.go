package view

// Gossip also finds the nodes of other runs: a new node may have the wrong job, and the address of a lost node may have
// passed to a node of another run. Only a node that has not trained yet can be in the wrong cluster. It proposes no
// view until its driver has compared the runs, and has either ended it or called Ignore.

// Ignore makes this node disregard a node of another run. It no longer waits for that node, nor lists it as a peer.
func (m *Machine) Ignore(n Node) {
	if p := m.peers.byNode[n]; p != nil && p.fact.Trajectory != m.self.Trajectory {
		p.ignored = true
		m.peers.update(p)
	}
}

// isIgnored reports whether p belongs to another run, and is of no concern to this node.
func (ps *peers) isIgnored(p *peer) bool {
	return p.ignored || p.fact.Trajectory != ps.self.Trajectory && ps.self.standing() == trained
}

// standing is how firmly a node belongs to its run.
type standing int

const (
	joiner  standing = iota
	founder          // see Fact.Founder
	trained          // it is a member, or has completed steps
)

func (f Fact) standing() standing {
	switch {
	case f.Entry != 0 || f.Transition > 0:
		return trained
	case f.Founder:
		return founder
	}
	return joiner
}

// givesWayTo decides which of two nodes of different runs may be in the wrong cluster, and reports whether that is this
// node. It is the one with the lower standing, or else the later by name, but never one that has trained.
func (ps *peers) givesWayTo(f Fact) bool {
	own, other := ps.self.standing(), f.standing()
	return own != trained && (own < other || own == other && f.ID < ps.self.ID)
}
