package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// DeferAccept asks the kernel to hold new connections for up to limit until the client sends data (TCP_DEFER_ACCEPT). This suits
// a TLS server, whose clients send first. Errors are ignored: without the option, idle connections only cost more.
func DeferAccept(l net.Listener, limit time.Duration) {
	if s, ok := l.(syscall.Conn); ok {
		control(s, func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, int(limit.Seconds()))
		})
	}
}

// DeliveryRate returns the recent throughput of a TCP connection in bytes per second, measured while it had enough data to send
// (tcpi_delivery_rate). It returns 0 if the rate is unknown or the connection is closed.
func DeliveryRate(c net.Conn) (rate float64) {
	if t, ok := c.(*net.TCPConn); ok {
		control(t, func(fd uintptr) {
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				rate = float64(info.Delivery_rate)
			}
		})
	}
	return rate
}

// LimitUnsent makes writes to a TCP connection wait while it has more than some bytes that it has not sent yet
// (TCP_NOTSENT_LOWAT). Errors are ignored: without the option, an urgent message only waits longer.
func LimitUnsent(c net.Conn, bytes int) {
	if t, ok := c.(*net.TCPConn); ok {
		control(t, func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
		})
	}
}

// control calls f with the socket's file descriptor, unless the socket is closed.
func control(s syscall.Conn, f func(fd uintptr)) {
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(f)
	}
}
