package cluster

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// memberlist spreads facts in datagrams. Where a firewall drops UDP, only its rare exchanges of whole states over TCP
// remain. So in each round a node picks a random peer, and exchanges states with it if their last probe got no reply
// over UDP. Facts then spread in a logarithmic number of rounds on any network, and one that passes UDP pays nothing.

// tcpPeers tracks the nodes that UDP does not reach.
type tcpPeers struct {
	mu     sync.Mutex
	silent map[string]bool // the names of the nodes whose last probe got no reply over UDP
	busy   map[string]bool // those with which an exchange is in progress
}

var _ memberlist.PingDelegate = (*tcpPeers)(nil)

func newTCPPeers() *tcpPeers { return &tcpPeers{silent: map[string]bool{}, busy: map[string]bool{}} }

// probeFailed is memberlist's DisableTcpPingsForNode, which it calls after each probe without a reply over UDP.
func (p *tcpPeers) probeFailed(name string) (skipTCPPing bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.silent[name] = true
	return false
}

// NotifyPingComplete is called for each reply over UDP.
func (p *tcpPeers) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.silent, n.Name)
}

// AckPayload adds nothing to replies.
func (p *tcpPeers) AckPayload() []byte { return nil }

// begin picks one of the live nodes, and reports whether to exchange states with it. If so, the caller calls end.
func (p *tcpPeers) begin(live map[view.Node]netip.AddrPort) (name string, addr netip.AddrPort, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.silent) == 0 || len(live) == 0 {
		return name, addr, false
	}
	addrs := map[string]netip.AddrPort{}
	for n, at := range live {
		addrs[n.String()] = at
	}
	maps.DeleteFunc(p.silent, func(name string, _ bool) bool { return !addrs[name].IsValid() })
	name = slices.Collect(maps.Keys(addrs))[rand.IntN(len(addrs))]
	if !p.silent[name] || p.busy[name] {
		return name, addr, false
	}
	p.busy[name] = true
	return name, addrs[name], true
}

func (p *tcpPeers) end(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.busy, name)
}

// gossipOverTCP performs the rounds. A node that hangs delays only the exchange with itself.
func (g *Gossip) gossipOverTCP() {
	for notify.Wait(g.work, nil, g.tcpInterval()) {
		name, addr, ok := g.tcp.begin(g.peers.all())
		if !ok {
			continue
		}
		g.tasks.Go(func() {
			defer g.tcp.end(name)
			if _, err := g.list.Load().Join([]string{addr.String()}); err != nil {
				g.cfg.Log.Debug("gossip over TCP failed", "node", name, "err", err)
			}
		})
	}
}

// tcpInterval returns the time between two rounds. A node that is leaving waits for the others, so it asks more often.
func (g *Gossip) tcpInterval() time.Duration {
	g.fact.Lock()
	defer g.fact.Unlock()
	if g.said.Leaving {
		return g.cfg.UpdateEvery
	}
	return g.cfg.ProbeInterval
}
