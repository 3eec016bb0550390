package runner

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/net/iface"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ResolveInterfaces replaces an interface or a subnet in Bind and GRPC by this machine's address there. Call it before any other use.
func (n *Network) ResolveInterfaces() error {
	bind, err := iface.Resolve(n.Bind)
	if err != nil {
		return run.Invalid("--bind: %w", err)
	}
	grpc, err := iface.Resolve(n.GRPC)
	if err != nil {
		return run.Invalid("--grpc: %w", err)
	}
	n.Bind, n.GRPC, n.bindsNetwork = bind, grpc, bind != n.Bind
	return nil
}

// bindHost returns the host of --bind; "" is all interfaces.
func (n Network) bindHost() string {
	return strings.Trim(access.HostOf(cluster.Bracket(n.Bind)), "[]")
}

// setListening sets the defaults of --listen.
func (n *node) setListening() (err error) {
	n.GRPC = cmp.Or(n.GRPC, net.JoinHostPort(n.bindHost(), access.GRPCPort))
	n.Bind = cmp.Or(n.Bind, ":"+access.GossipPort)
	n.Access, err = n.Access.ToListen()
	return err
}

// logHowToJoin logs the commands for other machines, one for each network. grpc is this node's announced address.
func (n *node) logHowToJoin(grpc string) {
	host, port, err := net.SplitHostPort(grpc)
	if err != nil {
		host, port = grpc, access.GRPCPort
	}
	join := func(host string) string {
		if port != access.GRPCPort {
			host = net.JoinHostPort(host, port)
		}
		return advice.Dlnode("join", host).String()
	}
	var further []iface.Offer
	if offers := n.offers(host); len(offers) > 0 {
		host, further = offers[0].Addr.String(), offers[1:]
	}
	if other := n.cfg.Earlier.Memory.Ahead; other.ID != "" && n.invites() {
		n.log.Info(other.ID + " may have continued this run. " +
			"If it has finished, this machine gets the result when you repeat there: " + join(host))
	}
	n.log.Info("to add a machine to this run, run there: " + join(host))
	for _, o := range further {
		n.log.Info(fmt.Sprintf("or, %v (%s): %s", o.Reach, o.Interface, join(o.Addr.String())))
	}
	if n.Access.SecretFile != "" {
		n.log.Info("that command asks for the secret in " + advice.Command{}.Arg(n.Access.SecretFile).String())
	}
}

// offers returns the addresses at which this node may be reached, or nil if the user has chosen one. The announced
// address is only a guess until the first contact, which decides it.
func (n *node) offers(announced string) []iface.Offer {
	isAny := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	onAll := isAny(n.bindHost()) && isAny(access.HostOf(cluster.Bracket(n.GRPC)))
	preferred, err := netip.ParseAddr(announced)
	if err != nil || !onAll || n.Advertise != "" || n.AdvertiseGRPC != "" {
		return nil
	}
	offers, err := iface.Offers(preferred)
	if err != nil {
		n.log.Warn("this machine may have further addresses", "error", err)
	}
	return offers
}

// findPorts sets the addresses that the flags of join leave open. The usual ports come first: firewalls allow them, and other nodes
// look for a restarted node there.
func (n *Network) findPorts() {
	n.GRPC = cmp.Or(n.GRPC, usualOrFree(n.bindHost(), access.GRPCPort))
	n.Bind = cmp.Or(n.Bind, usualOrFree("", access.GossipPort))
}

// PreferPortOf replaces port 0 in Bind by the port of an earlier address, if that port is free. Other nodes look for a
// restarted node there.
func (n *Network) PreferPortOf(earlier string) {
	_, port, err := net.SplitHostPort(earlier)
	if _, own, _ := net.SplitHostPort(cluster.Bracket(n.Bind)); err == nil && cmp.Or(own, "0") == "0" {
		n.Bind = usualOrFree(n.bindHost(), port)
	}
}

// joinedName returns the default name of a joined node, HOST@IP. Machines that are set up alike often have the same host name, and
// they join a new run at the same moment, too soon to learn each other's names.
func joinedName(gossip cluster.Config) string {
	gossip.Incarnation = 1 // any, for the validation
	ip, err := gossip.AdvertiseIP()
	if err != nil {
		return gossip.Name // the node reports the error
	}
	return fmt.Sprintf("%.20s@%v", gossip.Name, ip) // a name has at most 64 characters
}

// usualOrFree returns host:port, with port 0 if that port is in use.
func usualOrFree(host, port string) string {
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil || l.Close() != nil {
		port = "0"
	}
	return net.JoinHostPort(host, port)
}

// invites reports whether the node is the first machine of a run.
func (n *node) invites() bool { return n.Listen && n.cfg.Joined == nil }

// rememberPeers makes the first machine of a run keep its peers in a file, so that after a restart it knows which
// machines have a later state.
func (n *node) rememberPeers() {
	if !n.invites() {
		return
	}
	file := rundir.Dir(n.Dir).Peers()
	var err error
	if n.cfg.Earlier, err = files.ReadOptionalJSON[agent.Peers](file); err != nil {
		n.log.Warn("cannot read which machines have joined this run", "error", err)
	}
	n.cfg.Met = func(p agent.Peers) {
		if err := files.WriteJSON(file, p); err != nil {
			n.log.Warn("cannot record which machines have joined this run", "error", err)
		}
	}
}

// forgetPeers deletes the file of rememberPeers once the run has ended or stopped, since no other machine is ahead
// then.
func (n *node) forgetPeers() {
	if !n.invites() {
		return
	}
	if err := files.IgnoreMissing(files.Remove(rundir.Dir(n.Dir).Peers())); err != nil {
		n.log.Warn("cannot remove the list of the machines that have joined this run", "error", err)
	}
}
