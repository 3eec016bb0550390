package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

func addr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 7946)
}

func TestLostNodesAreTriedInTurnsAndForgottenInTheEnd(t *testing.T) {
	p, now := newPeers(), time.Unix(1000, 0)
	for i := range 5 {
		n := view.Node{ID: fmt.Sprint("n", i), Incarnation: 1}
		p.up(n, addr(i))
		p.failed(now, n)
	}
	var order []netip.AddrPort
	for i := range 3 {
		order = append(order, p.search(now.Add(time.Duration(i)*time.Second), time.Hour, 2)...)
	}
	if want := []netip.AddrPort{addr(0), addr(1), addr(2), addr(3), addr(4), addr(0)}; !slices.Equal(order, want) {
		t.Errorf("searched %v, want %v", order, want)
	}
	if got := p.search(now.Add(2*time.Hour), time.Hour, 9); len(got) != 0 {
		t.Errorf("after two hours still searched: %v", got)
	}
	if _, lost := p.count(); lost != 0 {
		t.Errorf("%d lost nodes are remembered too long", lost)
	}
}

func TestAReplacedNodeIsNotSearched(t *testing.T) {
	p, now := newPeers(), time.Unix(1000, 0)
	old, again, other := view.Node{ID: "a", Incarnation: 1}, view.Node{ID: "a", Incarnation: 2}, view.Node{ID: "b", Incarnation: 3}
	p.up(old, addr(1))
	p.failed(now, old)
	p.up(again, addr(2)) // same ID elsewhere
	p.failed(now, again)
	p.up(other, addr(2)) // other ID, same place
	if live, lost := p.count(); live != 1 || lost != 0 {
		t.Errorf("%d live, %d lost, want 1 and 0", live, lost)
	}
	p.failed(now, other) // it seems dead before its announcement arrives
	p.left(other)
	if live, lost := p.count(); live != 0 || lost != 0 {
		t.Errorf("after it left %d live, %d lost, want none", live, lost)
	}
}

func TestTheNumberOfLostNodesIsBounded(t *testing.T) {
	p := newPeers()
	for i := range 3 * maxLost {
		n := view.Node{ID: fmt.Sprint(i), Incarnation: 1}
		p.up(n, addr(i))
		p.failed(time.Unix(int64(i), 0), n)
	}
	if _, lost := p.count(); lost != maxLost {
		t.Errorf("%d lost, want %d", lost, maxLost)
	}
	if _, kept := p.lost[view.Node{ID: fmt.Sprint(3*maxLost - 1), Incarnation: 1}]; !kept {
		t.Error("the node that was lost last is forgotten")
	}
}
