package iface

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// A Reach says which machines may reach an address. The lower it is, the more likely these are the user's machines.
type Reach int

const (
	LocalNetwork Reach = iota
	DirectLink         // a cable without a DHCP server, such as Thunderbolt between two computers
	Tunnel
	Guests // the containers and virtual machines on this computer
)

func (r Reach) String() string {
	return [...]string{
		LocalNetwork: "on the local network",
		DirectLink:   "on a direct link",
		Tunnel:       "in the VPN",
		Guests:       "in a container or virtual machine on this computer",
	}[r]
}

// An Offer is an address at which other machines might reach this one.
type Offer struct {
	Addr      netip.Addr
	Interface string
	Reach     Reach
}

// Offers returns the addresses of this machine that others might reach, the most promising first. Among equals, the
// preferred address comes first.
func Offers(preferred netip.Addr) ([]Offer, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	return offers(interfaces, addresses, preferred), nil
}

// offers is Offers for given interfaces. The function of returns the addresses of an interface.
func offers(interfaces []net.Interface, of func(string) ([]netip.Addr, bool), preferred netip.Addr) (all []Offer) {
	for _, i := range interfaces {
		if i.Flags&net.FlagRunning == 0 || i.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, _ := of(i.Name) // an interface that has just vanished has none
		for _, addr := range worthOffering(addrs) {
			all = append(all, Offer{addr, i.Name, reachOf(i, addr)})
		}
	}
	rank := func(o Offer) int {
		if o.Addr == preferred {
			return 0
		}
		return o.Addr.BitLen() // IPv4 is easier to type
	}
	slices.SortStableFunc(all, func(a, b Offer) int {
		return cmp.Or(cmp.Compare(a.Reach, b.Reach), cmp.Compare(rank(a), rank(b)))
	})
	return all
}

// worthOffering returns the IPv4 addresses of an interface, and its first IPv6 address if it has no others. IPv6
// gives an interface many temporary addresses.
func worthOffering(addrs []netip.Addr) []netip.Addr {
	ipv4 := slices.DeleteFunc(slices.Clone(addrs), netip.Addr.Is6)
	if len(ipv4) > 0 {
		return ipv4
	}
	return addrs[:min(1, len(addrs))]
}

// These match the names that common programs give their interfaces on Linux, macOS and Windows.
var (
	tunnelName = regexp.MustCompile(`(?i)^(u?tun|tap|wg|ppp|ipsec|zt|feth)|tailscale|zerotier|wireguard|vpn`)
	guestsName = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}|virbr|lx[cd]br|podman|cni|` +
		`vmnet|vboxnet|bridge1\d\d|VMware|vEthernet \((WSL|Default))`)
)

func reachOf(i net.Interface, addr netip.Addr) Reach {
	switch {
	case guestsName.MatchString(i.Name):
		return Guests
	case i.Flags&net.FlagPointToPoint != 0, len(i.HardwareAddr) == 0, tunnelName.MatchString(i.Name):
		return Tunnel
	case addr.IsLinkLocalUnicast():
		return DirectLink
	}
	return LocalNetwork
}
