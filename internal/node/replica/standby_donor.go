package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train/report"
)

// recentCopy is what a member keeps for standby nodes: one sound state while they copy it, and no log entries. Their requests have At ==
// noVersion.
type recentCopy struct {
	wanted  bool        // a node waits for a new copy
	state   *step.State // nil if there is none
	head    recentHead
	madeAt  time.Time
	askedAt time.Time // when the copy was made, or a piece of it was last requested
}

// recentHead is the head of such a copy.
type recentHead struct {
	catchup.ItemHead
	Claim    *claim          `json:"claim,omitempty"` // set if the donor trains alone
	Rollback view.Rollback   `json:"rollback,omitzero"`
	Age      time.Duration   `json:"age"` // of the copy when the head was sent
	World    int             `json:"world"`
	Speedup  *report.Speedup `json:"speedup,omitempty"`
}

// claim is the digest of a microbatch that the donor has computed from the state, as a part of its next update.
type claim struct {
	Microbatch int
	Digest     uint64
}

// serveStandby answers a node on standby. A request that begins a copy has the version of that node's state as its Transition.
func (n *Node) serveStandby(now time.Time, r wire.FollowRequest, p wire.Piece) (wire.Piece, error) {
	c := &n.donor.recent
	needsNewer := c.state == nil || c.state.Transition == r.Transition && r.Transition != n.state.Transition
	switch {
	case n.views.Fact().Entry == 0 || n.views.Fact().Standby:
		return p, errors.New("this node is not training")
	case n.snapshots.large() && !n.views.Fact().MayStandBy:
		return p, errors.New("this node makes no copies of a large state")
	case r.Begin && (needsNewer || now.Sub(c.askedAt) > minSilence):
		c.wanted = true // nodes share a copy only while one of them reads it
		return p, errNotYet
	case !r.Begin && (c.state == nil || c.state.Transition != r.Transition):
		return p, errNotKept
	}
	c.askedAt, c.head.Age, p.Transition = now, now.Sub(c.madeAt), c.state.Transition
	item := &catchup.Item{Body: step.Vectors(c.state)}
	if r.Lo == r.Hi {
		var err error
		if item.Head, err = json.Marshal(c.head); err != nil {
			return p, fmt.Errorf("encoding the state header: %w", err)
		}
	}
	return p, readItem(item, &p, r)
}

// offerRecent copies the state for nodes on standby, before an update is committed that has shown it to be sound.
func (n *Node) offerRecent(now time.Time) {
	g := n.gen
	if !n.donor.recent.wanted || g.attempt.Kind != step.Update || n.proof.sound != n.state.Transition {
		return
	}
	head := recentHead{Rollback: n.proof.rollback, World: g.view.World(), Speedup: n.measured.report}
	if g.view.World() == 1 {
		if len(g.attempt.SpotChecks) == 0 { // the request came during this attempt
			return
		}
		head.Claim = &claim{g.attempt.SpotChecks[0], g.digests[0]}
	}
	s := step.NewState(n.task)
	n.copyState(s)
	head.State = &catchup.StateHead{Meta: s.Meta, Watch: n.proof.sums.Watch, Audit: n.proof.sums.Audit}
	n.donor.recent = recentCopy{state: s, head: head, madeAt: now, askedAt: now}
}

// forgetSilent frees a copy that is no longer being read.
func (c *recentCopy) forgetSilent(now time.Time) {
	if now.Sub(c.askedAt) > forgetAfter {
		c.state = nil
	}
}
