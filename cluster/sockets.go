package cluster

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

// sockets are a TCP listener and a UDP socket on one port.
type sockets struct {
	tcp   *net.TCPListener
	udp   *net.UDPConn
	bound netip.AddrPort
}

// udpBuffer is the receive buffer that is requested, for the packets that arrive while the process is not scheduled.
const udpBuffer = 2 << 20

// openSockets opens both sockets. If the port is 0, the system chooses one for TCP; if that is taken for UDP, another one is tried.
func openSockets(at netip.AddrPort) (s sockets, err error) {
	for range 1000 { // Windows chooses consecutive ports, and reserves ranges of hundreds for one protocol
		if s.tcp, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at)); err != nil {
			break
		}
		s.bound = netip.AddrPortFrom(at.Addr(), s.tcp.Addr().(*net.TCPAddr).AddrPort().Port())
		if s.udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(s.bound)); err == nil {
			_ = s.udp.SetReadBuffer(udpBuffer) // some systems allow less, and keep their default
			return s, nil
		}
		taken := errors.Is(err, socket.AddrInUse) || errors.Is(err, socket.AddrReserved)
		err = errors.Join(err, s.tcp.Close())
		if at.Port() != 0 || !taken {
			break
		}
	}
	switch {
	case errors.Is(err, socket.AddrInUse):
		return s, fmt.Errorf("cluster: gossip port %s is in use by another process: %w (choose another port with --bind)", at, err)
	case errors.Is(err, socket.AddrNotAvailable):
		return s, fmt.Errorf("cluster: gossip can't listen on %s, this machine has no such address: %w", at, err)
	}
	return s, fmt.Errorf("cluster: gossip can't listen on %s: %w", at, err)
}

func (s sockets) close() error { return errors.Join(s.tcp.Close(), s.udp.Close()) }
