package iface

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestTheLocalNetworkIsOfferedBeforeTunnels(t *testing.T) {
	t.Parallel()
	const up = net.FlagUp | net.FlagRunning
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	var interfaces []net.Interface
	addrs := map[string][]netip.Addr{}
	add := func(name string, flags net.Flags, hardware net.HardwareAddr, list string) {
		interfaces = append(interfaces, net.Interface{Name: name, Flags: flags, HardwareAddr: hardware})
		for text := range strings.FieldsSeq(list) {
			addrs[name] = append(addrs[name], netip.MustParseAddr(text))
		}
	}
	add("lo0", up|net.FlagLoopback, nil, "127.0.0.1")
	add("docker0", up, mac, "172.17.0.1")
	add("office", up, nil, "10.9.0.2")
	add("tap0", up, mac, "10.8.0.2")
	add("bridge0", up, mac, "169.254.3.4")
	add("en3", up, mac, "2001:db8::1 2001:db8::2")
	add("en0", up, mac, "2001:db8::3 192.168.1.20 192.168.2.20")
	add("unplugged", net.FlagUp, mac, "192.168.3.20")
	of := func(name string) ([]netip.Addr, bool) { return addrs[name], true }

	for preferred, want := range map[string]string{
		"10.8.0.2":     "192.168.1.20 192.168.2.20 2001:db8::1 169.254.3.4 10.8.0.2 10.9.0.2 172.17.0.1",
		"192.168.2.20": "192.168.2.20 192.168.1.20 2001:db8::1 169.254.3.4 10.9.0.2 10.8.0.2 172.17.0.1",
	} {
		var got []string
		for _, o := range offers(interfaces, of, netip.MustParseAddr(preferred)) {
			got = append(got, o.Addr.String())
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("with a default route from %s: got %v, want %s", preferred, got, want)
		}
	}
}
