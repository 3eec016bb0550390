package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// earlyPiece is a piece of an attempt that was still running.
type earlyPiece struct {
	request
	wire.Piece
}

// copyEarly makes the first state change of a node, and copies the first half of the gradient of each attempt while it runs.
// The first step has two attempts, since it finds the exponents.
func copyEarly(t *testing.T, f *fitter, c *transfer) (pieces []earlyPiece) {
	t.Helper()
	half := span{0, f.task.Model.NumParams() / 2}
	ask := func(s span) (wire.Piece, error) {
		return f.ask("joining", wire.FollowRequest{Lo: uint64(s.lo), Hi: uint64(s.hi)})
	}
	for f.exit == nil && f.node.state.Transition == 0 {
		for _, e := range f.node.Take() {
			if _, is := e.(Compute); is {
				if _, err := ask(span{}); !errors.Is(err, errNotYet) {
					t.Fatalf("the head of a future log entry: %v", err)
				}
			}
			if r, is := e.(Reduce); is {
				if !r.Served {
					t.Fatal("a learner copies, and gets nothing of this attempt")
				}
				if _, err := ask(half); !errors.Is(err, errNotYet) {
					t.Fatalf("elements that are not complete: %v", err)
				}
				r.Op.Final = func(lo, hi int) {
					f.node.Final(r.View, r.Op.Seq, []span{{lo, hi}})
					if p, err := ask(half); err == nil {
						pieces = append(pieces, earlyPiece{request{transfer: c, span: half}, p})
					} else if !errors.Is(err, errNotYet) {
						t.Fatal(err)
					}
				}
				e = r
			}
			f.do(e)
		}
	}
	ids := map[uint64]bool{}
	for _, p := range pieces {
		ids[p.Attempt] = true
	}
	if len(ids) != 2 || ids[0] {
		t.Fatalf("pieces of attempts %v were copied early, want two", ids)
	}
	return pieces
}

// newLearnerNode returns a learner that has the starting state, and the transfer of the first log entry.
func newLearnerNode(task *step.Task) (*Node, *transfer) {
	c := entryTransfer(0, make([]float32, task.Model.NumParams()))
	c.headRequested, c.missing = true, nil // everything is requested
	n := newNode(task, "joining", 9)
	n.learner = &learner{node: n, donors: []donor{{}}, requests: map[uint64]request{}, copiedAt: time.Now(), transfers: []*transfer{c}}
	return n, c
}

// copyPiece copies a piece from another node.
func copyPiece(t *testing.T, n *Node, from *fitter, c *transfer, s span) {
	t.Helper()
	p, err := from.ask("joining", wire.FollowRequest{Lo: uint64(s.lo), Hi: uint64(s.hi)})
	if err == nil {
		err = n.learner.use(time.Now(), request{transfer: c, span: s}, p)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// finish copies the missing piece, applies the log entry and compares the states.
func finish(t *testing.T, n *Node, from *fitter, c *transfer, missing span) {
	t.Helper()
	if len(c.missing) != 1 || c.missing[0] != missing || c.remaining != missing.hi-missing.lo {
		t.Fatalf("%d elements remain, missing are %v; want %v", c.remaining, c.missing, missing)
	}
	s, _ := c.claim(missing.hi-missing.lo, span{}, true)
	copyPiece(t, n, from, c, s)
	if !c.complete() {
		t.Fatalf("%d elements still remain", c.remaining)
	}
	if err := catchup.Replay(n.task, n.state, c.head.Entry, c.mean, nil, step.Sequential); err != nil {
		t.Fatal(err)
	}
	if step.Digest(n.task, n.state) != step.Digest(n.task, from.node.state) {
		t.Error("the learner has another state than the donor")
	}
}

// The piece may come before the head of the log entry or after it.
func TestAPieceOfARetriedAttemptIsCopiedAgain(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		task := simTask(t)
		f := newFitter(t, task, 1)
		n, c := newLearnerNode(task)
		repeated := copyEarly(t, f, c)[0]
		half, rest := repeated.span, span{repeated.span.hi, len(c.mean)}
		if late {
			copyPiece(t, n, f, c, span{})
		}
		if err := n.learner.use(time.Now(), repeated.request, repeated.Piece); err != nil {
			t.Fatal(err)
		}
		if !late {
			copyPiece(t, n, f, c, span{})
		}
		copyPiece(t, n, f, c, rest)
		finish(t, n, f, c, half)
	}
}

// Two donors that no longer train together have different attempts at the same version. The log entry says which one counts.
func TestPiecesOfTwoViewsAreNotMixed(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	here, there := newFitter(t, task, 1), newFitter(t, task, 2)
	n, c := newLearnerNode(task)
	strange := copyEarly(t, there, c)
	copyEarly(t, here, c)
	p := strange[len(strange)-1]
	if err := n.learner.use(time.Now(), p.request, p.Piece); err != nil {
		t.Fatal(err)
	}
	copyPiece(t, n, here, c, span{p.span.hi, len(c.mean)})
	if c.complete() || c.remaining != 0 {
		t.Fatalf("%d elements remain before the head is here", c.remaining)
	}
	copyPiece(t, n, here, c, span{})
	finish(t, n, here, c, p.span)
}

func TestAPieceOfTheCommittedAttemptIsKept(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	n, c := newLearnerNode(task)
	pieces := copyEarly(t, f, c)
	counts, broken := pieces[len(pieces)-1], pieces[0]
	broken.Bytes = broken.Bytes[1:]
	if n.learner.use(time.Now(), broken.request, broken.Piece) == nil {
		t.Fatal("a piece without its first byte is accepted")
	}
	if err := n.learner.use(time.Now(), counts.request, counts.Piece); err != nil {
		t.Fatal(err)
	}
	rest := span{counts.span.hi, len(c.mean)}
	c.release(rest)
	copyPiece(t, n, f, c, span{})
	finish(t, n, f, c, rest)
}

// A member that has copied a state has no log entries from before. A learner must not take these for steps without a gradient.
func TestAMemberThatCopiedAStateHasNoOlderLogEntries(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	n, c := newLearnerNode(task)
	for f.node.views.Fact().Entry == 0 {
		f.turn()
	}
	r := wire.FollowRequest{Trajectory: task.Trajectory, From: "joining", Hi: 10}
	if _, err := f.node.ServeLearner(time.Now(), r); !errors.Is(err, errNotYet) || f.node.state.Transition != 0 {
		t.Fatalf("a future log entry, at version %d: %v", f.node.state.Transition, err)
	}
	copied := step.NewState(task)
	step.CopyState(copied, f.node.state, step.Sequential)
	copied.Transition += 5
	f.node.replaceState(copied)
	p, err := f.node.ServeLearner(time.Now(), r)
	if err != nil || p.First != copied.Transition || len(p.Bytes) != 0 {
		t.Fatalf("%d bytes of version 0, log entries from %d on: %v", len(p.Bytes), p.First, err)
	}
	if err := n.learner.use(time.Now(), request{transfer: c, span: span{0, 10}}, p); err != nil || len(c.missing) != 1 || c.remaining != len(c.mean) {
		t.Errorf("%d elements remain, missing are %v: %v", c.remaining, c.missing, err)
	}
}
