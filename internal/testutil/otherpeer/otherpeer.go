// Package otherpeer serves the tests that need a second address on this machine. Only 127.0.0.1 exists everywhere.
package otherpeer

import (
	"net"
	"testing"
)

// Dialer returns a dialer whose connections come from 127.0.0.2. It skips the test if the machine lacks that address.
func Dialer(t testing.TB) *net.Dialer {
	t.Helper()
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	l, err := net.ListenTCP("tcp", from)
	if err != nil {
		t.Skipf("this machine has no second loopback address: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return &net.Dialer{LocalAddr: from}
}
