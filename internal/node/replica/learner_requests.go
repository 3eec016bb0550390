package replica

import (
	"encoding/json"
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
	"github.com/dlnode/dlnode/train/report"
)

// sendRequests sends requests to the donors in turn, up to the limit of each. It reports whether it sent any.
func (l *learner) sendRequests(now time.Time) (sent bool) {
	for range requestsPerDonor {
		for i := range l.donors {
			if d := &l.donors[i]; d.gone() || d.pending >= requestsPerDonor {
				continue
			}
			if r, ok := l.nextRequest(i); ok {
				l.send(now, r)
				sent = true
			}
		}
	}
	return sent
}

// nextRequest returns what to ask a donor for next.
func (l *learner) nextRequest(i int) (request, bool) {
	n := l.node
	d := &l.donors[i]
	for k := 0; k < len(l.transfers) || l.expectEntry(); k++ {
		t := l.transfers[k]
		if !l.mayHave(i, t) {
			continue
		}
		if s, ok := t.claim(n.pieceElements(), d.first, t.isState || l.newest > t.version); ok {
			return request{donor: i, transfer: t, span: s}, true
		}
	}
	return request{donor: i}, d.pending == 0 && n.gen == nil && !l.final() && !l.recent
}

// mayHave reports whether a donor may have an item.
func (l *learner) mayHave(donor int, t *transfer) bool {
	if t.isState { // a second attempt takes the final state from one donor, since any of them may have spoiled the first
		return donor == l.stateDonor || l.final() && l.node.learning.tries == 0
	}
	return l.donors[donor].entriesFrom <= t.version
}

// expectEntry adds the next log entry to the transfers, if it may be requested already.
func (l *learner) expectEntry() bool {
	n := l.node
	next := n.state.Transition
	if k := len(l.transfers); k > 0 {
		next = l.transfers[k-1].version + 1
	}
	aheadOfDonors := len(l.transfers) > 0 && next > l.newest
	pastViewStart := n.gen != nil && next >= n.gen.start.Transition
	if !l.hasState() || len(l.transfers) >= maxTransfers || aheadOfDonors || pastViewStart {
		return false
	}
	var mean []float32
	if k := len(l.memory); k > 0 {
		mean, l.memory = l.memory[k-1], l.memory[:k-1]
	} else {
		mean = pages.Float32s(step.SumLen(n.task))
	}
	l.transfers = append(l.transfers, entryTransfer(next, mean))
	return true
}

func (l *learner) send(now time.Time, r request) {
	n := l.node
	q := wire.FollowRequest{
		Trajectory: n.task.Trajectory, From: n.views.Self().String(), At: n.state.Transition,
		Transition: ^uint64(0), Lo: uint64(r.span.lo), Hi: uint64(r.span.hi),
	}
	if t := r.transfer; t != nil {
		q.Transition, q.State = t.version, t.isState
		q.Begin = t.isState && r.span == (span{}) && !l.inView
		if q.State {
			q.At = t.version
		}
		if t.isState || l.newest > t.version {
			r.sent = now
		}
	}
	if l.recent {
		q.At = noVersion
		if q.Begin {
			q.Transition = n.state.Transition
		}
	}
	n.learning.requests++
	l.requests[n.learning.requests] = r
	l.donors[r.donor].pending++
	n.emit(Follow{l.donors[r.donor].Fact, n.learning.requests, q, l.silence()})
}

// silence returns the time limit between two packets of an answer.
func (l *learner) silence() time.Duration { return min(minSilence<<l.timeouts, maxSilence) }

// stalled reports whether no remaining donor can have the next item.
func (l *learner) stalled() bool {
	for i := range l.donors {
		if !l.donors[i].gone() && (len(l.transfers) == 0 || l.mayHave(i, l.transfers[0])) {
			return false
		}
	}
	return len(l.transfers) == 0 || !l.transfers[0].complete()
}

// drop stops asking a donor, and asks others for what it has not answered.
func (l *learner) drop(donor int) {
	l.donors[donor].failures = maxFailures
	l.cancel(func(r request) bool { return r.donor == donor })
}

// cancel cancels the requests that match.
func (l *learner) cancel(match func(r request) bool) {
	for _, number := range slices.Sorted(maps.Keys(l.requests)) {
		if r := l.requests[number]; match(r) {
			delete(l.requests, number)
			l.donors[r.donor].pending--
			r.transfer.release(r.span)
			l.node.emit(CancelFollow{number})
		}
	}
}

// hasDonor reports whether any donor is still asked.
func (l *learner) hasDonor() bool {
	return slices.ContainsFunc(l.donors, func(d donor) bool { return !d.gone() })
}

