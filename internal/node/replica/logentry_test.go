package replica

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/catchup"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// reader copies the state and log entries of a node, without being one itself.
type reader struct {
	t      *testing.T
	task   *step.Task
	piece  int // elements
	packed bool
	at     uint64 // version of the state
	state  *step.State
	entry  *catchup.LogEntry
	mean   []float32
}

func newReader(t *testing.T, task *step.Task, piece int, packed bool) *reader {
	return &reader{t: t, task: task, piece: piece, packed: packed, mean: make([]float32, task.Model.NumParams())}
}

func (r *reader) ask(n *Node, q wire.FollowRequest) (wire.Piece, error) {
	q.Trajectory, q.From, q.Packed = r.task.Trajectory, "reader", r.packed
	return n.ServeLearner(time.Now(), q)
}

// more reads until there is nothing new, and calls whole for each item.
func (r *reader) more(n *Node, whole func()) error {
	if r.state == nil {
		p, err := r.ask(n, wire.FollowRequest{Begin: true})
		if err != nil {
			return err
		}
		r.state = r.head(p).State.NewState(r.task)
		r.at = p.Transition
		r.vectors(n, wire.FollowRequest{At: r.at, State: true, Transition: r.at}, step.Vectors(r.state))
		whole()
	}
	for {
		p, err := r.ask(n, wire.FollowRequest{At: r.at, Transition: r.at})
		if err != nil {
			return err
		}
		r.entry = r.head(p).Entry
		r.vectors(n, wire.FollowRequest{At: r.at, Transition: r.at}, [][]float32{r.mean[:r.entry.Elements]})
		r.at++
		whole()
	}
}

func (r *reader) head(p wire.Piece) (h catchup.ItemHead) {
	if err := json.Unmarshal(p.Bytes, &h); err != nil {
		r.t.Fatal(err)
	}
	return h
}

// vectors copies all elements, the last ones first.
func (r *reader) vectors(n *Node, q wire.FollowRequest, body [][]float32) {
	c := transfer{headRequested: true}
	c.expect(body)
	var spans []span
	for s, ok := c.claim(r.piece, span{}, true); ok; s, ok = c.claim(r.piece, span{}, true) {
		spans = append(spans, s)
	}
	for _, s := range slices.Backward(spans) {
		q.Lo, q.Hi = uint64(s.lo), uint64(s.hi)
		p, err := r.ask(n, q)
		if err != nil {
			r.t.Fatal(err)
		}
		v, _ := catchup.Window(body, q.Lo, q.Hi)
		if err := catchup.ReadElements(v, p.Bytes, p.Packed); err != nil {
			r.t.Fatal(err)
		}
	}
}

// A reader follows a node from an early state to the final one, with every kind of log entry.
func TestLogEntriesLeadToTheSameStates(t *testing.T) {
	t.Parallel()
	for i, piece := range []int{7, 333, 5000} {
		task := simTask(t)
		f := newFitter(t, task, 1)
		f.node.donor.limits = DonorLimits{PieceElements: piece}.withDefaults(f.node.state)
		r := newReader(t, task, piece, i%2 == 1)
		is := map[uint64][32]byte{}
		kinds := map[step.Kind]int{}
		for f.exit == nil {
			f.turn()
			s := f.node.state
			is[s.Transition] = step.Digest(task, s)
			if s.Transition < 3 || f.exit != nil {
				continue
			}
			err := r.more(f.node, func() {
				if r.entry == nil {
					return
				}
				kinds[r.entry.Attempt.Kind]++
				if err := catchup.Replay(task, r.state, r.entry, r.mean, nil, step.Sequential); err != nil {
					t.Fatal(err)
				}
				if step.Digest(task, r.state) != is[r.state.Transition] {
					t.Fatalf("another state at version %d", r.state.Transition)
				}
			})
			if !errors.Is(err, errNotYet) && r.state.Next != step.Done { // then the node has ended
				t.Fatal(err)
			}
		}
		if r.state.Next != step.Done {
			t.Errorf("the reader is at version %d, the node at %d", r.state.Transition, f.node.state.Transition)
		}
		for _, k := range []step.Kind{step.Update, step.Evaluate, step.Finish} {
			if kinds[k] == 0 {
				t.Errorf("no log entry of %s", k)
			}
		}
	}
}

