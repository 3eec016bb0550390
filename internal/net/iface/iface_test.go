package iface

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func machine(name string) ([]netip.Addr, bool) {
	eth := []netip.Addr{netip.MustParseAddr("192.168.0.5")}
	ib := []netip.Addr{netip.MustParseAddr("fd00::5"), netip.MustParseAddr("10.1.2.3")}
	addrs, exists := map[string][]netip.Addr{"": slices.Concat(eth, ib), "eth0": eth, "ib0": ib, "ib1": nil}[name]
	return addrs, exists
}

func TestAnInterfaceOrASubnetStandsForItsAddress(t *testing.T) {
	for listen, want := range map[string]string{
		"ib0": "10.1.2.3", "ib0:7946": "10.1.2.3:7946", "10.1.0.0/16": "10.1.2.3", "10.1.0.0/16:0": "10.1.2.3:0",
		"fd00::/64": "fd00::5", "fd00::/64:1": "[fd00::5]:1", "[fd00::/64]:1": "[fd00::5]:1",
		"": "", ":1": ":1", "host": "host", "host:1": "host:1", "10.0.0.1:1": "10.0.0.1:1", "::1": "::1", "[::1]:1": "[::1]:1",
	} {
		if got, err := resolve(listen, machine); err != nil || got != want {
			t.Errorf("%q: got %q (%v), want %q", listen, got, err, want)
		}
	}
}

func TestANetworkWithoutAnAddressIsRejected(t *testing.T) {
	for listen, want := range map[string]string{"ib1:7946": "interface ib1 has no IP address", "10.2.0.0/16": "only [192.168.0.5 fd00::5 10.1.2.3]"} {
		if _, err := resolve(listen, machine); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", listen, err, want)
		}
	}
}
