// Package ports reserves ports for tests that need an address before anything listens on it.
//
// A port that the system has assigned once is not safe for that: the next socket of any process may get it.
package ports

import (
	"fmt"
	"net"
	"testing"
)

// These ports lie below those that the system assigns, and below those of dlnode launch. A listener on port+count
// reserves a port against all other tests, also in other processes.
const first, count = 10000, 5000

// Reserve returns an address of the loopback interface that is free for TCP and UDP until the test ends.
func Reserve(t testing.TB) string {
	t.Helper()
	for port := first; port < first+count; port++ {
		reservation, err := net.Listen("tcp", address(port+count))
		if err != nil {
			continue
		}
		t.Cleanup(func() {
			if err := reservation.Close(); err != nil {
				t.Error(err)
			}
		})
		if isFree(address(port)) {
			return address(port)
		}
	}
	t.Fatalf("no port from %d to %d is free", first, first+count-1)
	return ""
}

func address(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func isFree(addr string) bool {
	stream, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer stream.Close()
	packets, err := net.ListenPacket("udp", addr)
	return err == nil && packets.Close() == nil
}
