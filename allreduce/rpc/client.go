package rpc

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/strangers"
)

// ClientConfig describes how a node calls others. The zero value is usable.
type ClientConfig struct {
	CallTimeout  time.Duration // of a control call; an earlier deadline of its context holds, and for a Ping also a later one; 0 means 2 s
	DialTimeout  time.Duration // of one attempt to connect; 0 means 1 s
	ChunkTimeout time.Duration // greatest pause before and between chunks of a blob; 0 means 10 s
	SlowestBlob  int64         // in bytes a second; a blob that arrives more slowly is given up; 0 means 128 KiB
	MaxBlobBytes int64         // larger blobs are refused; 0 means 16 GiB
	TLS          *tls.Config   // nil means plain TCP

	// TrustUser says that unix sockets of this user's processes on this machine need no TLS. Control calls try them, too. Without
	// TLS, root may call the nodes of every user.
	TrustUser bool

	Log *slog.Logger // of nodes that refuse this process, or that it refuses; nil means none
}

// withDefaults returns c with zeros replaced by the defaults.
func (c ClientConfig) withDefaults() ClientConfig {
	setDefault(&c.CallTimeout, 2*time.Second)
	setDefault(&c.DialTimeout, time.Second)
	setDefault(&c.ChunkTimeout, 10*time.Second)
	setDefault(&c.SlowestBlob, minBlobRate)
	setDefault(&c.MaxBlobBytes, 16<<30)
	return c
}

// minBlobRate is the least rate of a blob in bytes a second, that of a link of 1 Mbit/s. It bounds the time for a blob by its
// size.
const minBlobRate = 128 << 10

// setDefault sets a field that is zero.
func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Envelope is one message of the membership protocol.
type Envelope struct {
	Trajectory [32]byte
	View       allreduce.Fence // that the message is about; zero before the first
	From       string          // name of the sender
	Payload    []byte
}

// FetchRequest names a state by its version and view.
type FetchRequest struct {
	View       allreduce.Fence
	Transition uint64
}

// Client calls other nodes by address (host:port). It may be used by several goroutines. Every call has a deadline, and
// every error is an *Error.
type Client struct {
	cfg     ClientConfig
	refused *strangers.Log

	received atomic.Uint64 // of blobs, in bytes

	mu     sync.Mutex
	closed bool
	conns  map[connKey]*pooledConn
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

// unusedConns is the time after which an unused connection is closed. Nodes come and go, so addresses change.
const unusedConns = 5 * time.Minute

// NewClient returns a Client. It connects when it is used.
func NewClient(cfg ClientConfig) *Client {
	c := &Client{cfg: cfg.withDefaults(), conns: map[connKey]*pooledConn{}}
	if cfg.Log != nil {
		c.refused = strangers.NewLog(cfg.Log)
	}
	return c
}

// Close makes all calls, also later ones, fail with Canceled, and closes all connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for key, p := range c.conns {
		delete(c.conns, key)
		p.close()
	}
}

// Deliver sends e to the node at addr and returns its receipt. It does not retry.
func (c *Client) Deliver(ctx context.Context, addr string, e Envelope) ([]byte, error) {
	request := &nodepb.Envelope{Trajectory: e.Trajectory[:], View: e.View[:], From: e.From, Payload: e.Payload}
	var receipt []byte
	err := c.call(ctx, "deliver", addr, false, func(ctx context.Context, n nodepb.NodeClient, o ...grpc.CallOption) error {
		reply, err := n.Deliver(ctx, request, o...)
		receipt = reply.GetPayload()
		return err
	})
	return receipt, err
}

// Ping checks that the node at addr is alive. The answer does not depend on its training. The node rejects the call if it is
// not the given incarnation; 0 means any. A deadline of ctx replaces CallTimeout, even if it is later, since the caller knows
// how long the node may take.
func (c *Client) Ping(ctx context.Context, addr string, incarnation uint64) ([]byte, error) {
	var payload []byte
	err := c.call(ctx, "ping", addr, true, func(ctx context.Context, n nodepb.NodeClient, o ...grpc.CallOption) error {
		reply, err := n.Ping(ctx, &nodepb.PingRequest{Incarnation: incarnation}, o...)
		payload = reply.GetPayload()
		return err
	})
	return payload, err
}

