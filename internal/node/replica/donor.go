package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// donation is what a member keeps for nodes that copy the state.
type donation struct {
	limits  DonorLimits
	current *catchup.Item   // the state itself, for members that copy it while the view waits; nil after a state change
	partial partialGradient // the gradient of the running attempt
	serving *serving        // for learners; nil if there are none
	recent  recentCopy      // for nodes on standby
}

// DonorLimits limits the memory that a node uses for learners, and the size of the pieces they get.
type DonorLimits struct {
	EntryBytes    int // log entries; 0 means three times the state, at least 64 MiB
	PieceElements int // of a request or an answer; 0 means 256 Ki
}

func (l DonorLimits) withDefaults(s *step.State) DonorLimits {
	if l.EntryBytes == 0 {
		l.EntryBytes = max(64<<20, 3*4*catchup.Elements(step.Vectors(s)))
	}
	if l.PieceElements == 0 {
		l.PieceElements = 256 << 10
	}
	return l
}

// serving is what a member keeps for learners while it trains: a copy of its state, and the log entries since.
//
//	           │◄──────── limit ────────►│
//	copy of S(m)   entry m   entry m+1  …   entry t-1     the state S(t)
//
// A learner copies the state from one member and each log entry from several. So all of these members keep log entries, and one keeps a
// state. Learners request piece after piece, and the member never waits for them. Only a sound state is served. Data is deleted when all
// learners have it, when it exceeds the limit, or when no learner asks for it any more.
type serving struct {
	copyWanted bool          // a learner needs a new copy of the state
	draft      *step.State   // the copy before it is known to be sound
	state      *catchup.Item // the copy; nil if there is none
	version    uint64        // of the copy
	entries    []keptEntry   // consecutive; the last one led to the present state
	first      uint64        // version that the first log entry applies to
	bytes      int           // of all log entries
	limit      int
	spare      []float32                  // memory of a deleted log entry
	learners   map[string]learnerProgress // by view.Node.String
}

// keptEntry is a log entry, and the memory of its gradient.
type keptEntry struct {
	*catchup.Item
	mean []float32
}

type learnerProgress struct {
	version uint64 // it has everything before this version
	state   bool   // it still copies the state
	askedAt time.Time
}

// forgetAfter is how long a learner may be silent before the data kept for it is deleted.
const forgetAfter = 10 * time.Second

var (
	errNotYet  = errors.New("this state version does not exist yet")
	errNotKept = errors.New("the requested state is no longer available")
)

// ServeLearner returns a piece for a node that copies the state, and errNotYet if it must wait. An empty piece says that the
// log entry is not kept any more.
func (n *Node) ServeLearner(now time.Time, r wire.FollowRequest) (wire.Piece, error) {
	p := wire.Piece{Newest: n.state.Transition, Transition: r.Transition}
	s := n.donor.serving
	hasCopy := s != nil && s.state != nil && s.version == r.Transition
	switch {
	case r.Trajectory != n.task.Trajectory:
		return p, wrongRun(r.Trajectory, n.task)
	case n.over || n.exiting != nil && n.ended == nil:
		return p, ErrGone
	case r.Hi-r.Lo > uint64(n.donor.limits.PieceElements):
		return p, fmt.Errorf("%d elements were requested, at most %d are allowed", r.Hi-r.Lo, n.donor.limits.PieceElements)
	case n.ended != nil:
		return n.serveFinal(now, r, p)
	case r.At == noVersion:
		return n.serveStandby(now, r, p)
	case r.Begin && n.Copying(): // a learner would catch up with a state that the members have left behind
		return p, errNotYet
	case r.State && !r.Begin && r.Transition == n.state.Transition && !hasCopy:
		return p, readItem(n.currentState(), &p, r)
	case n.views.Fact().Entry == 0:
		return p, errors.New("this node is not a member yet")
	case s == nil:
		s = &serving{limit: n.donor.limits.EntryBytes, first: n.state.Transition, learners: map[string]learnerProgress{}}
		n.donor.serving = s
	}
	s.forgetSilent(now)
	s.alignTo(n.state.Transition)
	if r.Begin {
		if s.copyWanted = s.copyWanted || !s.hasFreshCopy(); s.copyWanted {
			n.offerState()
		}
		if s.copyWanted {
			s.learners[r.From] = learnerProgress{version: n.state.Transition, state: true, askedAt: now}
			return p, errNotYet
		}
		r.At, r.State, p.Transition = s.version, true, s.version
	}
	s.learners[r.From] = learnerProgress{version: r.At, state: r.State, askedAt: now}
	s.deleteServed()
	p.First = s.first
	p.Lo, p.Hi = n.ownChunk()
	item, err := s.find(r.State, p.Transition)
	switch {
	case item != nil:
		return p, readItem(item, &p, r)
	case r.Transition == n.state.Transition && n.donor.partial.read(&p, r):
		return p, nil
	}
	return p, err
}

// currentState returns the state itself, for members that copy it while the view waits: it doesn't change before they have it.
func (n *Node) currentState() *catchup.Item {
	if n.donor.current == nil {
		n.donor.current = stateItem(n.state, step.ChecksumsOf(n.state, n.parallel))
	}
	return n.donor.current
}

func stateItem(s *step.State, c step.Checksums) *catchup.Item {
	return catchup.NewItem(catchup.ItemHead{State: &catchup.StateHead{Meta: s.Meta, Watch: c.Watch, Audit: c.Audit}}, step.Vectors(s))
}

