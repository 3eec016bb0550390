package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// ClientConfig configures a Client. The zero value is usable.
type ClientConfig struct {
	CallTimeout  time.Duration // per control call; an earlier context deadline applies, and for Ping and Deliver also a later one; 0 means 2 s
	DialTimeout  time.Duration // per connection attempt, which also ends with its calls; 0 means 30 s
	ChunkTimeout time.Duration // maximum wait for the next bytes of a blob; 0 means 10 s
	SlowestBlob  int64         // minimum transfer rate of a blob, in bytes per second; 0 means 1 KiB
	MaxBlobBytes int64         // larger blobs are rejected; 0 means 16 GiB
	TLS          *tls.Config   // nil means plain TCP

	// TrustUser skips TLS on Unix sockets to processes of the same user on this host, and uses such sockets for control calls
	// too. Without TLS, root may call the nodes of any user.
	TrustUser bool

	Log *slog.Logger // receives authentication failures; nil disables logging
}

// minBlobRate is the minimum transfer rate of a blob in bytes per second. It bounds the transfer time by the size.
const minBlobRate = 1 << 10

// FetchRequest identifies a state by its version and view.
type FetchRequest struct {
	View       allreduce.Fence
	Transition uint64
}

// Client calls other nodes by address (host:port). It is safe for concurrent use. Every call has a deadline, and
// every error is an *Error.
type Client struct {
	cfg      ClientConfig
	rejected *gate.Log

	received  atomic.Uint64 // blob bytes
	bulkBytes blobMeter     // see BulkBytes

	mu      sync.Mutex
	closed  bool
	conns   map[connKey]*pooledConn
	sweeper *time.Timer // calls sweep; nil unless that is due
}

// connKey identifies a connection: there is one for control calls and one for blobs per address.
type connKey struct {
	addr string
	bulk bool
}

// pooledConn is a connection with its users. A retired one is no longer in the map, and its last user closes it.
type pooledConn struct {
	*clientConn
	users   int
	retired bool
	worked  bool // a call has been answered on it
	used    time.Time
	packing piecePacking
}

// idleConnTimeout is the time after which an unused connection is closed. Nodes come and go, so addresses change.
const idleConnTimeout = 5 * time.Minute

// NewClient returns a Client. It connects on first use.
func NewClient(cfg ClientConfig) *Client {
	cfg.CallTimeout = cmp.Or(cfg.CallTimeout, 2*time.Second)
	cfg.DialTimeout = cmp.Or(cfg.DialTimeout, 30*time.Second)
	cfg.ChunkTimeout = cmp.Or(cfg.ChunkTimeout, 10*time.Second)
	cfg.SlowestBlob = cmp.Or(cfg.SlowestBlob, minBlobRate)
	cfg.MaxBlobBytes = cmp.Or(cfg.MaxBlobBytes, 16<<30)
	c := &Client{cfg: cfg, conns: map[connKey]*pooledConn{}}
	if cfg.Log != nil {
		c.rejected = gate.NewLog(cfg.Log)
	}
	return c
}

// Close closes all connections. Pending and later calls fail with Canceled.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.sweeper != nil {
		c.sweeper.Stop()
	}
	for key, p := range c.conns {
		delete(c.conns, key)
		p.close()
	}
}

// Deliver sends e to the node at addr and returns its receipt. It does not retry.
func (c *Client) Deliver(ctx context.Context, addr string, e wire.Envelope) ([]byte, error) {
	request := &nodepb.Envelope{Trajectory: e.Trajectory[:], View: e.View[:], From: e.From, Payload: e.Payload}
	return call(ctx, c, "deliver", addr, nodepb.NodeClient.Deliver, request)
}

// Ping checks that the node at addr is alive. The response does not wait for training. The node rejects the call if it is
// not the given incarnation; 0 means any. A deadline of ctx replaces CallTimeout, even if it is later, since the caller knows
// how long the node may take.
func (c *Client) Ping(ctx context.Context, addr string, incarnation uint64) ([]byte, error) {
	return call(ctx, c, "ping", addr, nodepb.NodeClient.Ping, &nodepb.PingRequest{Incarnation: incarnation})
}

// Describe returns the description of the job that the node at addr is training.
func (c *Client) Describe(ctx context.Context, addr string) ([]byte, error) {
	return call(ctx, c, "describe", addr, nodepb.NodeClient.Describe, &nodepb.Empty{})
}