// Describe returns the description of what the node at addr trains.
func (c *Client) Describe(ctx context.Context, addr string) ([]byte, error) {
	var payload []byte
	err := c.call(ctx, "describe", addr, true, func(ctx context.Context, n nodepb.NodeClient, o ...grpc.CallOption) error {
		reply, err := n.Describe(ctx, &nodepb.DescribeRequest{}, o...)
		payload = reply.GetPayload()
		return err
	})
	return payload, err
}

// Status returns the status page of the node at addr, in JSON.
func (c *Client) Status(ctx context.Context, addr string) ([]byte, error) {
	var page []byte
	err := c.call(ctx, "status", addr, true, func(ctx context.Context, n nodepb.NodeClient, o ...grpc.CallOption) error {
		reply, err := n.Status(ctx, &nodepb.StatusRequest{}, o...)
		page = reply.GetJson()
		return err
	})
	return page, err
}

// call makes a control call. If it is repeatable and fails on a connection that has worked before, it is repeated once on a
// new one, since the peer may have restarted.
func (c *Client) call(
	ctx context.Context, op, addr string, repeatable bool,
	do func(context.Context, nodepb.NodeClient, ...grpc.CallOption) error,
) error {
	if _, bounded := ctx.Deadline(); !bounded || op != "ping" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.CallTimeout)
		defer cancel()
	}
	for {
		p := c.acquire(connKey{addr, false})
		if p == nil {
			return &Error{Op: op, Addr: addr, Kind: Canceled, Message: "the client is closed"}
		}
		var trailer metadata.MD
		err := do(ctx, nodepb.NewNodeClient(p.cc), grpc.Trailer(&trailer))
		if err != nil {
			err = classify(op, addr, err, p.dialErr(), trailer)
		}
		worked := c.release(connKey{addr, false}, p, err)
		if KindOf(err) != Unreachable || !worked || !repeatable {
			return err
		}
	}
}

// Fetch copies the blob for r from the node at addr. The caller verifies it.
func (c *Client) Fetch(ctx context.Context, addr string, r FetchRequest) ([]byte, error) {
	blob, _, err := c.copyBlob(ctx, blobCall{
		op: "fetch", addr: addr, silence: c.cfg.ChunkTimeout, maxBytes: c.cfg.MaxBlobBytes, minRate: c.cfg.SlowestBlob,
		open: func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error) {
			return nodepb.NewNodeClient(p.cc).Fetch(ctx, &nodepb.FetchRequest{View: r.View[:], Transition: r.Transition})
		},
	})
	return blob, err
}

// blobCall is a call that is answered with a blob.
type blobCall struct {
	op, addr string
	silence  time.Duration // greatest pause before and between chunks
	maxBytes int64
	minRate  int64 // in bytes a second, apart from ChunkTimeout; 0 means no limit
	open     func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error)
}

// copyBlob copies a blob on the connection for blobs. took is the time from its head to its end.
func (c *Client) copyBlob(ctx context.Context, b blobCall) (blob []byte, took time.Duration, err error) {
	key := connKey{b.addr, true}
	p := c.acquire(key)
	if p == nil {
		return nil, 0, &Error{Op: b.op, Addr: b.addr, Kind: Canceled, Message: "the client is closed"}
	}
	blob, took, err = c.receive(ctx, p, b)
	c.release(key, p, err)
	return blob, took, err
}

