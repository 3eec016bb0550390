package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"

	"github.com/dlnode/dlnode/internal/net/strangers"
)

// Sizes for links and bulk connections. Windows are static: gRPC's estimate starts at 64 KiB and grows by pings, which would
// slow down the first seconds of every group.
const (
	streamWindow = 2 << 20
	connWindow   = 4 << 20
	wireBuffer   = 512 << 10
	maxMessage   = 16 << 20 // greatest size, in bytes, of a segment with its head too
)

// connConfig describes a client connection.
type connConfig struct {
	addr    string
	timeout time.Duration // of one attempt to connect
	tls     *tls.Config
	bulk    bool      // use large buffers
	local   Transport // fastest transport allowed for a node of this machine

	trustUser bool           // see ClientConfig
	log       *strangers.Log // of nodes that refuse this one, or that it refuses; nil means none
}

// clientConn is a client connection that keeps the reason of a failed attempt, and can be closed at once.
type clientConn struct {
	cc *grpc.ClientConn
	connConfig

	mu      sync.Mutex
	closed  bool
	conn    net.Conn // the last one made
	lastErr error    // of the last attempt to connect; nil after a success
}

// newClientConn returns a connection. It connects when it is used.
func newClientConn(c connConfig) *clientConn {
	conn := &clientConn{connConfig: c}
	options := []grpc.DialOption{
		grpc.WithContextDialer(conn.dial),
		grpc.WithTransportCredentials(newCredentials(c.tls, c.local, c.trustUser, conn.failed)),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(newCodec()), grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: c.timeout}),
		grpc.WithIdleTimeout(0),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
	}
	if c.bulk {
		options = append(options,
			grpc.WithInitialWindowSize(streamWindow), grpc.WithInitialConnWindowSize(connWindow),
			grpc.WithReadBufferSize(wireBuffer), grpc.WithWriteBufferSize(wireBuffer),
			experimental.WithBufferPool(bulkPool))
	}
	cc, err := grpc.NewClient("passthrough:///"+c.addr, options...)
	if err != nil {
		panic("rpc: " + err.Error()) // invalid options: nothing was dialed yet
	}
	conn.cc = cc
	return conn
}

// dial connects, and keeps the result.
func (c *clientConn) dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	conn, err := net.Conn(nil), errNotLocal
	if c.local != TCP {
		conn, err = dialLocal(ctx, c.resolve(ctx, addr), c.trusts)
	}
	if err != nil {
		var d net.Dialer
		conn, err = d.DialContext(ctx, "tcp", addr)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed && err == nil {
		conn.Close()
		return nil, net.ErrClosed
	}
	c.conn, c.lastErr = conn, err
	return conn, err
}

// resolve returns the address of a host name if a unix socket would save TLS, since those of a machine are found by address.
func (c *clientConn) resolve(ctx context.Context, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if _, named := netip.ParseAddr(host); err != nil || named == nil || !c.trustUser {
		return addr
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return isLocal(ip.Unmap()) }); err == nil && i >= 0 {
		return net.JoinHostPort(ips[i].Unmap().String(), port)
	}
	return addr
}

// trusts reports whether to use a unix socket of a user instead of TCP. With trustUser, it must be one that trusts this process,
// too, as unix sockets aren't encrypted then. Root may ask everybody's nodes if it has no secret.
func (c *clientConn) trusts(p peer) bool {
	self := os.Geteuid()
	if c.trustUser {
		return (p.uid == self || self == 0 && c.tls == nil) && p.isNeighbour()
	}
	return p.uid == 0 || p.uid == self
}

// failed keeps why a connection that was made can't be used: the other end does not answer in time, or one end does not accept
// the other, which is logged.
func (c *clientConn) failed(err error) {
	late := timedOut(err)
	if !late {
		err = &refusalError{err}
	}
	c.mu.Lock()
	if !c.closed {
		c.lastErr = err
	}
	c.mu.Unlock()
	if late {
		return
	}
	c.log.Add("a node can't be called", c.addr, err)
}