// Status returns the status page of the node at addr, in JSON.
func (c *Client) Status(ctx context.Context, addr string) ([]byte, error) {
	return call(ctx, c, "status", addr, nodepb.NodeClient.Status, &nodepb.Empty{})
}

// call makes a control call. If it fails on a connection that has worked before, it is retried once on a new connection, since
// the peer may have restarted. Deliver is not idempotent and is never retried.
func call[Request any](
	ctx context.Context, c *Client, op, addr string,
	method func(nodepb.NodeClient, context.Context, Request, ...grpc.CallOption) (*nodepb.Answer, error), request Request,
) ([]byte, error) {
	if _, bounded := ctx.Deadline(); !bounded || op != "ping" && op != "deliver" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.CallTimeout)
		defer cancel()
	}
	for {
		p := c.acquire(connKey{addr, false})
		if p == nil {
			return nil, &wire.Error{Op: op, Addr: addr, Kind: wire.Canceled, Message: "the client is closed"}
		}
		var trailer metadata.MD
		reply, err := method(nodepb.NewNodeClient(p.cc), ctx, request, grpc.Trailer(&trailer))
		if err != nil {
			err = classify(op, addr, err, p.dialErr(), trailer)
		}
		worked := c.release(connKey{addr, false}, p, err)
		if wire.KindOf(err) != wire.Unreachable || !worked || op == "deliver" {
			return reply.GetPayload(), err
		}
	}
}

// Fetch transfers the state identified by r from the node at addr. The caller verifies it.
func (c *Client) Fetch(ctx context.Context, addr string, r FetchRequest) ([]byte, error) {
	blob, _, err := c.copyBlob(ctx, blobCall{
		op: "fetch", addr: addr, silence: c.cfg.ChunkTimeout, maxBytes: c.cfg.MaxBlobBytes, minRate: c.cfg.SlowestBlob,
		open: func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error) {
			return nodepb.NewNodeClient(p.cc).Fetch(ctx, &nodepb.FetchRequest{View: r.View[:], Transition: r.Transition})
		},
	})
	return blob, err
}

// acquire returns a connection for one call, nil if the Client is closed.
func (c *Client) acquire(key connKey) *pooledConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	p := c.conns[key]
	if p == nil {
		if c.sweeper == nil {
			c.sweeper = time.AfterFunc(idleConnTimeout, c.sweep)
		}
		p = &pooledConn{clientConn: newClientConn(c.connConfig(key))}
		c.conns[key] = p
	}
	p.users++
	return p
}

// connConfig returns the configuration of a connection. Control connections try a Unix socket only if it avoids TLS, since that
// costs an extra connection attempt.
func (c *Client) connConfig(key connKey) connConfig {
	l := connConfig{
		addr: key.addr, timeout: c.cfg.DialTimeout, tls: c.cfg.TLS, bulk: key.bulk, local: TCP, trustUser: c.cfg.TrustUser, log: c.rejected,
	}
	if key.bulk {
		l.allRead = &c.bulkBytes
	}
	if key.bulk || c.cfg.TrustUser {
		l.local = UnixSocket
	}
	return l
}

// release ends a call's use of p. After a failed connection or a timeout, the next call gets a new connection; other calls on
// p continue. It reports whether p had worked before.
func (c *Client) release(key connKey, p *pooledConn, err error) (worked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	worked = p.worked
	p.users--
	p.used = time.Now()
	switch wire.KindOf(err) {
	case wire.Unreachable, wire.Timeout, wire.Refused:
		c.retire(key, p)
	case wire.Canceled:
	default:
		p.worked = true
	}
	if p.retired && p.users == 0 {
		p.close()
	}
	return worked
}

// retire removes p from the map.
func (c *Client) retire(key connKey, p *pooledConn) {
	p.retired = true
	if c.conns[key] == p {
		delete(c.conns, key)
	}
}

// sweep closes connections that have been idle for idleConnTimeout. It repeats while any is left.
func (c *Client) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, p := range c.conns {
		if p.users == 0 && time.Since(p.used) > idleConnTimeout {
			c.retire(key, p)
			p.close()
		}
	}
	c.sweeper = nil
	if len(c.conns) > 0 {
		c.sweeper = time.AfterFunc(idleConnTimeout, c.sweep)
	}
}
