package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

// runStop is a node's part in stopping the whole run. The node
//
//  1. leaves as on Ctrl-C, which saves its state,
//  2. announces Fact.Stopped with the version of its newest checkpoint, which also stops the nodes that were not asked,
//  3. waits until the others have done so, and copies the newest of their checkpoints if it is behind, as a standby node is,
//  4. waits until no other node is behind, and exits.
//
// No node has a special role, so any of them may fail meanwhile. A node whose disk hangs exits with an error, and no
// wait is unlimited.
type runStop struct {
	Stopped
	version   uint64        // state version of this node's newest checkpoint
	newest    uint64        // the highest version that could not be copied
	announced bool          // step 2 is done
	fetching  *view.Fact    // the source of the pending Fetch; a zero Fact if the Fetch only lists local checkpoints
	tried     []view.Node   // the nodes whose checkpoint was requested
	awaited   []view.Fact   // the nodes that this node waits for
	waitsFor  string        // what the awaited nodes have to do
	waited    time.Duration // time spent waiting for them; grows with each Tick
	skipped   []view.Node   // the nodes that took too long, and are no longer awaited
	abandoned bool          // the node was asked to leave meanwhile, and no longer waits
}

// Stopped describes the checkpoint with which a node has stopped.
type Stopped struct {
	Step    uint64 // of its newest checkpoint; 0 if it has none or can't tell
	Failure string // why the checkpoint is older than another node's; "" if it is the newest
}

const (
	stopPatience = 10 * time.Second // for a node to begin leaving
	stopWait     = time.Minute      // for a node to write or copy a checkpoint, plus its size at slowestCopy
	slowestCopy  = 1 << 20          // bytes per second
)

// Stop starts an orderly exit together with all other nodes.
func (n *Node) Stop(now time.Time) {
	if n.stop != nil || n.leaving || n.over {
		return
	}
	n.stop = &runStop{}
	n.announceLeave(now)
	n.drain(now)
}

// Stopping returns the node's progress in stopping with its run, or nil if the run is not being stopped.
func (n *Node) Stopping() *Stopped {
	if n.stop == nil {
		return nil
	}
	return &n.stop.Stopped
}

// shareCheckpoint performs steps 2 to 4 of runStop, after this node's checkpoint is written. It reports whether the
// stop is complete.
func (n *Node) shareCheckpoint(now time.Time) (complete bool) {
	s := n.stop
	switch {
	case s.abandoned && s.announced:
		return true
	case s.fetching != nil:
		return false
	case !s.announced:
		n.fetch(view.Fact{})
		return false
	}
	peers := slices.DeleteFunc(slices.Concat(n.views.Peers(), n.startingNodes()), func(f view.Fact) bool {
		ofThisRun := f.Trajectory == n.task.Trajectory || f.Trajectory == [32]byte{}
		return !ofThisRun || slices.Contains(s.skipped, f.Node())
	})
	if n.awaitPeers(now, peers, "to save a checkpoint", func(f view.Fact) bool { return !f.Stopped }) {
		return false
	}
	slices.SortStableFunc(peers, func(f, g view.Fact) int { return cmp.Compare(g.Transition, f.Transition) })
	for _, f := range peers {
		if f.Stopped && f.Transition > s.version && !slices.Contains(s.tried, f.Node()) {
			if n.LeftOut() { // the others would wait for its slow copy
				s.Failure = "it has not copied the newest checkpoint, since it is left out: " + n.entrance.leftOut
				s.newest = f.Transition
				return true
			}
			s.tried = append(s.tried, f.Node())
			n.fetch(f)
			return false
		}
	}
	return !n.awaitPeers(now, peers, "to copy the newest checkpoint", func(f view.Fact) bool { return f.Stopped && f.Transition < s.version })
}

// awaitPeers reports whether the stop must wait for the peers for which late is true. todo says what they have to do.
// Peers that take too long are skipped.
func (n *Node) awaitPeers(now time.Time, peers []view.Fact, todo string, late func(view.Fact) bool) bool {
	s := n.stop
	awaited := slices.DeleteFunc(slices.Clone(peers), func(f view.Fact) bool { return !late(f) })
	if len(awaited) > 0 && todo != s.waitsFor {
		s.waitsFor, s.waited = todo, 0
	}
	s.awaited = slices.DeleteFunc(awaited, func(f view.Fact) bool {
		limit := stopPatience
		if f.Leaving {
			limit = stopWait + time.Duration(n.task.StateBytes()/slowestCopy)*time.Second
		}
		if limit = n.views.Fact().Stretch(limit); s.waited < limit {
			return false
		}
		s.skipped = append(s.skipped, f.Node())
		n.report(now, report.EventStuck, f.ID, fmt.Sprintf("stopping without %s, after waiting %s for it %s", f.ID, limit, todo), 0)
		return true
	})
	return len(s.awaited) > 0
}

func (n *Node) fetch(from view.Fact) {
	n.stopLearning()
	n.cancelRehearsal()
	n.stop.fetching, n.stop.awaited = &from, nil
	n.emit(Fetch{from})
}

// Fetched is the answer to a Fetch. version and step describe the newest checkpoint on this node's disk, and err says
// why the other node's checkpoint was not copied.
func (n *Node) Fetched(now time.Time, version, step uint64, err error) {
	s, from := n.stop, *n.stop.fetching
	s.fetching, s.announced, s.version, s.Step = nil, true, version, step
	switch {
	case err != nil && from.ID == "":
		s.Failure = fmt.Sprintf("cannot list the checkpoints: %v", err)
	case err != nil:
		s.Failure = fmt.Sprintf("cannot copy the newer checkpoint of %s: %v", from.ID, err)
		s.newest = max(s.newest, from.Transition)
	case version >= s.newest: // another node had it too
		s.Failure = ""
	}
	n.views.Stopped(version, step)
	n.drain(now)
}

// waiting returns what the stop waits for, or "".
func (s *runStop) waiting() string {
	switch {
	case s.fetching != nil && s.fetching.ID != "":
		return "the checkpoint of " + s.fetching.ID + " to be copied to the disk"
	case s.fetching != nil:
		return "the disk to list the checkpoints"
	case len(s.awaited) > 0:
		return idsOf(s.awaited) + " " + s.waitsFor
	}
	return ""
}