// close ends all calls and returns when the connection's goroutines have ended. It closes the socket first, since gRPC would
// wait for up to five seconds for a peer that has stopped reading.
func (c *clientConn) close() {
	c.mu.Lock()
	c.closed = true
	if c.conn != nil {
		c.conn.Close()
	}
	c.mu.Unlock()
	c.cc.Close()
}

// staysHere reports whether the last connection was to a node of this machine.
func (c *clientConn) staysHere() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn != nil && c.conn.RemoteAddr().Network() == "unix"
}

// dialErr returns the error of the last attempt to connect, net.ErrClosed after close.
func (c *clientConn) dialErr() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	return c.lastErr
}

// transportCredentials returns credentials for config, insecure ones for nil.
func transportCredentials(config *tls.Config) credentials.TransportCredentials {
	if config == nil {
		return insecure.NewCredentials()
	}
	return newTLSCredentials(config)
}

// connInfo gives a stream access to its connection.
type connInfo struct {
	credentials.AuthInfo
	conn     net.Conn
	memory   *memory // shared by both ends, or nil
	noMemory error   // why memory is nil
	trusted  bool    // the other end belongs to a trusted user, and needs no TLS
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

// connCredentials are credentials that provide connInfo. On unix sockets they exchange greetings before the handshake, to set
// up shared memory.
type connCredentials struct {
	credentials.TransportCredentials                                  // for TCP
	local                            credentials.TransportCredentials // for unix sockets
	share                            bool
	trustUser                        bool        // local has no encryption, though TCP has
	failed                           func(error) // see clientConn.failed
}

// newCredentials returns credentials for config, insecure ones for nil. Encrypted connections don't share memory.
func newCredentials(config *tls.Config, local Transport, trustUser bool, failed func(error)) credentials.TransportCredentials {
	c := connCredentials{TransportCredentials: transportCredentials(config), trustUser: trustUser && config != nil, failed: failed}
	c.local = c.TransportCredentials
	if c.trustUser {
		c.local = transportCredentials(nil)
	}
	c.share = local == SharedMemory && (config == nil || c.trustUser)
	return c
}

// ClientHandshake implements credentials.TransportCredentials.
func (c connCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn, info, err := c.greet(raw, shareAsCaller, func(conn net.Conn, how credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error) {
		return how.ClientHandshake(ctx, authority, conn)
	})
	if err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			err = ctx.Err() // else it may say that the connection was closed
		}
		if why := explainCallee(err); why != nil {
			c.failed(why)
		}
		return nil, nil, err
	}
	if raw.RemoteAddr().Network() == "unix" {
		return conn, info, nil
	}
	_, encrypted := conn.(tlsConn)
	return &calledConn{Conn: conn, encrypted: encrypted, failed: c.failed}, info, nil
}

// ServerHandshake implements credentials.TransportCredentials.
func (c connCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	growBuffers(raw)
	if u, ok := raw.(*net.UnixConn); ok && c.trustUser && !(isTrusted(u) && peerOf(u).isNeighbour()) {
		return nil, nil, errOtherUser
	}
	return c.greet(raw, shareAsCallee, func(conn net.Conn, how credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error) {
		return how.ServerHandshake(conn)
	})
}

func (c connCredentials) greet(raw net.Conn, greet func(c *net.UnixConn, share bool) (*memory, error, error),
	then func(net.Conn, credentials.TransportCredentials) (net.Conn, credentials.AuthInfo, error)) (net.Conn, credentials.AuthInfo, error) {
	info := connInfo{conn: raw, noMemory: errNotLocal}
	conn, how := raw, c.TransportCredentials
	if u, ok := raw.(*net.UnixConn); ok {
		var err error
		if info.memory, info.noMemory, err = greet(u, c.share && isTrusted(u)); err != nil {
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
	memory *memory
}

// Close implements net.Conn.
func (c memoryConn) Close() error {
	c.memory.drop()
	return c.UnixConn.Close()
}

// Clone implements credentials.TransportCredentials.
func (c connCredentials) Clone() credentials.TransportCredentials {
	c.TransportCredentials, c.local = c.TransportCredentials.Clone(), c.local.Clone()
	return c
}
