package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train/report"
)

// If another donor answers, it gives the state or the log entry instead. Otherwise the silent one is asked again, with a
// longer time limit.
func TestASilentDonorIsReplaced(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ state, answered bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		t.Run(fmt.Sprintf("state %v, answered %v", c.state, c.answered), func(t *testing.T) {
			t.Parallel()
			task := simTask(t)
			n := newNode(task, "joining", 9)
			l := &learner{node: n, donors: []donor{{Fact: view.Fact{ID: "silent"}}, {Fact: view.Fact{ID: "answers"}}}, requests: map[uint64]request{}}
			l.transfers = []*transfer{{isState: true}}
			if !c.state {
				l.copiedAt = time.Now()
				l.transfers, l.newest = []*transfer{entryTransfer(0, make([]float32, task.Model.NumParams()))}, 1
			}
			n.learner = l
			now := time.Now()
			asked := map[string][]Follow{}
			ask := func() {
				clear(asked)
				for l.sendRequests(now) {
				}
				for _, e := range n.Take() {
					if e, is := e.(Follow); is {
						asked[e.Donor.ID] = append(asked[e.Donor.ID], e)
					}
				}
			}
			wanted := func(of []Follow) bool { // of the item
				return slices.ContainsFunc(of, func(e Follow) bool { return e.Request.Transition == 0 })
			}
			ask()
			first := asked["silent"][0]
			if !wanted(asked["silent"]) || first.Silence != minSilence {
				t.Fatalf("first requests: %+v", asked)
			}
			now = now.Add(minSilence)
			if c.answered {
				n.Followed(now, asked["answers"][0].Number, wire.Piece{Newest: 1}, nil)
			}
			n.Followed(now, first.Number, wire.Piece{}, &wire.Error{Kind: wire.Timeout})
			ask()
			next := "silent"
			if c.answered {
				next = "answers"
			}
			if !wanted(asked[next]) || asked[next][0].Silence != 2*minSilence {
				t.Errorf("requests after the silence: %+v", asked)
			}
			if c.answered && len(asked["silent"]) > 0 {
				t.Errorf("the silent donor is asked again: %+v", asked["silent"])
			}
		})
	}
}

func TestANewIncarnationReplacesADonor(t *testing.T) {
	task := simTask(t)
	n, c := newLearnerNode(task)
	member := func(id string, incarnation, generation, entry uint64) view.Fact {
		return view.Fact{ID: id, Incarnation: incarnation, Addr: id + ":7000", Trajectory: task.Trajectory, Generation: generation, Entry: entry}
	}
	l := n.learner
	l.donors = []donor{{Fact: member("other", 1, 3, 3)}, {Fact: member("lost", 7, 3, 3)}}
	requested := span{0, 4}
	l.requests[1], l.donors[1].pending = request{donor: 1, transfer: c, span: requested}, 1
	for _, fact := range []view.Fact{member("other", 1, 4, 3), member("lost", 7, 3, 3), member("lost", 2, 4, 0)} {
		n.Up(time.Now(), fact)
	}
	if l.donors[1].gone() || len(c.missing) > 0 {
		t.Fatal("an incarnation that is not a member yet has replaced a donor")
	}
	n.Up(time.Now(), member("lost", 2, 4, 4))
	var asked []uint64
	for _, d := range l.donors {
		if !d.gone() {
			asked = append(asked, d.Incarnation)
		}
	}
	if !slices.Equal(asked, []uint64{1, 2}) {
		t.Errorf("incarnations %v are asked, want 1 and 2", asked)
	}
	if !slices.Equal(c.missing, []span{requested}) {
		t.Errorf("elements %v are missing, want %v", c.missing, requested)
	}
	canceled := slices.ContainsFunc(n.Take(), func(e Effect) bool { _, is := e.(CancelFollow); return is })
	if !canceled {
		t.Error("the request to the old incarnation was not canceled")
	}
	n.Up(time.Now(), member("lost", 7, 4, 3)) // an old fact arrives late
	if l.donors[2].gone() {
		t.Error("an old fact has removed the new incarnation")
	}
}

// Gossip may still list a node that has exited. If the learner has chosen that node first, the others send the state.
func TestTheReportOfACopyNamesTheNodesThatSentIt(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	source := newFitter(t, task, 1)
	source.node.stays = true
	for !source.node.Ended() {
		source.turn()
	}
	n, now := newNode(task, "joining", 9), time.Now()
	l := newLearner(n, view.Fact{ID: "exited", Finished: true}, 0, now)
	l.donors = append(l.donors, donor{Fact: view.Fact{ID: "stays", Finished: true}})
	n.learner = l
	var copies []report.Event
	for more := true; more; {
		more = n.Learn(now)
		for _, effect := range n.Take() {
			switch e := effect.(type) {
			case Follow:
				piece, err := wire.Piece{}, errors.New("connection refused")
				if e.Donor.ID == "stays" {
					piece, err = source.ask("joining", e.Request)
				}
				n.Followed(now, e.Number, piece, err)
			case Report:
				if e.Event.EventKind() == report.EventCopied {
					copies = append(copies, e.Event)
				}
			}
		}
	}
	if len(copies) != 1 || copies[0].Node != "stays" || !strings.Contains(copies[0].Text, " from stays after ") {
		t.Errorf("the reports are %+v, want one copy from stays", copies)
	}
}
