package rpc

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// On a slow link, one message of a blob takes longer than any timeout. So both ends take the bytes of the connection
// for progress, and not its messages.

// readMeter is a connection that counts the bytes that it reads.
type readMeter struct {
	net.Conn
	bytes *atomic.Uint64 // of this connection
	total *blobMeter     // of all connections of a client
}

// blobMeter counts bytes only while a blob is awaited, since the keepalive pings of idle connections are no progress.
type blobMeter struct {
	calls atomic.Int32
	bytes atomic.Uint64
}

// Read implements net.Conn.
func (c readMeter) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(uint64(n))
	if c.total.calls.Load() > 0 {
		c.total.bytes.Add(uint64(n))
	}
	return n, err
}

// meteredCredentials are credentials whose client connections count the bytes that they read.
type meteredCredentials struct {
	credentials.TransportCredentials
	meter readMeter // without a connection
}

// ClientHandshake implements credentials.TransportCredentials.
func (c meteredCredentials) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	c.meter.Conn = conn
	return c.meter, info, nil
}

// writeMeter is a connection that counts the bytes that it writes, once it carries blobs.
type writeMeter struct {
	net.Conn
	blobs atomic.Bool // until it is set, writes are passed on whole, which is faster for the links of groups
	bytes atomic.Uint64
}

// meteredWrite is the most bytes of one write to the socket, which shows no progress before it is complete.
const meteredWrite = 32 << 10

// Write implements net.Conn.
func (c *writeMeter) Write(b []byte) (written int, err error) {
	if !c.blobs.Load() {
		return c.Conn.Write(b)
	}
	for part := range slices.Chunk(b, meteredWrite) {
		n, err := c.Conn.Write(part)
		written += n
		c.bytes.Add(uint64(n))
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// stallChecks is how often a counter is read within a time limit.
const stallChecks = 8

// afterStall calls do once a counter has not changed for the duration limit, unless stop is called before.
func afterStall(counter *atomic.Uint64, limit time.Duration, do func()) (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer // nil after stop
	seen, unchanged := counter.Load(), 0
	check := func() (stalled bool) {
		mu.Lock()
		defer mu.Unlock()
		unchanged++
		if now := counter.Load(); now != seen {
			seen, unchanged = now, 0
		}
		if timer != nil && unchanged < stallChecks {
			timer.Reset(limit / stallChecks)
		}
		return timer != nil && unchanged == stallChecks
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(limit/stallChecks, func() {
		if check() {
			do()
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}
