package view

import (
	"fmt"
	"strings"
	"time"
)

// StateVersion identifies the state of a node. A view starts from the state with the highest Transition; after a rollback, from
// the highest one that is still valid.
type StateVersion struct {
	Transition uint64   // counts the changes of the state since the start of the run
	Step       uint64   `json:",omitzero"` // steps in the state
	Digest     [32]byte // of the state
	Proved     uint64   `json:",omitzero"` // version up to which all gradients in it were verified, or that came from a checkpoint
	Recall     Rollback `json:",omitzero"` // the last rollback that this state has gone through
}

// Rollback records that the members of a generation reverted to an older state because a gradient was proved wrong.
type Rollback struct {
	Generation uint64 // 0 if there was none
	At         uint64 // version of the state that they left; no suspect gradient is newer
}

// outlives reports whether the state is still valid after a rollback: it was computed afterwards, or all suspect gradients have
// been verified. A partitioned node that has not heard of the rollback may have an invalid state, however many steps it has
// run.
func (s *StateVersion) outlives(r Rollback) bool { return s.Recall == r || s.Proved >= r.At }

// startsWith reports whether a member has the state that a view starts from.
func (a *Ack) startsWith(s Start) bool { return a.Transition == s.Transition && a.outlives(s.Recall) }

// Odd returns the indices of the digests that differ from the majority. known is false if the digests differ and there is no
// majority.
func Odd(digests [][]byte) (odd []int, known bool) {
	count := map[string]int{}
	major := ""
	for _, d := range digests {
		count[string(d)]++
		if count[string(d)] > count[major] {
			major = string(d)
		}
	}
	if len(count) > 1 && 2*count[major] <= len(digests) {
		return nil, false
	}
	for i, d := range digests {
		if string(d) != major {
			odd = append(odd, i)
		}
	}
	return odd, true
}

// Differs describes the fault of a node whose state differs from that of most others.
func Differs(id string, version uint64, others int) string {
	return fmt.Sprintf("the state of %s differs from that of %d others at version %d: %[1]s has faulty memory, CPU or software", id, others, version)
}

// Undecided describes states that differ without a majority.
func Undecided(ids []string, version uint64) string {
	return fmt.Sprintf("the states of %s differ at version %d, and no majority shows which node is faulty: restart the run with a third node", strings.Join(ids, " and "), version)
}

// statesAgree compares the digests of the members that have the version to start from: steps are deterministic, so a
// difference is a fault of one machine. The node at fault is expelled and another view proposed; without a majority the run
// ends.
func (c *coordinator) statesAgree(p *proposal, start Start) bool {
	var digests [][]byte
	var ranks []int
	var ids []string
	for rank := range p.responses {
		if a := &p.responses[rank].ack; a.startsWith(start) {
			digests, ranks, ids = append(digests, a.Digest[:]), append(ranks, rank), append(ids, p.view.Members[rank].ID)
		}
	}
	odd, known := Odd(digests)
	switch {
	case !known:
		c.stopRun(p, Undecided(ids, start.Transition))
		return false
	case len(odd) == 0:
		return true
	}
	c.withdraw()
	for _, i := range odd {
		evidence := Differs(ids[i], start.Transition, len(digests)-len(odd))
		c.emit(Note{"fault", p.view.Members[ranks[i]].Node(), evidence})
		if q := p.responses[ranks[i]].peer; q != nil {
			c.peers.expel(q, evidence)
		} else {
			c.emit(Expelled{Reason: evidence})
		}
	}
	c.proposeAgain()
	return false
}

// --- expulsion of a node at fault ---

// MaxReturns is how many times an expelled node may rejoin. Its new process has no state of its own and copies that of the
// others; if it is at fault once more after that, the machine is broken.
const MaxReturns = 3

// Expel reports that a member was proved to be at fault. That process is never a member again, and after MaxReturns
// expulsions no process of that node is.
func (m *Machine) Expel(now time.Time, n Node, evidence string) {
	m.advance(now)
	if p := m.peers.byNode[n]; p != nil {
		m.peers.expel(p, evidence)
	}
	m.react()
}

func (ps *peers) expel(p *peer, evidence string) {
	if p.expelled != "" {
		return
	}
	p.expelled = evidence
	ps.expulsions[p.fact.ID]++
	ps.updateAll()
	ps.sendExpulsion(p)
}

func (ps *peers) isExpelled(p *peer) bool {
	return p.expelled != "" || ps.expulsions[p.fact.ID] > MaxReturns
}

// sendExpulsion answers a message of an expelled node.
func (ps *peers) sendExpulsion(p *peer) {
	n := ps.expulsions[p.fact.ID]
	evidence := p.expelled
	if evidence == "" {
		evidence = fmt.Sprintf("%s was expelled %d times and cannot rejoin", p.fact.ID, n)
	}
	ps.send(p.fact.Node(), p.fact.Addr, Msg{Expel: &Expel{p.fact.Incarnation, evidence, n > MaxReturns}})
}

// --- the end of the run on all nodes ---

// stopRun ends the run on all members. It waits until all have ended, since a member that did not hear of it might continue
// alone, and might be the one at fault.
func (c *coordinator) stopRun(p *proposal, reason string) {
	p.stop, p.sent = reason, time.Time{}
	for i := range p.responses {
		p.responses[i].heard = c.now
	}
	c.stopMembers(p)
}

// stopsRun reports whether stopRun is in progress. No other proposal is accepted meanwhile.
func (c *coordinator) stopsRun() bool { return c.proposal != nil && c.proposal.stop != "" }

func (c *coordinator) stopMembers(p *proposal) {
	waiting := false
	again := c.since(p.sent) >= c.cfg.Retry
	for rank, w := range p.view.Members {
		q := c.peers.byNode[w.Node()]
		if q == nil || q.gone || c.since(p.responses[rank].heard) > c.cfg.Patience {
			continue
		}
		waiting = true
		if again {
			c.send(w.Node(), w.Addr, Msg{Stop: &Stop{p.view.Name(), p.stop}})
			c.peers.suspect(w.Node())
		}
	}
	if again {
		p.sent = c.now
	}
	if !waiting {
		c.withdraw()
		c.emit(Fail{fmt.Errorf("view: %s", p.stop)})
	}
}

// onStop ends the run here if the sender is a member of the view that this node is in, or has accepted.
func (m *member) onStop(from Node, s Stop) {
	for _, v := range []*View{m.runningView(), m.accepted} {
		if v != nil && v.Name() == s.View && v.Rank(from) >= 0 {
			m.emit(Fail{fmt.Errorf("%s stopped the run: %s", from.ID, s.Reason)})
			return
		}
	}
}
