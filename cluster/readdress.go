package cluster

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A node that listens on all interfaces, and has no Config.Advertise, takes the address that its peers need. Its first contact with
// another node replaces the guess of Config.AdvertiseIP. Later it moves if
//
//   - a node contacts it on another network, while it knows no live node, or
//   - its machine loses the address, as a laptop may while it sleeps.
//
// memberlist can't change its address, so a move replaces it by a new instance on the same sockets.

// floats reports whether the address of this node may change.
func (g *Gossip) floats() bool { return g.cfg.Advertise == "" && g.net.bound.Addr().IsUnspecified() }

// reachedAt is called with this machine's end of a connection to another node. When it returns nil, memberlist runs. A connection within
// the machine doesn't show which address other machines use.
func (g *Gossip) reachedAt(local net.Addr) error {
	g.starting.Lock()
	defer g.starting.Unlock()
	at, runs := *g.addr.Load(), g.list.Load() != nil
	ip, ok := reachable(local)
	moved := ok && ip != at.Addr() && g.floats()
	switch {
	case moved && g.work.Err() == nil && g.mayLeave(at.Addr()):
		return g.begin(netip.AddrPortFrom(ip, at.Port()))
	case !runs:
		return g.begin(at)
	}
	return nil
}

// mayLeave reports whether the node may give up this address. A contact is not yet authenticated, and a move halts the node's group,
// so a node with live peers keeps its address for as long as the machine has it.
func (g *Gossip) mayLeave(ip netip.Addr) bool {
	return len(g.Others()) == 0 || !slices.Contains(localAddrs(), ip)
}

// watchAddress checks every second that the machine still has the address. If not, the node moves to the network of a live or lost
// node, as soon as there is a route to one.
func (g *Gossip) watchAddress() {
	for notify.Wait(g.work, nil, time.Second) {
		if slices.Contains(localAddrs(), g.addr.Load().Addr()) {
			continue
		}
		for _, peer := range slices.AppendSeq(g.peers.search(time.Now(), g.cfg.LostFor, maxLost), maps.Values(g.peers.all())) {
			if ip, ok := route(peer.String()); ok {
				if err := g.reachedAt(&net.TCPAddr{IP: ip.AsSlice()}); err != nil {
					g.cfg.Log.Warn("cannot change the address of this node", "err", err)
				}
				break
			}
		}
	}
}

// forgetPeers follows the end of an instance of memberlist. The next one has to find the nodes again.
func (g *Gossip) forgetPeers() {
	for n := range g.peers.all() {
		g.mail.put(Failed, g.mail.factOf(n))
		g.peers.failed(time.Now(), n)
	}
}
