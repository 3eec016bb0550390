package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// maxLost is how many lost nodes are remembered; those that have been lost for longest are forgotten first.
const maxLost = 256

// peers holds the addresses of the other nodes, and the last ones of lost nodes. memberlist forgets a failed node after a
// while; without these addresses the two sides of a network partition would never find each other again.
type peers struct {
	mu   sync.Mutex
	live map[view.Node]netip.AddrPort
	lost map[view.Node]lostPeer
}

// lostPeer is the last address of a node that failed.
type lostPeer struct {
	addr  netip.AddrPort
	since time.Time
	tried time.Time // when it was last tried; zero if never
}

func newPeers() *peers {
	return &peers{live: map[view.Node]netip.AddrPort{}, lost: map[view.Node]lostPeer{}}
}

// up records that a node lives at addr. Lost nodes with that address or ID have been replaced and are forgotten.
func (p *peers) up(n view.Node, addr netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.live[n] = addr
	maps.DeleteFunc(p.lost, func(old view.Node, l lostPeer) bool { return old.ID == n.ID || l.addr == addr })
}

// left forgets a node that has left, also if it was presumed dead before its announcement arrived.
func (p *peers) left(n view.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.live, n)
	delete(p.lost, n)
}

// failed moves a node to the lost ones, unless another process has taken its ID or address.
func (p *peers) failed(now time.Time, n view.Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	addr, ok := p.live[n]
	if !ok {
		return
	}
	delete(p.live, n)
	for other, at := range p.live {
		if other.ID == n.ID || at == addr {
			return
		}
	}
	p.lost[n] = lostPeer{addr: addr, since: now}
	if len(p.lost) > maxLost {
		delete(p.lost, p.oldest(func(l lostPeer) time.Time { return l.since })[0])
	}
}

// oldest returns the lost nodes ordered by a time, then by name. The caller holds the lock.
func (p *peers) oldest(by func(lostPeer) time.Time) []view.Node {
	return slices.SortedFunc(maps.Keys(p.lost), func(a, b view.Node) int {
		return cmp.Or(by(p.lost[a]).Compare(by(p.lost[b])), strings.Compare(a.ID, b.ID), cmp.Compare(a.Incarnation, b.Incarnation))
	})
}

// search returns the addresses of at most limit lost nodes, the least recently tried ones first, and forgets those that have
// been lost for longer than keep.
func (p *peers) search(now time.Time, keep time.Duration, limit int) []netip.AddrPort {
	p.mu.Lock()
	defer p.mu.Unlock()
	var addrs []netip.AddrPort
	for _, n := range p.oldest(func(l lostPeer) time.Time { return l.tried }) {
		l := p.lost[n]
		switch {
		case now.Sub(l.since) > keep:
			delete(p.lost, n)
		case len(addrs) < limit:
			l.tried = now
			p.lost[n] = l
			addrs = append(addrs, l.addr)
		}
	}
	return addrs
}

// at reports whether a live node has that address.
func (p *peers) at(addr netip.AddrPort) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.live {
		if a == addr {
			return true
		}
	}
	return false
}

// all returns a copy of the live nodes and their addresses.
func (p *peers) all() map[view.Node]netip.AddrPort {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.live)
}

// count returns the numbers of live and of lost nodes.
func (p *peers) count() (live, lost int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.live), len(p.lost)
}
