//go:build !linux

package socket

import (
	"net"
	"time"
)

// DeferAccept does nothing on this system.
func DeferAccept(net.Listener, time.Duration) {}

// DeliveryRate returns 0: the rate is unknown on this system.
func DeliveryRate(net.Conn) float64 { return 0 }

// LimitUnsent does nothing on this system.
func LimitUnsent(net.Conn, int) {}
