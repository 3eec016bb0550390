package cluster

import (
	"maps"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
)

func TestMembersFollowTheEvents(t *testing.T) {
	t.Parallel()
	n := &Node{self: view.Fact{ID: "a", Addr: "a:1"}}
	old, restarted := view.Fact{ID: "b", Incarnation: 1, Addr: "b:1"}, view.Fact{ID: "b", Incarnation: 2, Addr: "b:2"}
	for _, c := range []struct {
		event Event
		addr  string // of b afterwards
	}{
		{Event{Up, old}, "b:1"},
		{Event{Up, restarted}, "b:2"},
		{Event{Update, old}, "b:2"},
		{Event{Failed, old}, "b:2"},
		{Event{Left, restarted}, ""},
	} {
		_, changed := n.Members()
		n.record(c.event)
		<-changed
		want := map[string]string{"a": "a:1"}
		if c.addr != "" {
			want["b"] = c.addr
		}
		if got, _ := n.Members(); !maps.Equal(got, want) {
			t.Errorf("after %v of %v: got %v, want %v", c.event.Kind, c.event.Fact.Node(), got, want)
		}
	}
}

func TestJoinRejectsANameThatGossipCannotCarry(t *testing.T) {
	t.Parallel()
	_, err := Join(Config{Name: strings.Repeat("n", 1000)}, "")
	if err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("got %v", err)
	}
}
