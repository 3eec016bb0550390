package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// coordinator is the role of the most senior node: it decides when the view changes and who is in the next one, and proposes that
// view (proposal.go). Every node has the role, and acts in it while peers elects it.
type coordinator struct {
	*local
	peers  *peers
	member *member

	proposal   *proposal // nil if there is none; otherwise this node is idle and not leaving, and member has accepted its view
	lastStart  Start     // of the last view that this node proposed and started; repeated to members that missed it
	rejections int       // proposals in a row that were rejected or omitted this node; 0 again when one starts

	started     time.Time // when the machine was made, or with Config.Await when it was Ready
	othersFound bool      // gossip has found other nodes, or there are none to find; set by Ready, never cleared
	joinsSince  time.Time // since when nodes wait for a view; zero again when a group starts or ends, and while another role acts

	graceUntil   time.Time // no proposal until then: another member ended the group and is about to propose
	fruitless    int       // views installed since the last completed step
	proposeAfter time.Time // no proposal until then: a pause from the third of these views on, each time twice as long
	staysUntil   time.Time // the proposer of a view steps aside only then, so that it remains if all members are busy

	calledForRoom time.Time // when it last called the nodes on standby: see awaitRoom
}

// onReady is Machine.Ready.
func (c *coordinator) onReady() {
	if c.cfg.Await && !c.othersFound {
		c.started = c.now
	}
	c.othersFound = true
}

// onInstall follows the start of a view, whichever node proposed it.
func (c *coordinator) onInstall() {
	c.resetGathering()
	if c.fruitless++; c.fruitless > 2 {
		c.proposeAfter = c.now.Add(c.cfg.Retry << min(c.fruitless-2, 4))
	}
	if c.last.Proposer == c.me {
		c.staysUntil = c.now.Add(c.cfg.PingAfter << min(c.fruitless, 6))
	}
}

func (c *coordinator) onProgress() { c.fruitless = 0 }

// onQuiet follows the end of a group; unexplained means that another member ended it, for a reason that this node does not know.
func (c *coordinator) onQuiet(unexplained bool) {
	c.resetGathering()
	if unexplained {
		c.graceUntil = c.now.Add(2 * c.cfg.Retry)
	}
}

func (c *coordinator) resetGathering() { c.joinsSince = time.Time{} }

// considerJoins ends the running group once nodes have waited long enough to join, or too few are left.
func (c *coordinator) considerJoins() {
	switch {
	case c.belowMinNodes():
		c.endGroup("too few nodes are left")
	case c.peers.count(joining) == 0 || c.final:
		c.resetGathering()
	case c.joinsSince.IsZero():
		c.joinsSince = c.now
	case c.since(c.joinsSince) < c.cfg.Gather || c.moreAreJoining():
	case c.noneCanJoin():
		c.resetGathering()
	default:
		c.endGroup("nodes are waiting to join")
	}
}

// moreAreJoining reports whether so many nodes have just arrived that more probably follow. Waiting briefly is then cheaper
// than changing the view repeatedly.
func (c *coordinator) moreAreJoining() bool {
	return c.peers.count(joining) > 8 && c.since(c.peers.lastJoin) < c.cfg.Gather && c.since(c.joinsSince) < 10*c.cfg.Gather
}

// noneCanJoin reports whether a bad link would keep all joining nodes out of the next view.
func (c *coordinator) noneCanJoin() bool {
	if len(c.peers.links.bad) == 0 {
		return false
	}
	ring, _ := arrange(c.peers.candidates(), c.peers.links.isBad)
	return !slices.ContainsFunc(ring, func(w Member) bool { return w.Node() != c.me && c.last.Rank(w.Node()) < 0 })
}

// belowMinNodes reports whether the running view has relied on nodes on standby for MinNodes, and these are gone.
func (c *coordinator) belowMinNodes() bool {
	return c.last.World() < c.cfg.MinNodes && !c.final && c.here()+c.peers.count(learner|applicant) < c.cfg.MinNodes
}

// considerProposing proposes the next view unless there is a reason to wait.
func (c *coordinator) considerProposing() {
	if c.joinsSince.IsZero() {
		c.joinsSince = c.now
	}
	c.peers.callUnreached()
	reason := c.whyWait()
	c.waitFor(reason)
	if reason == "" {
		c.propose(c.peers.candidates())
	} else if c.since(c.waitingSince) >= c.cfg.PingAfter {
		c.peers.knockAtLost()
	}
}

// whyWait returns what is missing before a view can be proposed, or "".
func (c *coordinator) whyWait() string {
	strangers := c.peers.marked(foreign)
	senior := slices.IndexFunc(strangers, c.peers.givesWayTo)
	lacksRoom := c.peers.lacksRoom()
	if c.here() < c.cfg.MinNodes || lacksRoom { // no node trains on while learners copy
		c.peers.callLearners()
	}
	here := c.here()
	switch {
	case senior >= 0:
		return strangers[senior].ID + ", which belongs to another run, to report how the jobs differ"
	case c.peers.count(pinged) > 0, c.now.Before(c.proposeAfter), c.now.Before(c.graceUntil), !c.peers.yieldUntil.IsZero(), c.awaitsStandbys():
		return shortWait
	case c.last == nil && c.peers.count(applicant) > 0: // members don't wait for a node that may never pass
		return shortWait
	case c.final: // no step is left to be computed
	case here < c.cfg.MinNodes:
		return fmt.Sprintf("%d nodes (min_nodes), %s", c.cfg.MinNodes, c.present())
	case lacksRoom && c.hasTrained():
		return c.awaitRoom()
	case c.hasTrained():
	case !c.othersFound && (c.cfg.Await || c.since(c.started) < c.cfg.ExpectFor):
		return ForOthers
	case len(c.peers.unreached) > 0:
		n := slices.MinFunc(slices.Collect(maps.Keys(c.peers.unreached)), Node.compare)
		return fmt.Sprintf("%s to answer at %s: it was discovered by gossip, but its gRPC port is unreachable", n.ID, c.peers.unreached[n])
	case c.cfg.Await && c.peers.count(unreachable) > 0:
		return "all nodes to be reachable: " + c.peers.obstacle(c.peers.byNode[c.peers.marked(unreachable)[0].Node()])
	case lacksRoom:
		return c.awaitRoom()
	case here < c.cfg.Expect && c.since(c.started) < c.cfg.ExpectFor:
		return fmt.Sprintf("%d nodes before the first step, %s", c.cfg.Expect, c.present())
	case c.moreAreJoining() && (here < c.cfg.Expect || c.cfg.Expect == 0):
		return shortWait
	}
	return c.member.awaitLaterState()
}

// here returns the number of nodes that count for MinNodes and Expect.
func (c *coordinator) here() int { return 1 + c.peers.count(available|reserve) }

// present returns the number of nodes, and their names if there are few.
func (c *coordinator) present() string {
	here := c.here()
	if here > 16 {
		return fmt.Sprintf("%d so far", here)
	}
	ids := make([]string, 0, here)
	for _, w := range c.peers.candidates() {
		ids = append(ids, w.ID)
	}
	for _, f := range c.peers.marked(reserve) {
		ids = append(ids, f.ID)
	}
	return fmt.Sprintf("%d so far (%s)", here, strings.Join(ids, ", "))
}

// awaitsStandbys reports whether nodes on standby may be about to notice that no member is left. One of them may have a newer
// state than this node, which is no member either.
func (c *coordinator) awaitsStandbys() bool {
	return c.last == nil && c.peers.count(reserve) > 0 && c.since(c.joinsSince) < 2*c.peers.watchEvery()
}
