package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/net/iface"
	"github.com/dlnode/dlnode/internal/net/secret"
)

// BindIP returns the address of Bind, on which the node's gRPC server can listen too. It is 0.0.0.0 for all addresses.
func (c Config) BindIP() (netip.Addr, error) {
	at, err := c.withDefaults().bind()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cluster: %w", err)
	}
	return at.Addr(), nil
}

// bind returns the address to listen on. Without a strong secret it has to be a loopback address, since any program
// that reaches the port could join the cluster.
func (c Config) bind() (netip.AddrPort, error) {
	text, err := iface.Resolve(c.Bind)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("bind address %q: %w", c.Bind, err)
	}
	s, err := parseSeed(text)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("bind address %q: %w", c.Bind, err)
	}
	addr := AnyIP()
	if s.host != "" && !s.addr.IsUnspecified() {
		ctx, cancel := context.WithTimeout(context.Background(), c.StreamTimeout)
		defer cancel()
		addrs, err := s.resolve(ctx, c.Resolve)
		if err != nil {
			return netip.AddrPort{}, fmt.Errorf("bind address %q: no interface has that name: %w", c.Bind, err)
		}
		addr = firstLocal(addrs)
	}
	at := netip.AddrPortFrom(addr, s.port)
	if addr.IsLoopback() || c.Insecure {
		return at, nil
	}
	if len(c.Secret) == 0 {
		return netip.AddrPort{}, fmt.Errorf("gossip on %s needs a secret, since any program that can reach the port could join and change the model: give all nodes the same --secret-file, or accept the risk with --insecure", at)
	}
	return at, secret.CheckStrong("gossip on "+c.Bind, c.Secrets())
}

// Bracket returns [fd00::5]:7946 for fd00::5:7946 if fd00::5 is an address of this machine, and other addresses as they are.
// Scripts and manifests write $(POD_IP):7946 and mean both kinds of addresses.
func Bracket(listen string) string {
	i := strings.LastIndexByte(listen, ':')
	if i < 0 {
		return listen
	}
	host, err := netip.ParseAddr(listen[:i])
	if err != nil || !host.Is6() {
		return listen
	}
	whole, _ := netip.ParseAddr(listen) // the port may be the last group of an address
	if local := localAddrs(); slices.Contains(local, whole) || !slices.Contains(local, host) {
		return listen
	}
	return "[" + listen[:i] + "]" + listen[i:]
}

// AnyIP returns the address that listens on all interfaces: 0.0.0.0, or :: on an IPv6-only machine. Where the machine
// has both, Go listens on both for either of them.
func AnyIP() netip.Addr {
	if local := localAddrs(); len(local) > 0 && !slices.ContainsFunc(local, netip.Addr.Is4) {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}

// firstLocal returns the first address that this machine has, or the first of all. A name such as localhost may resolve to an
// IPv4 and an IPv6 address, of which the machine has one.
func firstLocal(addrs []netip.AddrPort) netip.Addr {
	local := localAddrs()
	if i := slices.IndexFunc(addrs, func(a netip.AddrPort) bool { return slices.Contains(local, a.Addr()) }); i >= 0 {
		return addrs[i].Addr()
	}
	return addrs[0].Addr()
}

// loopbackIP returns the loopback address of this machine: 127.0.0.1, or ::1 on an IPv6-only machine.
func loopbackIP() netip.Addr {
	four, six := netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()
	if local := localAddrs(); !slices.Contains(local, four) && slices.Contains(local, six) {
		return six
	}
	return four
}

// localAddrs returns the addresses of this machine.
func localAddrs() (all []netip.Addr) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p.Addr().Unmap())
		}
	}
	return all
}

// AdvertiseIP returns the address at which other nodes can reach this node, as far as that is known before the first contact.
// It is the first available of:
//
//   - the address of Advertise
//   - the address of Bind, unless that is unspecified (0.0.0.0)
//   - the address from which the system would send to the first seed that is given as an IP address, or to the internet
//   - the first other address of an interface, private ones before public ones
//
// The last two are a guess; see Config.Reached. AdvertiseIP sends nothing.
func (c Config) AdvertiseIP() (netip.Addr, error) {
	_, advertise, _, err := c.withDefaults().check()
	return advertise.Addr(), err
}

