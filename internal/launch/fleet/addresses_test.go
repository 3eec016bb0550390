package fleet

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

const anyPort = "127.0.0.1:0"

// ports stands in for the system's: it hands out numbers, and knows some taken.
type ports struct {
	next  int
	taken map[string]bool
}

func (p *ports) free(addr string) (string, error) {
	if addr == anyPort {
		p.next++
		return fmt.Sprintf("127.0.0.1:%d", p.next), nil
	}
	if p.taken[addr] {
		return "", errors.New("address already in use")
	}
	return addr, nil
}

func TestEveryNodeKnowsAllOthersBeforeAnyRuns(t *testing.T) {
	p := &ports{taken: map[string]bool{}}
	a := &addresses{of: map[string]string{}, any: anyPort, free: p.free}
	for i := range 3 {
		if err := a.assign(rundir.NodeName(i + 1)); err != nil {
			t.Fatal(err)
		}
	}
	bind, join := a.start("node-2")
	if bind != "127.0.0.1:2" || !slices.Equal(join, []string{"127.0.0.1:1", "127.0.0.1:3"}) {
		t.Errorf("node-2 listens on %s and joins %v", bind, join)
	}
	again, _ := a.start("node-2")
	if again != bind {
		t.Errorf("started again on %s, was %s", again, bind)
	}
	p.taken[bind] = true
	moved, _ := a.start("node-2")
	if _, join := a.start("node-1"); moved != "127.0.0.1:4" || !slices.Contains(join, moved) {
		t.Errorf("node-2 moved to %s, node-1 joins %v", moved, join)
	}
}

func TestAFreePortIsFreeForBothProtocols(t *testing.T) {
	addr, err := freePort(anyPort)
	if err != nil {
		t.Fatal(err)
	}
	if _, port, err := net.SplitHostPort(addr); err != nil || port < "20000" || port > "29999" {
		t.Errorf("%s: an outgoing connection may take this port", addr)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if got, err := freePort(addr); err == nil {
		t.Errorf("%s is taken, but %s is said to be free", addr, got)
	}
}

func TestPagesTakeTheNextFreePorts(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	pages := newPages(taken.Addr().String())
	first, _ := pages.start("node-1")
	second, _ := pages.start("node-2")
	if _, port, err := net.SplitHostPort(first); err != nil || port <= portOf(taken) || first == second {
		t.Errorf("%s is taken, and the pages are at %s and %s", taken.Addr(), first, second)
	}
	if again, _ := pages.start("node-1"); again != first {
		t.Errorf("started again, the page of node-1 is at %s instead of %s", again, first)
	}
}

func portOf(l net.Listener) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

func TestPagesAndGossipNeverGetTheSamePort(t *testing.T) {
	for parity, a := range []*addresses{newAddresses("127.0.0.1"), newPages("127.0.0.1:0")} {
		for range 20 {
			if err := a.assign("n"); err != nil {
				t.Fatal(err)
			}
			if at := a.of["n"]; int(at[len(at)-1]-'0')%2 != parity {
				t.Fatalf("got %s, want a port that is %d modulo 2", at, parity)
			}
		}
	}
}
