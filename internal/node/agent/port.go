package agent

import (
	"errors"
	"net"
	"net/netip"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/sys/socket"
)

// A chosenPort is the gossip port that the system has chosen for a node. The node takes it again when it restarts
// within its process, since another node may know no other address of the run. The zero value has no port yet.
type chosenPort struct{ port uint16 }

// startGossip calls start with cfg. If cfg leaves the port to the system, it tries the port of the last call first.
func (p *chosenPort) startGossip(
	cfg cluster.Config, start func(cluster.Config) (*cluster.Gossip, error),
) (*cluster.Gossip, error) {
	if !leavesPortOpen(cfg.Bind) {
		return start(cfg)
	}
	if p.port != 0 {
		ip, err := cfg.BindIP()
		if err != nil {
			return nil, err
		}
		again := cfg
		again.Bind = netip.AddrPortFrom(ip, p.port).String()
		g, err := start(again)
		if !errors.Is(err, socket.AddrInUse) { // otherwise another program has taken the port meanwhile
			return g, err
		}
	}
	g, err := start(cfg)
	if err != nil {
		return nil, err
	}
	p.port = netip.MustParseAddrPort(g.Addr()).Port()
	return g, nil
}

// leavesPortOpen reports whether the system chooses the port of a [cluster.Config.Bind].
func leavesPortOpen(bind string) bool {
	_, port, err := net.SplitHostPort(cluster.Bracket(bind))
	return bind == "" || err == nil && port == "0"
}
