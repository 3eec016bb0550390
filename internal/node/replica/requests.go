package replica

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// holdFor is how long a learner's request for something that doesn't exist yet may wait.
const holdFor = time.Second

// ErrGone is the answer of a node that has exited or is exiting.
var ErrGone = errors.New("this node is exiting")

// waitingLearner is a learner's request for something that doesn't exist yet.
type waitingLearner struct {
	wire.FollowRequest
	version uint64 // of the state when it was last tried
	changes int    // partialGradient.changes when it was last tried
	until   time.Time
	reply   func(wire.Piece, error)
}

// ServeLearner answers a node that copies the state: at once, or when what it asks for exists, or with an empty piece after
// holdFor.
func (h *Host) ServeLearner(r wire.FollowRequest, reply func(wire.Piece, error)) {
	if h.exit != nil {
		reply(wire.Piece{}, ErrGone)
		return
	}
	h.serve(&waitingLearner{FollowRequest: r, until: h.world.Now().Add(holdFor), reply: reply})
}

func (h *Host) serve(w *waitingLearner) {
	now := h.world.Now()
	p, err := h.node.ServeLearner(now, w.FollowRequest)
	if h.node.state.Lost() != nil { // the piece may come from it, and no event has shown the loss yet
		w.reply(wire.Piece{}, ErrGone)
		h.perform()
		return
	}
	if p.Packed {
		p.Took = h.world.Now().Sub(now)
	}
	switch {
	case !errors.Is(err, errNotYet):
		w.reply(p, err)
	case now.Before(w.until):
		w.version, w.changes = h.node.state.Transition, h.node.donor.partial.changes
		h.waiting = append(h.waiting, w)
	default:
		w.reply(p, nil)
	}
}

// serveWaiting retries the waiting requests if one of them can make progress or has timed out.
func (h *Host) serveWaiting() {
	due := func(w *waitingLearner) bool {
		return w.version != h.node.state.Transition || w.changes != h.node.donor.partial.changes || !h.world.Now().Before(w.until)
	}
	if !slices.ContainsFunc(h.waiting, due) {
		return
	}
	all := h.waiting
	h.waiting = nil
	for _, w := range all {
		h.serve(w)
	}
}

// Admit decodes a message of another node, for Host.Receive. It fails if the sender trains another run. Any goroutine may call
// it.
func Admit(t *step.Task, e wire.Envelope) (view.Msg, error) {
	if e.Trajectory != t.Trajectory {
		return view.Msg{}, wrongRun(e.Trajectory, t)
	}
	return view.DecodeMsg(bytes.TrimSuffix(e.Payload, padding))
}

func wrongRun(sender [32]byte, t *step.Task) error {
	return fmt.Errorf("the sender has run fingerprint %x, this node has %x", sender[:4], t.Trajectory[:4])
}

// AnswerPing returns the answer to a ping for one incarnation of this node, or for any if it is 0. p is the newest Host.Pong, s the
// progress of the node's work, and link that of the running group. Any goroutine may call it.
func AnswerPing(p view.Pong, incarnation uint64, s Signs, link wire.GroupProgress) ([]byte, error) {
	if incarnation != 0 && incarnation != p.Fact.Incarnation {
		return nil, errors.New("this address is now used by another process")
	}
	p.Beat, p.Doing, p.Sent = p.Beat+s.Work+link.FramesOut, s.Doing, nil
	for _, peer := range link.Peers {
		p.Sent = append(p.Sent, peer.FramesOut)
	}
	return json.Marshal(p)
}