// Followed receives the answer to a Follow. An empty piece means that the donor had nothing new for a while, or no longer has the requested
// item.
func (n *Node) Followed(now time.Time, number uint64, p wire.Piece, err error) {
	l := n.learner
	if l == nil || n.over {
		return
	}
	r, ok := l.requests[number]
	if !ok {
		return
	}
	delete(l.requests, number)
	d := &l.donors[r.donor]
	d.pending--
	if err == nil {
		d.heard = now
		l.newest, d.entriesFrom, d.first = max(l.newest, p.Newest), max(d.entriesFrom, p.First), span{int(p.Lo), int(p.Hi)}
		l.bytes += int64(len(p.Bytes))
		if elements := r.span.hi - r.span.lo; elements > 0 && len(p.Bytes) > 0 && !r.sent.IsZero() {
			n.entrance.down.observe(r.sent, now, elements, n.pieceElements())
		}
		err = l.use(now, r, p)
	}
	if n.learner != l {
		return
	}
	if err == nil {
		d.failures = 0
		return
	}
	r.transfer.release(r.span)
	if l.final() {
		n.views.Undelivered(now, d.Node()) // if it is dead, this node must take over
	}
	if wire.KindOf(err) == wire.Timeout {
		l.timeouts = min(l.timeouts+1, 2)
		if l.replaceSilent(now, r.donor) {
			return
		}
	}
	d.failures++
	isDonor := func(f view.Fact) bool { return f.Node() == d.Node() }
	if l.final() && wire.KindOf(err) == wire.Timeout && !slices.ContainsFunc(n.views.Sources(), isDonor) {
		d.failures = maxFailures // it is known to be lost, so further timeouts would only delay the other donors
	}
	if d.gone() {
		n.report(now, report.EventCopyFailed, d.ID, fmt.Sprintf("stopped copying from %s: %v", d.ID, err), 0)
		l.drop(r.donor)
	}
}

// replaceSilent drops a donor that was silent while others answered, and reports whether it did. If no other donor answers, this node
// itself may have been partitioned or suspended. If the silent donor was serving the state, the one that answered last replaces it.
func (l *learner) replaceSilent(now time.Time, silent int) bool {
	last := -1
	for i := range l.donors {
		d := &l.donors[i]
		answers := i != silent && !d.gone() && now.Sub(d.heard) < minSilence
		if answers && (last < 0 || d.heard.After(l.donors[last].heard)) {
			last = i
		}
	}
	if last < 0 {
		return false
	}
	id := l.donors[silent].ID
	l.node.report(now, report.EventCopyFailed, id, fmt.Sprintf("stopped copying from %s: it is not responding, but other nodes are", id), 0)
	l.drop(silent)
	if silent == l.stateDonor {
		l.stateDonor = last
		if !l.hasState() {
			l.keepPieces()
			l.transfers = []*transfer{{isState: true}}
		}
	}
	return true
}

// use stores a piece. After an error, another donor must send it.
func (l *learner) use(now time.Time, r request, p wire.Piece) error {
	n, t := l.node, r.transfer
	if t == nil || !slices.Contains(l.transfers, t) {
		return nil
	}
	donorHasEntry := !t.isState && p.First <= t.version && t.version < p.Newest
	noElements := len(p.Bytes) == 0 && p.Elements == 0 && r.span != (span{})
	switch {
	case donorHasEntry && noElements:
		t.expect(nil) // the log entry has no gradient
		return nil
	case len(p.Bytes) == 0 && n.gen != nil:
		return errors.New("it no longer has the required data")
	case len(p.Bytes) == 0:
		t.release(r.span)
		return nil
	case r.span == span{}:
		err := l.useHead(now, t, p)
		if err == nil {
			t.senders.add(l.donors[r.donor].ID)
		}
		return err
	}
	v, ok := catchup.Window(t.body, uint64(r.span.lo), uint64(r.span.hi))
	if !ok { // the log entry has turned out to have no gradient
		return nil
	}
	if p.Attempt != 0 && t.head != nil && p.Attempt != t.head.Entry.ID {
		t.release(r.span)
		return nil
	}
	if err := catchup.ReadElements(v, p.Bytes, p.Packed); err != nil {
		return err
	}
	if p.Attempt != 0 && t.head == nil {
		t.early = append(t.early, earlyPart{r.span, p.Attempt})
	}
	t.remaining -= len(v)
	t.senders.add(l.donors[r.donor].ID)
	return nil
}

// useHead stores the head of an item, and allocates the vectors of a state.
func (l *learner) useHead(now time.Time, t *transfer, p wire.Piece) error {
	n := l.node
	var h catchup.ItemHead
	if err := json.Unmarshal(p.Bytes, &h); err != nil {
		return fmt.Errorf("decoding the header of a state transfer: %w", err)
	}
	isEntry := !t.isState && h.Entry != nil && h.Entry.Attempt.Transition == t.version
	switch {
	case t.isState && h.State != nil && h.State.Meta.Transition == p.Transition:
		switch sums := sumsOf(h.State); {
		case l.inView:
		case l.final() && p.Transition == n.state.Transition && step.IsIntact(n.state, sums, n.parallel):
			n.stopLearning() // the members of its last view could not confirm this state any more
			n.endWith(now, sums)
			return nil
		case l.recent && p.Transition == n.state.Transition:
			n.stopLearning()
			n.standby.stateAt, n.standby.nextCopy = now, now.Add(minCopyInterval)
			return nil
		case !l.final() && p.Transition <= n.state.Transition: // this node is ahead: the members may have to copy from it
			n.joinAsIs(now, "")
			n.drain(now)
			return nil
		}
		t.version, t.rawHead, l.headAt, l.atHead = p.Transition, p.Bytes, now, l.newest
		kept := n.learning.kept
		n.learning.kept = nil
		if !t.resume(kept, h.State) {
			t.state = h.State.NewState(n.task)
			t.expect(step.Vectors(t.state))
		}
	case isEntry && h.Entry.Elements == 0 && h.Entry.RowElements == 0:
		t.expect(nil)
	case isEntry && h.Entry.Elements == catchup.Elements(t.body) && h.Entry.RowElements <= catchup.MaxRowElements(n.task):
		t.confirm(h.Entry)
	default:
		return errors.New("the peer sent a different item than was requested")
	}
	t.head = &h
	return nil
}
