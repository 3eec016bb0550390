// Package iface resolves listen addresses that name a network interface or a subnet. Unlike an IP address, these can be the same on
// all hosts of a cluster.
package iface

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Resolve replaces an interface (ib0) or a subnet (10.1.0.0/16), with or without ":port", by this machine's address there. It prefers
// IPv4. Any other text is returned unchanged. It fails if the machine has no such address.
func Resolve(listen string) (string, error) { return resolve(listen, addresses) }

// resolve replaces an interface or a subnet in listen by an address. The function of returns an interface's addresses, or all for "".
func resolve(listen string, of func(name string) (addrs []netip.Addr, exists bool)) (string, error) {
	host, port := listen, ""
	if i := strings.LastIndexByte(listen, ':'); i > strings.LastIndexByte(listen, '/') { // an IPv6 subnet has colons too
		host, port = listen[:i], listen[i+1:]
	}
	addrs, isInterface := of(host)
	subnet, err := netip.ParsePrefix(strings.Trim(host, "[]"))
	switch {
	case err == nil:
		all, _ := of("")
		if addrs = slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !subnet.Contains(a) }); len(addrs) == 0 {
			return "", fmt.Errorf("this machine has no address in the subnet %s, only %v", subnet, all)
		}
	case host == "" || !isInterface:
		return listen, nil
	case len(addrs) == 0:
		return "", fmt.Errorf("the interface %s has no IP address that other machines can reach", host)
	}
	ip := addrs[max(0, slices.IndexFunc(addrs, netip.Addr.Is4))].String()
	if host == listen {
		return ip, nil
	}
	return net.JoinHostPort(ip, port), nil
}

// addresses returns the addresses of an interface, or of all interfaces if name is "". It omits link-local IPv6
// addresses, which need a zone.
func addresses(name string) (addrs []netip.Addr, exists bool) {
	list := net.InterfaceAddrs
	if name != "" {
		i, err := net.InterfaceByName(name)
		if err != nil {
			return nil, false
		}
		list = i.Addrs
	}
	all, err := list()
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && (p.Addr().Is4() || !p.Addr().IsLinkLocalUnicast()) {
			addrs = append(addrs, p.Addr())
		}
	}
	return addrs, err == nil
}
