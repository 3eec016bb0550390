package cluster

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/view"
)

// startBehindProxy starts a node that advertises the address of a TCP proxy, so that it receives no datagram.
func startBehindProxy(t *testing.T, cfg Config) *node {
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var relays sync.WaitGroup
	t.Cleanup(func() {
		proxy.Close()
		relays.Wait()
	})
	cfg.Advertise = proxy.Addr().String()
	n := start(t, cfg)
	relay := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from) // either node may close its end
	}
	relays.Go(func() {
		for outer, err := proxy.Accept(); err == nil; outer, err = proxy.Accept() {
			inner, err := net.Dial("tcp", n.net.bound.String())
			if err != nil { // the node has ended
				outer.Close()
				continue
			}
			relays.Go(func() { relay(inner, outer) })
			relays.Go(func() { relay(outer, inner) })
		}
	})
	return n
}

func TestFactsSpreadWithoutUDP(t *testing.T) {
	for name, proxied := range map[string][]bool{"to one node": {false, false, true}, "to any": {true, true, true}} {
		t.Run(name, func(t *testing.T) {
			var nodes []*node
			var seeds []string
			for i, behindProxy := range proxied {
				cfg := quick(fmt.Sprint("n", i), seeds...)
				cfg.noRepairs, cfg.SuspicionMult = true, 1000 // so no other exchange of states passes the facts on
				if behindProxy {
					nodes = append(nodes, startBehindProxy(t, cfg))
				} else {
					nodes = append(nodes, start(t, cfg))
				}
				seeds = []string{nodes[0].Addr()}
			}
			for _, from := range nodes {
				news := from.fact
				news.Stopped = true
				from.Update(news)
				for _, to := range nodes {
					eventually(t, to.fact.ID+" has the fact of "+from.fact.ID, func() bool {
						return to == from || to.last(from.fact.Node()).Fact.Stopped
					})
				}
			}
		})
	}
}

func TestOnlyNodesThatUDPDoesNotReachGetExchanges(t *testing.T) {
	other := view.Node{ID: "other", Incarnation: 1}
	live := map[view.Node]netip.AddrPort{other: netip.MustParseAddrPort("127.0.0.1:1")}
	p := newTCPPeers()
	expect := func(when string, want bool) {
		t.Helper()
		if _, _, got := p.begin(live); got != want {
			t.Errorf("%s: got %t", when, got)
		}
	}
	expect("before any probe", false)
	p.probeFailed(other.String())
	expect("after a failed probe", true)
	expect("during an exchange", false)
	p.end(other.String())
	p.NotifyPingComplete(&memberlist.Node{Name: other.String()}, 0, nil)
	expect("after a reply", false)
}