func (c *Client) receive(ctx context.Context, p *pooledConn, b blobCall) (blob []byte, took time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	giveUp := func(after time.Duration, why string) *time.Timer {
		return time.AfterFunc(after, func() { cancel(&Error{Op: b.op, Addr: b.addr, Kind: Timeout, Message: why}) })
	}
	silence := giveUp(b.silence, "no data for "+brief(b.silence))
	defer silence.Stop()
	stream, err := b.open(ctx, p)
	if err != nil {
		return nil, 0, blobError(ctx, b, err, p.dialErr(), nil)
	}
	var whole *time.Timer
	var begun time.Time
	blob, err = receiveBlob(stream, b.maxBytes, func(size int64, chunk int) {
		if begun.IsZero() {
			begun = time.Now()
		}
		if whole == nil && b.minRate > 0 {
			limit := c.cfg.ChunkTimeout + time.Duration(float64(size)/float64(b.minRate)*float64(time.Second))
			whole = giveUp(limit, fmt.Sprintf("%d bytes have not arrived within %s", size, brief(limit)))
		}
		silence.Reset(b.silence)
		c.received.Add(uint64(chunk))
	})
	if whole != nil {
		whole.Stop()
	}
	if err != nil {
		return nil, 0, blobError(ctx, b, err, p.dialErr(), stream.Trailer())
	}
	return blob, time.Since(begun), nil
}

// Received returns the number of bytes of blobs received so far.
func (c *Client) Received() uint64 { return c.received.Load() }

// receiveBlob reads a stream to its end. progress is called with the announced size and the length of each chunk. Another
// size than the announced one is an error.
func receiveBlob(stream grpc.ClientStream, limit int64, progress func(size int64, chunk int)) ([]byte, error) {
	head, err := stream.Header()
	if err != nil {
		return nil, err
	}
	size, announced := blobSize(head)
	if announced && size > limit {
		return nil, status.Errorf(codes.FailedPrecondition, "the blob has %d bytes, at most %d allowed", size, limit)
	}
	progress(size, 0)
	blob := make([]byte, 0, min(size, 64<<20))
	for {
		var m message
		if err := stream.RecvMsg(&m); err == io.EOF && announced && int64(len(blob)) == size {
			return blob, nil
		} else if err == io.EOF {
			return nil, status.Errorf(codes.DataLoss, "the blob has %d bytes, but ended after %d", size, len(blob))
		} else if err != nil {
			return nil, err
		}
		progress(size, m.buf.Len())
		blob = append(blob, m.buf.ReadOnlyData()...)
		m.buf.Free()
		if int64(len(blob)) > size {
			return nil, status.Errorf(codes.DataLoss, "the blob has %d bytes, but %d were received", size, len(blob))
		}
	}
}

// blobSize returns the announced size of a blob. There is none if the node has refused.
func blobSize(head metadata.MD) (size int64, ok bool) {
	v := head.Get(sizeKey)
	if len(v) != 1 {
		return 0, false
	}
	size, err := strconv.ParseInt(v[0], 10, 64)
	return max(size, 0), err == nil && size >= 0
}

// blobError classifies err, unless receive itself has cancelled the call with an error.
func blobError(ctx context.Context, b blobCall, err, dialErr error, trailer metadata.MD) error {
	if cause, ok := context.Cause(ctx).(*Error); ok {
		return cause
	}
	if st, ok := status.FromError(err); ok && st.Code() == codes.NotFound {
		return fmt.Errorf("rpc: %s %s: %s: %w", b.op, b.addr, st.Message(), fs.ErrNotExist)
	}
	return classify(b.op, b.addr, err, dialErr, trailer)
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
		c.sweep()
		p = &pooledConn{clientConn: newClientConn(c.connConfig(key))}
		c.conns[key] = p
	}
	p.users++
	return p
}

// connConfig returns the configuration of a connection. Those for control calls try a unix socket only if that saves TLS, since it
// takes an attempt.
func (c *Client) connConfig(key connKey) connConfig {
	l := connConfig{
		addr: key.addr, timeout: c.cfg.DialTimeout, tls: c.cfg.TLS, bulk: key.bulk, local: TCP, trustUser: c.cfg.TrustUser, log: c.refused,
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
	switch KindOf(err) {
	case Unreachable, Timeout, Refused:
		c.retire(key, p)
	case Canceled:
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

// sweep closes connections that were unused for long.
func (c *Client) sweep() {
	for key, p := range c.conns {
		if p.users == 0 && time.Since(p.used) > unusedConns {
			c.retire(key, p)
			p.close()
		}
	}
}
