package replica

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// The parts of a step add up to it, and none is negative, so that their sums never decrease.
func TestPartsOfAStepAddUpToIt(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	n := &Node{task: simTask(t), gen: &generation{
		attempt: &step.Attempt{Kind: step.Update}, started: at(0), updated: at(1), computed: at(4),
		input: step.Input{Waited: 5 * time.Millisecond, Read: 7 * time.Millisecond},
	}}
	n.learnStepTime(at(10), &step.Verdict{})
	want := Phases{
		Steps: 1, Input: step.Input{Waited: 3 * time.Millisecond, Read: 7 * time.Millisecond},
		Update: time.Millisecond, Compute: 3 * time.Millisecond, Reduce: 6 * time.Millisecond,
	}
	if got := n.Phases(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func noNode(view.Node) bool { return false }

func TestMembersThatComeAndGoAreCounted(t *testing.T) {
	member := func(id string, incarnation uint64) view.Member {
		return view.Member{ID: id, Incarnation: incarnation}
	}
	old := &generation{
		view:    &view.View{Members: []view.Member{member("a", 1), member("b", 1), member("c", 1), member("d", 1)}},
		leaving: []view.Node{member("b", 1).Node()},
	}
	c := old.membersTo(&view.View{Members: []view.Member{member("a", 1), member("c", 2), member("e", 1)}}, noNode, noNode) // c was started again
	if want := [3]int{2, 1, 2}; [3]int{len(c.lost), len(c.left), len(c.joined)} != want {
		t.Errorf("got %+v, want %+v", c, want)
	}
}

// Programs read the names in the field node of an event, people its text.
func TestAnEventNamesNodesWithoutTheirRole(t *testing.T) {
	members := []view.Member{{ID: "a", Incarnation: 1}, {ID: "b", Incarnation: 1}, {ID: "c", Incarnation: 1}}
	old := &generation{view: &view.View{Members: members, Proposer: members[0].Node()}, lastStep: 7}
	next := &view.View{Members: members[2:]}
	kind, about, text := old.changeTo(next, old.membersTo(next, noNode, noNode))
	if kind != "lost" || about != "a, b" || text != "a (coordinator), b lost at step 7: no answer" {
		t.Errorf("got %s of %q: %s", kind, about, text)
	}
}
