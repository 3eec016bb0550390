package samehost

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
)

// Nodes on the same host use Unix sockets, which take a third less CPU time than TCP, and shared memory; see
// ring.go. A node that listens on a TCP port also listens on a Unix socket with the same name. Before a node
// connects to an address of this machine, it tries the Unix socket of that name.
//
// The sockets are abstract: they have no file, vanish with their process, and belong to a network namespace, as ports do.
// So a name never outlives its process, and means the same process as the port, also in containers that share files or
// addresses. Any user can bind a free name, so sockets of other users are not trusted. Systems without abstract sockets
// use TCP.

// SocketNames lists the Unix sockets of the process that listens at a TCP address: the one for that address, and the one for
// all addresses. The number in the names changes with the handshake format.
func SocketNames(a netip.AddrPort) []string {
	if runtime.GOOS != "linux" {
		return nil
	}
	port := strconv.Itoa(int(a.Port()))
	return []string{"@dlnode-3/" + a.Addr().Unmap().String() + "/" + port, "@dlnode-3/*/" + port}
}

// Listen listens on the Unix socket for a TCP listener. It returns nil if that is not possible.
func Listen(l net.Listener) net.Listener {
	tcp, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return nil
	}
	names := SocketNames(tcp.AddrPort())
	if len(names) == 0 {
		return nil
	}
	name := names[0]
	if tcp.IP.IsUnspecified() {
		name = names[1]
	}
	local, err := net.Listen("unix", name)
	if err != nil {
		return nil // another process has the name; callers detect that
	}
	return local
}

// localBuffer is the buffer size of Unix sockets, in bytes: two segments. The usual size is less than one segment, which
// makes the sender sleep several times for each; twice this size would leave the cache before it is read.
const localBuffer = 512 << 10

// GrowBuffers sets the buffer sizes, if the system permits it.
func GrowBuffers(c net.Conn) {
	if u, ok := c.(*net.UnixConn); ok {
		_ = u.SetWriteBuffer(localBuffer)
		_ = u.SetReadBuffer(localBuffer)
	}
}

// ErrNotLocal means that an address cannot be reached through a Unix socket.
var ErrNotLocal = errors.New("the address is not on this machine")

// Dial connects to the node at addr by a Unix socket, if it is on this machine and belongs to a trusted user.
func Dial(ctx context.Context, addr string, trusts func(Peer) bool) (net.Conn, error) {
	a, err := netip.ParseAddrPort(addr)
	if err != nil || !IsLocal(a.Addr().Unmap()) {
		return nil, ErrNotLocal
	}
	var d net.Dialer
	for _, name := range SocketNames(a) {
		conn, err := d.DialContext(ctx, "unix", name)
		if err != nil {
			continue
		}
		if trusts(PeerOf(conn.(*net.UnixConn))) {
			GrowBuffers(conn)
			return conn, nil
		}
		conn.Close()
	}
	return nil, ErrNotLocal
}

// IsLocal reports whether an address belongs to this machine.
func IsLocal(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(own, func(n net.Addr) bool {
		p, err := netip.ParsePrefix(n.String())
		return err == nil && p.Addr().Unmap() == a
	})
}

// IsLocalConn reports whether the other end of a connection is on this machine.
func IsLocalConn(c net.Conn) bool {
	tcp, ok := c.RemoteAddr().(*net.TCPAddr)
	return !ok || IsLocal(tcp.AddrPort().Addr().Unmap())
}
