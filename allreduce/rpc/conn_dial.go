package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"

	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

// Sizes for links and bulk connections. Windows are static: gRPC's estimate starts at 64 KiB and grows by pings, which would
// slow down the first seconds of every group. A link carries about three quarters of a window in each round trip: 1 Gbit/s at 50 ms. A
// window takes memory only while the reader lags behind.
const (
	streamWindow = 8 << 20
	connWindow   = 2 * streamWindow
	wireBuffer   = 512 << 10
	maxMessage   = 16 << 20 // maximum message size in bytes; also limits a segment plus its header
)

// connConfig describes a client connection.
type connConfig struct {
	addr    string
	timeout time.Duration // per connection attempt
	tls     *tls.Config
	bulk    bool      // use large buffers
	local   Transport // fastest transport allowed for a node on this host

	trustUser bool      // see ClientConfig
	log       *gate.Log // receives authentication failures; may be nil

	allRead *blobMeter // if not nil, the bytes that are read are added to it and to clientConn.read
}

// clientConn is a client connection that records why connecting failed, and can be closed immediately.
type clientConn struct {
	cc *grpc.ClientConn
	connConfig
	read atomic.Uint64 // see allRead

	mu      sync.Mutex
	closed  bool
	conn    net.Conn // the last one made
	lastErr error    // of the last attempt to connect; nil after a success
}

// newClientConn returns a connection. It connects on first use.
func newClientConn(c connConfig) *clientConn {
	conn := &clientConn{connConfig: c}
	creds := newCredentials(c.tls, c.local, c.trustUser, conn.failed)
	if c.allRead != nil {
		creds = meteredCredentials{creds, readMeter{bytes: &conn.read, total: c.allRead}}
	}
	options := []grpc.DialOption{
		grpc.WithContextDialer(conn.dial),
		grpc.WithTransportCredentials(creds),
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
	conn, err := net.Conn(nil), samehost.ErrNotLocal
	if c.local != TCP {
		conn, err = samehost.Dial(ctx, c.resolve(ctx, addr), c.trusts)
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

// resolve resolves a host name if a Unix socket would avoid TLS, since such sockets are named after the IP address.
func (c *clientConn) resolve(ctx context.Context, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if _, named := netip.ParseAddr(host); err != nil || named == nil || !c.trustUser {
		return addr
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return samehost.IsLocal(ip.Unmap()) }); err == nil && i >= 0 {
		return net.JoinHostPort(ips[i].Unmap().String(), port)
	}
	return addr
}

// trusts reports whether to use a peer's Unix socket instead of TCP. With trustUser the socket is not encrypted, so the peer
// must trust this process too. Root may call any user's nodes if it has no secret.
func (c *clientConn) trusts(p samehost.Peer) bool {
	self := os.Geteuid()
	if c.trustUser {
		return (p.UID == self || self == 0 && c.tls == nil) && p.SameContainer()
	}
	return p.UID == 0 || p.UID == self
}

// failed records why an established connection is unusable: a timeout, or an authentication failure, which is also logged.
func (c *clientConn) failed(err error) {
	late := timedOut(err)
	if !late {
		err = &authError{err}
	}
	c.mu.Lock()
	closed := c.closed
	if !closed {
		c.lastErr = err
	}
	c.mu.Unlock()
	if late || closed {
		return
	}
	c.log.Add("cannot connect to node", c.addr, err)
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

// isSameHost reports whether the last connection was to a node on this host.
func (c *clientConn) isSameHost() bool {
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