// advertise returns the address to advertise; the port may be 0.
func (c Config) advertise(bind netip.AddrPort) (netip.AddrPort, error) {
	if c.Advertise != "" {
		return parseAdvertise(c.Advertise)
	}
	if !bind.Addr().IsUnspecified() {
		return netip.AddrPortFrom(bind.Addr(), 0), nil
	}
	return netip.AddrPortFrom(outward(c.Join), 0), nil
}

func parseAdvertise(text string) (netip.AddrPort, error) {
	host, port := splitPort(text)
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.IsUnspecified() || addr.Zone() != "" {
		return netip.AddrPort{}, fmt.Errorf("advertise address %q: expected an IP address, with or without a port", text)
	}
	n := uint64(0)
	if port != "" {
		if n, err = strconv.ParseUint(port, 10, 16); err != nil {
			return netip.AddrPort{}, fmt.Errorf("advertise address %q: the port must be a number from 0 to 65535", text)
		}
	}
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), nil
}

// Addresses that no machine has (TEST-NET-1, and the prefix for documentation). Only the route to them matters.
var elsewhere = []string{"192.0.2.1:9", "[2001:db8::1]:9"}

// outward returns the address of this machine from which packets to the seeds, or to the internet, would be sent.
func outward(join []string) netip.Addr {
	targets := []string{}
	for _, text := range join {
		if s, err := parseSeed(text); err == nil && s.addr.IsValid() && !s.addr.IsLoopback() {
			targets = append(targets, s.text())
		}
	}
	for _, t := range append(targets, elsewhere...) {
		if addr, ok := route(t); ok {
			return addr
		}
	}
	return interfaceAddr()
}

// route returns the source address for packets to a target. Connecting a UDP
// socket asks the routing table and sends nothing.
func route(target string) (netip.Addr, bool) {
	conn, err := net.Dial("udp", target)
	if err != nil {
		return netip.Addr{}, false
	}
	defer conn.Close()
	return reachable(conn.LocalAddr())
}

// reachable returns the IP address of this machine's end of a connection, and whether other machines could reach it there.
func reachable(local net.Addr) (netip.Addr, bool) {
	at, err := netip.ParseAddrPort(local.String())
	addr := at.Addr().Unmap()
	return addr.WithZone(""), err == nil && !addr.IsLoopback() && !addr.IsUnspecified() && addr.Zone() == ""
}

// interfaceAddr returns the first private address of an interface, else the first public one, else the loopback address.
func interfaceAddr() netip.Addr {
	local := localAddrs()
	for _, fits := range []func(netip.Addr) bool{netip.Addr.IsPrivate, netip.Addr.IsGlobalUnicast} {
		if i := slices.IndexFunc(local, fits); i >= 0 {
			return local[i]
		}
	}
	return loopbackIP()
}

// ErrLoopback is the cause of a failed join if the seed is on another machine but this node listens on a loopback address.
// Retrying does not help.
var ErrLoopback = errors.New("the seed is on another machine and cannot reach this node, which listens on a loopback address: set --bind to 0.0.0.0, or to this machine's address on the shared network")

// hiddenFrom reports whether a node's listen address is unreachable from the machine with the other address.
func hiddenFrom(other, bound netip.AddrPort) bool {
	if !bound.Addr().IsLoopback() || other.Addr().IsLoopback() {
		return false
	}
	source, ok := route(other.String())
	return ok && source != other.Addr()
}

// isLocal reports whether an address is one of a process that listens on bound.
func isLocal(addr, bound netip.AddrPort) bool {
	if addr == bound {
		return true
	}
	if addr.Port() != bound.Port() || !bound.Addr().IsUnspecified() {
		return false
	}
	return addr.Addr().IsLoopback() || slices.Contains(localAddrs(), addr.Addr())
}

// splitPort splits "host:port", "host", "ip6" or "[ip6]:port". The port is empty if there is none.
func splitPort(text string) (host, port string) {
	i := strings.LastIndexByte(text, ':')
	switch {
	case strings.HasPrefix(text, "["):
		if i < strings.LastIndexByte(text, ']') {
			i = -1
		}
	case strings.Count(text, ":") > 1:
		i = -1 // a bare IPv6 address
	}
	host = text
	if i >= 0 {
		host, port = text[:i], text[i+1:]
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		host = host[1 : len(host)-1]
	}
	return host, port
}
