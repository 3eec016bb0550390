package cluster

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/net/view"
)

// For any changes and any speed of the reader, the events of a node are in a valid order and end with its newest status.
func TestEventsAreOrderedAndEndWithTheNewestStatus(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newMailbox()
		up, left := map[string]bool{}, map[string]bool{}          // what the reader believes
		status, fact := map[string]Kind{}, map[string]view.Fact{} // what gossip said
		believed := map[string]view.Fact{}
		read := func() bool {
			ev, ok := m.take()
			id := ev.Fact.ID
			switch {
			case !ok:
				return false
			case left[id]:
				t.Fatalf("%v after Left", ev.Kind)
			case (ev.Kind == Up) == up[id]:
				t.Fatalf("%v for a node that is up: %v", ev.Kind, up[id])
			case ev.Kind == Update && ev.Fact == believed[id]:
				t.Fatalf("an update without a change")
			}
			up[id], left[id], believed[id] = ev.Kind == Up || ev.Kind == Update, ev.Kind == Left, ev.Fact
			return true
		}
		for i := range rapid.IntRange(0, 60).Draw(t, "steps") {
			if rapid.IntRange(0, 3).Draw(t, "read") == 0 {
				read()
				continue
			}
			f := view.Fact{ID: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "node"), Transition: uint64(i / 4)}
			kind := rapid.SampledFrom([]Kind{Up, Up, Up, Failed, Failed, Left}).Draw(t, "kind")
			m.put(kind, f)
			if status[f.ID] != Left {
				status[f.ID], fact[f.ID] = kind, f
			}
		}
		for read() {
		}
		if len(m.changed) != 0 {
			t.Fatalf("rows left over: %v", m.changed)
		}
		for id, k := range status {
			if up[id] != (k == Up) || up[id] && believed[id] != fact[id] {
				t.Fatalf("%s is %v with %+v, the reader believes up=%v, %+v", id, k, fact[id], up[id], believed[id])
			}
		}
	})
}

func TestTheMailboxHoldsOneEventForEachNode(t *testing.T) {
	m := newMailbox()
	for i := range 10000 {
		m.put(Up, view.Fact{ID: "a", Transition: uint64(i)})
		m.put(Failed, view.Fact{ID: "a", Transition: uint64(i)})
		m.put(Up, view.Fact{ID: "b", Transition: uint64(i)})
	}
	if len(m.changed) != 2 || len(m.rows) != 2 {
		t.Errorf("%d changed rows of %d, want 2 of 2", len(m.changed), len(m.rows))
	}
}

func TestAnExitMessageIsReportedAfterTheNodeHasFailed(t *testing.T) {
	var got view.Fact
	g := &Gossip{cfg: Config{Exited: func(last view.Fact) { got = last }}, mail: newMailbox(), peers: newPeers()}
	fact := view.Fact{ID: "a", Incarnation: 1, Addr: "127.0.0.1:1"}
	for _, kind := range []Kind{Up, Failed} {
		g.mail.put(kind, fact)
		g.mail.take()
	}
	fact.Finished = true
	delegate{g}.NotifyMsg(fact.Append([]byte{exitMsg}))
	if e, again := g.mail.take(); again || got != fact {
		t.Errorf("got the event %+v and the last fact %+v, want no event and %+v", e, got, fact)
	}
}