func sumsOf(h *catchup.StateHead) step.Checksums {
	return step.Checksums{Watch: h.Watch, Audit: h.Audit}
}

// readItem puts the requested part of an item into a piece.
func readItem(it *catchup.Item, p *wire.Piece, r wire.FollowRequest) error {
	p.Elements = uint64(catchup.Elements(it.Body))
	if r.Lo == r.Hi {
		p.Bytes = it.Head
		return nil
	}
	if p.Elements == 0 {
		return nil
	}
	v, ok := catchup.Window(it.Body, r.Lo, r.Hi)
	if !ok {
		return fmt.Errorf("invalid request: elements [%d, %d) do not lie within a single vector", r.Lo, r.Hi)
	}
	p.Bytes, p.Packed = catchup.AppendElements(nil, v, r.Packed)
	return nil
}

// --- the copy of the state ---

// copyForLearners copies the state for learners if all ranks have compared it, or are about to.
func (n *Node) copyForLearners() {
	s := n.donor.serving
	if s == nil || !s.copyWanted || s.draft != nil && s.draft.Transition == n.state.Transition {
		return
	}
	if g := n.gen; n.proof.compared == n.state.Transition || g != nil && g.attempt != nil && g.audits() {
		if s.draft == nil {
			s.draft = step.NewState(n.task)
		}
		n.copyState(s.draft)
	}
}

// offerState gives the present state to learners if it is sound.
func (n *Node) offerState() {
	n.copyForLearners()
	s := n.donor.serving
	if s == nil || !s.copyWanted || n.proof.sound != n.state.Transition {
		return
	}
	s.state, s.version = stateItem(s.draft, n.proof.sums), s.draft.Transition
	s.copyWanted, s.draft = false, nil
}

// hasFreshCopy reports whether a learner can start from the copy. If too many log entries follow it, they would be deleted before the
// learner has copied them.
func (s *serving) hasFreshCopy() bool {
	since := 0
	for i, e := range s.entries {
		if s.first+uint64(i) >= s.version {
			since += e.Bytes()
		}
	}
	return s.state != nil && since <= s.limit/2
}

// find returns a state or a log entry. A log entry that was deleted gives nil without an error.
func (s *serving) find(state bool, version uint64) (*catchup.Item, error) {
	switch {
	case state && (s.state == nil || s.version != version):
		return nil, errNotKept
	case state:
		return s.state, nil
	case version < s.first:
		return nil, nil
	case version-s.first >= uint64(len(s.entries)):
		return nil, errNotYet
	}
	return s.entries[version-s.first].Item, nil
}

// --- log entries ---

// keepEntry keeps the log entry of the attempt that is about to be committed, if there are learners.
func (n *Node) keepEntry(a *step.Attempt, v *view.View, vd *step.Verdict, reduced step.Reduced) {
	s := n.donor.serving
	if s == nil {
		return
	}
	for _, m := range v.Members {
		delete(s.learners, m.Node().String())
	}
	if len(s.learners) == 0 {
		n.donor.serving = nil
		return
	}
	var err error
	if reduced.Mean, err = reduced.Mean.OnHost(); err != nil {
		return // the commit fails for the same reason, and ends the node
	}
	s.deleteServed()
	var mean []float32
	if a.Kind == step.Update && !vd.Skip {
		if mean, s.spare = s.spare, nil; mean == nil {
			mean = pages.Float32s(len(reduced.Mean.Dense))
		}
	}
	e := keptEntry{catchup.NewLogEntry(n.task, a, attemptID(v.Name(), a), vd, reduced, mean, n.parallel), mean}
	s.alignTo(a.Transition)
	s.entries = append(s.entries, e)
	s.bytes += e.Bytes()
	s.enforceLimit()
}

// alignTo deletes everything unless the log entries end at this version. They don't after the node has applied copied entries, and a learner
// would mistake the missing entries for steps without a gradient.
func (s *serving) alignTo(version uint64) {
	if version != s.first+uint64(len(s.entries)) {
		s.delete(len(s.entries))
		s.state, s.first = nil, version
	}
}

// enforceLimit deletes the oldest log entries if there are too many. A learner that still needs them must start again.
func (s *serving) enforceLimit() {
	k, bytes := 0, s.bytes
	for bytes > s.limit && k < len(s.entries) {
		bytes -= s.entries[k].Bytes()
		k++
	}
	s.delete(k)
}

// delete deletes the first k log entries, and the state if it is older than the rest.
func (s *serving) delete(k int) {
	for _, e := range s.entries[:k] {
		s.bytes -= e.Bytes()
		if e.mean != nil {
			s.spare = e.mean
		}
	}
	s.entries = slices.Delete(s.entries, 0, k)
	s.first += uint64(k)
	if s.version < s.first {
		s.state = nil
	}
}

// deleteServed deletes what all learners have.
func (s *serving) deleteServed() {
	oldest, state := s.first+uint64(len(s.entries)), false
	for _, l := range s.learners {
		oldest, state = min(oldest, l.version), state || l.state
	}
	if !state {
		s.state = nil
	}
	if oldest > s.first {
		s.delete(int(oldest - s.first))
	}
}

// forgetSilent forgets learners that have timed out, and reports whether any are left.
func (s *serving) forgetSilent(now time.Time) bool {
	maps.DeleteFunc(s.learners, func(_ string, l learnerProgress) bool { return now.Sub(l.askedAt) > forgetAfter })
	return len(s.learners) > 0
}