func TestAnInvalidLogEntryChangesNothing(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	r := newReader(t, task, 1000, false)
	type kept struct {
		head *catchup.LogEntry
		mean []float32
	}
	var entries []kept
	for f.node.state.Transition < 6 {
		f.turn()
		if f.node.state.Transition < 2 {
			continue
		}
		_ = r.more(f.node, func() {
			if r.entry != nil {
				entries = append(entries, kept{r.entry, append([]float32(nil), r.mean...)})
			}
		})
	}
	mean := func(i int) []float32 { return append([]float32(nil), entries[i].mean...) }
	s := r.state
	before := step.Digest(task, s)
	rejected := func(what string, err error) {
		t.Helper()
		if err == nil || step.Digest(task, s) != before {
			t.Errorf("%s: error %v, the state has changed: %v", what, err, step.Digest(task, s) != before)
		}
	}
	rejected("a missing log entry", catchup.Replay(task, s, entries[1].head, mean(1), nil, step.Sequential))
	spoiled := mean(0)
	spoiled[7] += 1
	rejected("a changed gradient", catchup.Replay(task, s, entries[0].head, spoiled, nil, step.Sequential))
	short := *entries[0].head
	short.Elements--
	rejected("a short gradient", catchup.Replay(task, s, &short, mean(0), nil, step.Sequential))
	short = *entries[0].head
	short.Headers = nil
	rejected("no headers", catchup.Replay(task, s, &short, mean(0), nil, step.Sequential))
	was := s.Params()[3]
	s.Params()[3] += 1
	before = step.Digest(task, s)
	rejected("another state", catchup.Replay(task, s, entries[0].head, mean(0), nil, step.Sequential))
	s.Params()[3] = was
	if err := catchup.Replay(task, s, entries[0].head, mean(0), nil, step.Sequential); err != nil {
		t.Fatal(err)
	}
	before = step.Digest(task, s)
	rejected("the same log entry again", catchup.Replay(task, s, entries[0].head, mean(0), nil, step.Sequential))
	if err := catchup.Replay(task, s, entries[1].head, mean(1), nil, step.Sequential); err != nil {
		t.Fatal(err)
	}
}

// What is kept for a learner that died must not make the next one wait.
func TestALearnerThatDiedDoesNotDelayTheNext(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	const limit = 9000
	f.node.donor.limits = DonorLimits{EntryBytes: limit, PieceElements: 1000}.withDefaults(f.node.state)
	f.advance(2)
	begin := wire.FollowRequest{Begin: true}
	for _, who := range []string{"dead", "next", "third"} {
		p, err := f.ask(who, begin)
		if errors.Is(err, errNotYet) {
			f.advance(2)
			p, err = f.ask(who, begin)
		}
		if err != nil || len(p.Bytes) == 0 {
			t.Fatalf("%s gets %d bytes of version %d, the node is at %d: %v", who, len(p.Bytes), p.Transition, f.node.state.Transition, err)
		}
		for f.node.donor.serving.bytes <= limit/2 {
			f.advance(1)
		}
	}
}

// A member copies the state that a view starts from, though a learner has just finished with the copy of the same version.
func TestAMemberGetsTheStateAfterALearnerHasIt(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	for f.node.state.Next != step.Done {
		f.turn()
	}
	// The closing all-reduce compares the last state, so the learner's copy has the version at which the node stays.
	version := f.node.state.Transition
	if _, err := f.ask("learner", wire.FollowRequest{Begin: true}); !errors.Is(err, errNotYet) {
		t.Fatalf("a learner gets a state that was not compared: %v", err)
	}
	for f.node.donor.serving.state == nil {
		f.turn()
	}
	if p, err := f.ask("learner", wire.FollowRequest{Begin: true}); err != nil || p.Transition != version {
		t.Fatalf("the learner gets version %d, the node is at %d: %v", p.Transition, version, err)
	}
	if _, err := f.ask("learner", wire.FollowRequest{At: version, Transition: version}); !errors.Is(err, errNotYet) {
		t.Fatalf("the learner asks for the next log entry: %v", err)
	}
	for _, r := range []wire.FollowRequest{{}, {Hi: 10}} {
		r.At, r.State, r.Transition = version, true, version
		if p, err := f.ask("member", r); err != nil || len(p.Bytes) == 0 {
			t.Errorf("elements [%d, %d): a member gets %d bytes: %v", r.Lo, r.Hi, len(p.Bytes), err)
		}
	}
}

