package rpc

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/tls"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// recordBuffer batches TLS records. A tls.Conn writes and reads each record of 16 KiB on its own, which would be a
// system call each, but gRPC writes up to wireBuffer at once. So all records of one such write are sent together, and
// as many as have arrived are read together.
//
//	gRPC ── Write, 512 KiB ──► tlsConn ──► tls.Conn ── 32 records ──► recordBuffer ── 512 KiB ──► socket
type recordBuffer struct {
	net.Conn
	in     []byte // read from the socket, and not yet by TLS
	ahead  []byte // memory for it; nil until a read shows that more than a record is waiting
	proved bool   // the peer is authenticated, so memory may be allocated for it

	writes  atomic.Int32 // calls of tlsConn.Write in progress
	closing atomic.Bool  // new ones fail

	mu        sync.Mutex
	buffering bool
	out       []byte
	err       error // of the socket; all later writes fail with it
}

// maxBuffered is the maximum size of the buffer: what gRPC writes at once, and what TLS adds. Once a connection
// needs more than smallBuffered, it gets memory for all of that.
const (
	maxBuffered   = wireBuffer + wireBuffer>>6
	smallBuffered = 32 << 10
)

// readAhead is how much is read from the socket at once.
const readAhead = 128 << 10

// Read implements net.Conn. Only one goroutine reads from a connection at a time.
func (r *recordBuffer) Read(b []byte) (n int, err error) {
	if len(r.in) == 0 {
		if r.ahead == nil || len(b) >= len(r.ahead) {
			n, err = r.Conn.Read(b)
			if r.proved && r.ahead == nil && n == len(b) && n >= 16<<10 {
				r.ahead = make([]byte, readAhead)
			}
			return n, err
		}
		if n, err = r.Conn.Read(r.ahead); n == 0 {
			return 0, err
		}
		r.in = r.ahead[:n] // an error comes again with the next read
	}
	n = copy(b, r.in)
	r.in = r.in[n:]
	return n, nil
}

// Write implements net.Conn.
func (r *recordBuffer) Write(b []byte) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return 0, r.err
	}
	if !r.buffering {
		n, r.err = r.Conn.Write(b)
		return n, r.err
	}
	if len(r.out)+len(b) > maxBuffered {
		r.flush()
		if r.err != nil {
			return 0, r.err
		}
	}
	if len(r.out)+len(b) > smallBuffered {
		r.out = slices.Grow(r.out, maxBuffered-len(r.out))
	}
	r.out = append(r.out, b...)
	return len(b), nil
}

// flush sends what is in the buffer.
func (r *recordBuffer) flush() {
	if r.err == nil && len(r.out) > 0 {
		_, r.err = r.Conn.Write(r.out)
	}
	r.out = r.out[:0]
}

// writeTogether calls do and sends everything it wrote in a single write.
func (r *recordBuffer) writeTogether(do func()) error {
	r.mu.Lock()
	r.buffering = true
	r.mu.Unlock()
	do()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.buffering = false
	r.flush()
	return r.err
}

// tlsConn is a TLS connection that writes to a recordBuffer, from one goroutine at a time.
type tlsConn struct {
	net.Conn
	out *recordBuffer
}

// Write implements net.Conn.
func (s tlsConn) Write(b []byte) (n int, err error) {
	r := s.out
	r.writes.Add(1)
	defer r.writes.Add(-1)
	if r.closing.Load() {
		return 0, net.ErrClosed
	}
	if flushed := r.writeTogether(func() { n, err = s.Conn.Write(b) }); err == nil {
		err = flushed
	}
	return n, err
}

// Close implements net.Conn. Like a tls.Conn, it sends a closing alert unless a write is in progress, which may be blocked. A
// tls.Conn alone does not know that the buffer is being sent.
func (s tlsConn) Close() error {
	s.out.closing.Store(true)
	if s.out.writes.Load() > 0 {
		return s.out.Conn.Close()
	}
	return s.Conn.Close()
}

// tlsCredentials are credentials that use tlsConn.
type tlsCredentials struct {
	credentials.TransportCredentials
}

func newTLSCredentials(config *tls.Config) tlsCredentials {
	config = config.Clone()
	config.DynamicRecordSizingDisabled = true // small records would help only a receiver that uses incomplete messages
	return tlsCredentials{credentials.NewTLS(config)}
}

// ClientHandshake implements credentials.TransportCredentials.
func (s tlsCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	r := &recordBuffer{Conn: raw}
	return r.wrap(s.TransportCredentials.ClientHandshake(ctx, authority, r))
}

// ServerHandshake implements credentials.TransportCredentials.
func (s tlsCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	r := &recordBuffer{Conn: raw}
	return r.wrap(s.TransportCredentials.ServerHandshake(r))
}

func (r *recordBuffer) wrap(conn net.Conn, info credentials.AuthInfo, err error) (net.Conn, credentials.AuthInfo, error) {
	if err != nil {
		return nil, nil, err
	}
	r.proved = true
	return tlsConn{conn, r}, info, nil
}

// Clone implements credentials.TransportCredentials.
func (s tlsCredentials) Clone() credentials.TransportCredentials {
	return tlsCredentials{s.TransportCredentials.Clone()}
}

// encryptionSpeed returns how many bytes per second this machine can encrypt and decrypt, infinity if it can't be measured.
var encryptionSpeed = sync.OnceValue(func() float64 {
	block, err := aes.NewCipher(make([]byte, 16))
	if err != nil {
		return math.Inf(1)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return math.Inf(1)
	}
	record, buf := make([]byte, 16<<10), make([]byte, 0, 17<<10)
	best := time.Duration(math.MaxInt64)
	for range 8 {
		start := time.Now()
		if _, err := aead.Open(record[:0], nil, aead.Seal(buf, nil, record, nil), nil); err != nil {
			return math.Inf(1)
		}
		best = min(best, time.Since(start))
	}
	return float64(len(record)) / max(best.Seconds(), 1e-9)
})
