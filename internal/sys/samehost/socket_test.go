package samehost

import (
	"context"
	"net"
	"net/netip"
	"testing"
)

func anyone(Peer) bool { return true }

func TestAddressesOfOtherMachinesAreNotLocal(t *testing.T) {
	for _, addr := range []string{"192.0.2.1:7000", "[2001:db8::1]:7000", "example.invalid:7000", "7000"} {
		if _, err := Dial(context.Background(), addr, anyone); err == nil {
			t.Errorf("%s was found on this machine", addr)
		}
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !IsLocal(p.Addr()) {
			t.Errorf("%s is not local", a)
		}
	}
}
