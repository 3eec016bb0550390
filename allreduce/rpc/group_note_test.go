package rpc

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
)

// mute makes the link between two members lose all bytes. Each end still notices when the other closes the connection.
func mute(t *testing.T, nodes []*node, a, b int) {
	t.Helper()
	if allreduce.Opens(b, a, len(nodes)) {
		a, b = b, a
	}
	var opener string
	nodes[a].group.locked(func() { opener = nodes[a].group.links[b].socket.LocalAddr().String() })
	l := nodes[b].listener
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.conns, func(c *conn) bool { return c.RemoteAddr().String() == opener })
	if i < 0 {
		t.Fatalf("%s has no connection from %s", nodes[b].id, nodes[a].id)
	}
	l.conns[i].muted.Store(true)
}

// Node 0 has the default Linger, which ends its group although no peer answers its note.
func TestMembersBlameTheSenderOfALostNote(t *testing.T) {
	nodes := newWorld(t, 3, func(c *GroupConfig) {
		if patient(c); c.Group.Config.Rank == 0 {
			c.Linger = 0
		}
	})
	reduce(t, nodes, 1, 10)
	up(t, nodes)
	mute(t, nodes, 0, 1)
	mute(t, nodes, 0, 2)
	nodes[0].group.Close(allreduce.Orderly, "node-9", "a member leaves")
	if d := wait(t, "Down of node-0", nodes[0].down); d.Blame != "node-9" {
		t.Errorf("node-0: %+v", d)
	}
	for _, n := range nodes[1:] {
		d := wait(t, "Down of "+n.id, n.down)
		isReset := d.Ending == allreduce.Broken && strings.HasPrefix(d.Reason, "stream reset after ")
		if d.Blame != "node-0" || d.By == "node-0" || !isReset {
			t.Errorf("%s: %+v", n.id, d)
		}
	}
}

func TestANoteThatIsLostOnOneLinkArrivesOnAnother(t *testing.T) {
	nodes := newWorld(t, 3, patient)
	reduce(t, nodes, 1, 10)
	up(t, nodes)
	mute(t, nodes, 0, 1)
	want := allreduce.ClosingNote{By: "node-0", Blame: "node-9", Reason: "a member leaves", Ending: allreduce.Orderly}
	nodes[0].group.Close(want.Ending, want.Blame, want.Reason)
	wait(t, "the forwarded note", nodes[1].group.ending)
	for _, n := range nodes {
		n.group.cancel() // as when Linger has passed
		if got := wait(t, "Down of "+n.id, n.down); got != want {
			t.Errorf("%s: %+v, want %+v", n.id, got, want)
		}
	}
}
