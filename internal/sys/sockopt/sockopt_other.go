//go:build !linux

// Package sockopt sets and reads TCP socket options that only Linux has.
package sockopt

import (
	"net"
	"time"
)

// DeferAccept does nothing on this system.
func DeferAccept(net.Listener, time.Duration) {}

// DeliveryRate returns 0: the rate is unknown on this system.
func DeliveryRate(net.Conn) float64 { return 0 }
