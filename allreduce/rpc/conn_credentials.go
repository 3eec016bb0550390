package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	grpcpeer "google.golang.org/grpc/peer"

	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

// connInfo gives a stream access to its connection.
type connInfo struct {
	credentials.AuthInfo
	conn      net.Conn
	memory    *samehost.Memory // shared by both ends, or nil
	memoryErr error            // why memory is nil
	trusted   bool             // the other end belongs to a trusted user, and needs no TLS
	written   *writeMeter      // on a server: the connection that gRPC writes to
}

// transport returns how the connection's frames travel.
func (i connInfo) transport() Transport {
	switch {
	case i.memory != nil:
		return SharedMemory
	case i.conn.RemoteAddr().Network() == "unix":
		return UnixSocket
	}
	return TCP
}

// connCredentials are credentials that provide connInfo. On Unix sockets they set up shared memory before the gRPC handshake.
type connCredentials struct {
	credentials.TransportCredentials                                  // for TCP
	local                            credentials.TransportCredentials // for unix sockets
	share                            bool
	trustUser                        bool        // local is not encrypted, although TCP is
	failed                           func(error) // see clientConn.failed
}

// newCredentials returns credentials for config, insecure ones for nil. Encrypted connections don't share memory.
func newCredentials(config *tls.Config, local Transport, trustUser bool, failed func(error)) credentials.TransportCredentials {
	c := connCredentials{TransportCredentials: insecure.NewCredentials(), local: insecure.NewCredentials(), failed: failed}
	if config != nil {
		c.TransportCredentials, c.trustUser = newTLSCredentials(config), trustUser
	}
	if !c.trustUser {
		c.local = c.TransportCredentials
	}
	c.share = local == SharedMemory && (config == nil || c.trustUser)
	return c
}

// ClientHandshake implements credentials.TransportCredentials.
func (c connCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn, info, err := c.greet(raw, samehost.ClientHandshake, func(conn net.Conn, how credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error) {
		return how.ClientHandshake(ctx, authority, conn)
	})
	if err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = ctx.Err() // otherwise the error may only say that the connection was closed
		}
		if why := explainServerError(err); why != nil {
			c.failed(why)
		}
		return nil, nil, err
	}
	if raw.RemoteAddr().Network() == "unix" {
		return conn, info, nil
	}
	_, encrypted := conn.(tlsConn)
	return &dialedConn{Conn: conn, encrypted: encrypted, failed: c.failed}, info, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (c connCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	samehost.GrowBuffers(raw)
	if u, ok := raw.(*net.UnixConn); ok && c.trustUser && !(samehost.IsTrusted(u) && samehost.PeerOf(u).SameContainer()) {
		return nil, nil, errOtherUser
	}
	return c.greet(raw, samehost.ServerHandshake, func(conn net.Conn, how credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error) {
		return how.ServerHandshake(conn)
	})
}

func (c connCredentials) greet(raw net.Conn, greet func(c *net.UnixConn, share bool) (*samehost.Memory, error, error),
	then func(net.Conn, credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error)) (net.Conn, credentials.AuthInfo, error) {
	info := connInfo{conn: raw, memoryErr: samehost.ErrNotLocal}
	conn, how := raw, c.TransportCredentials
	if u, ok := raw.(*net.UnixConn); ok {
		var err error
		if info.memory, info.memoryErr, err = greet(u, c.share && samehost.IsTrusted(u)); err != nil {
			return nil, nil, err
		}
		if info.memory != nil {
			conn = memoryConn{u, info.memory}
		}
		how, info.trusted = c.local, c.trustUser
	}
	var err error
	conn, info.AuthInfo, err = then(conn, how)
	return conn, info, err
}

// memoryConn is a connection that frees its memory when it is closed, unless a link owns it.
type memoryConn struct {
	*net.UnixConn
	memory *samehost.Memory
}

// Close implements net.Conn.
func (c memoryConn) Close() error {
	c.memory.FreeIfUnclaimed()
	return c.UnixConn.Close()
}

// Clone implements credentials.TransportCredentials.
func (c connCredentials) Clone() credentials.TransportCredentials {
	c.TransportCredentials, c.local = c.TransportCredentials.Clone(), c.local.Clone()
	return c
}

// infoOf returns the connInfo of a stream.
func infoOf(ctx context.Context) connInfo {
	if from, ok := grpcpeer.FromContext(ctx); ok {
		if info, ok := from.AuthInfo.(connInfo); ok {
			return info
		}
	}
	panic("rpc: the stream has no connection")
}

// CallerIP returns the source address of the call that a handler serves. It is invalid for a call over a Unix socket.
func CallerIP(ctx context.Context) netip.Addr {
	if from, ok := grpcpeer.FromContext(ctx); ok {
		if at, ok := from.Addr.(*net.TCPAddr); ok {
			return at.AddrPort().Addr().Unmap()
		}
	}
	return netip.Addr{}
}

// acceptCredentials are credentials that close new connections when the server stops. gRPC would wait for their handshake.
type acceptCredentials struct {
	credentials.TransportCredentials
	server *Server
}

// ServerHandshake implements credentials.TransportCredentials.
func (a acceptCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	arrived := context.AfterFunc(a.server.open, func() { raw.Close() })
	time.AfterFunc(a.server.cfg.ConnectTimeout, func() { arrived() }) // by then the handshake is over, or gRPC has closed the connection
	conn, info, err := a.TransportCredentials.ServerHandshake(raw)
	caller, counted := raw.(*gate.TLSConn)
	if err != nil && a.server.cfg.TLS != nil {
		if why := explainClientError(err); why != nil {
			a.server.rejected.Add("rejected a connection", raw.RemoteAddr().String(), why)
		}
		if counted {
			caller.Fail()
		}
	}
	if err != nil {
		return nil, nil, err
	}
	i := info.(connInfo)
	if counted {
		caller.Pass()
		i.conn = caller.Conn.Conn // the raw socket, whose delivery rate is queried
	}
	i.written = &writeMeter{Conn: conn}
	return i.written, i, nil
}