// Log entries are deleted when there are too many, and everything when no learner asks any more.
func TestADonorKeepsWithinItsLimits(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	f := newFitter(t, task, 1)
	const limit = 9000
	f.node.donor.limits = DonorLimits{EntryBytes: limit, PieceElements: 1000}.withDefaults(f.node.state)
	turns := func(versions uint64) {
		for to := f.node.state.Transition + versions; f.node.state.Transition < to; {
			f.turn()
			if l := f.node.donor.serving; l != nil && l.bytes > limit {
				t.Fatalf("%d bytes of log entries are kept, %d allowed", l.bytes, limit)
			}
		}
	}
	turns(2)
	begin := wire.FollowRequest{Trajectory: task.Trajectory, From: "slow", Begin: true}
	now := time.Now()
	if p, err := f.node.ServeLearner(now, begin); !errors.Is(err, errNotYet) {
		t.Fatalf("a learner gets %d bytes of a state that was not compared: %v", len(p.Bytes), err)
	}
	turns(2)
	p, err := f.node.ServeLearner(now, begin)
	if err != nil || p.Transition != 3 || len(p.Bytes) == 0 {
		t.Fatalf("%d bytes of version %d: %v", len(p.Bytes), p.Transition, err)
	}
	turns(2)
	next := wire.FollowRequest{Trajectory: task.Trajectory, From: "slow", At: 3, State: true, Transition: 3, Lo: 0, Hi: 10}
	if p, err := f.node.ServeLearner(now, next); err != nil || len(p.Bytes) != 40 {
		t.Errorf("%d bytes of ten elements: %v", len(p.Bytes), err)
	}
	params := len(f.node.state.Params())
	for what, s := range map[string]span{"more than a piece": {0, 1001}, "elements of two vectors": {params - 1, params + 1}} {
		bad := next
		bad.Lo, bad.Hi = uint64(s.lo), uint64(s.hi)
		if _, err := f.node.ServeLearner(now, bad); err == nil {
			t.Errorf("a learner gets %s", what)
		}
	}
	turns(10)
	if len(f.node.donor.serving.entries) < 2 {
		t.Errorf("only %d log entries are kept", len(f.node.donor.serving.entries))
	}
	if _, err := f.node.ServeLearner(now, next); !errors.Is(err, errNotKept) {
		t.Errorf("a learner gets a state whose log entries are deleted: %v", err)
	}
	if _, err := f.node.ServeLearner(now, begin); !errors.Is(err, errNotYet) {
		t.Error(err)
	}
	turns(2)
	if p, err = f.node.ServeLearner(now, begin); err != nil || p.Transition+1 != f.node.state.Transition {
		t.Errorf("a learner that starts again gets version %d, the node is at %d: %v", p.Transition, f.node.state.Transition, err)
	}
	begin.Trajectory[0]++
	if _, err := f.node.ServeLearner(now, begin); err == nil || errors.Is(err, errNotYet) {
		t.Errorf("a node of another run is not rejected: %v", err)
	}
	f.node.Tick(now.Add(forgetAfter/2), nil)
	if f.node.donor.serving == nil {
		t.Error("the state is deleted too early")
	}
	f.node.Tick(now.Add(2*forgetAfter), nil)
	if f.node.donor.serving != nil {
		t.Error("no learner asks any more, and the state is still kept")
	}
}
