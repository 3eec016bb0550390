package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
)

// farEnd is the part of a worker that others use to measure their link to it: a socket that echoes or sends data, by the
// first byte received, and blobs.
type farEnd struct {
	l     net.Listener
	key   []byte // which callers must send first
	tasks sync.WaitGroup
	ctx   context.Context
	stop  context.CancelFunc

	mu   sync.Mutex
	blob []byte
}

// farAddr says how to call a farEnd. A worker reveals it only to its conductor, since raw connections have no other protection.
type farAddr struct {
	Addr string `json:"addr"`
	Key  []byte `json:"key"`
}

// keyBytes is the length of a key, and keyTimeout how long a caller may take to send it.
const (
	keyBytes   = 16
	keyTimeout = 5 * time.Second
)

// hasKey reports whether the caller of a raw connection sends a key.
func hasKey(c net.Conn, key []byte) bool {
	_ = c.SetReadDeadline(time.Now().Add(keyTimeout)) // an error appears in ReadFull
	sent := make([]byte, len(key))
	_, err := io.ReadFull(c, sent)
	return err == nil && subtle.ConstantTimeCompare(sent, key) == 1 && c.SetReadDeadline(time.Time{}) == nil
}

// First bytes after the key on a connection to a farEnd.
const (
	echoes = 'e' // returns each echoBytes
	pours  = 'p' // sends as much as is read
)

// echoBytes is the size of a message for round trips.
const echoBytes = 64

func listenFar(addr string) (*farEnd, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	f := &farEnd{l: l, key: make([]byte, keyBytes)}
	_, _ = rand.Read(f.key) // never fails
	f.ctx, f.stop = context.WithCancel(context.Background())
	f.tasks.Go(f.accept)
	return f, nil
}

func (f *farEnd) addr() farAddr { return farAddr{f.l.Addr().String(), f.key} }

func (f *farEnd) accept() {
	for {
		c, err := f.l.Accept()
		if err != nil {
			return // closed
		}
		f.tasks.Go(func() {
			defer c.Close()
			defer context.AfterFunc(f.ctx, func() { c.Close() })()
			if hasKey(c, f.key) {
				serveFar(c)
			}
		})
	}
}

// serveFar performs what the first byte requests, until the other end closes the connection.
func serveFar(c net.Conn) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c, first); err != nil {
		return
	}
	switch first[0] {
	case echoes:
		b := make([]byte, echoBytes)
		for {
			if _, err := io.ReadFull(c, b); err != nil {
				return
			}
			if _, err := c.Write(b); err != nil {
				return
			}
		}
	case pours:
		b := make([]byte, pieceBytes)
		for {
			if _, err := c.Write(b); err != nil {
				return
			}
		}
	}
}

// maxBlobBytes bounds the memory that requests can make a worker use.
const maxBlobBytes = 1 << 30

// fetch returns a blob whose size is the requested transition. A joining node copies a state by the same call.
func (f *farEnd) fetch(_ context.Context, r rpc.FetchRequest) ([]byte, error) {
	if r.Transition > maxBlobBytes {
		return nil, fmt.Errorf("a blob of %d bytes was requested, at most %d allowed", r.Transition, maxBlobBytes)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if uint64(len(f.blob)) < r.Transition {
		f.blob = make([]byte, r.Transition)
	}
	return f.blob[:r.Transition], nil
}

func (f *farEnd) close() {
	f.stop()
	f.l.Close()
	f.tasks.Wait()
}

// measureLink measures the link from a far end to this worker.
func measureLink(ctx context.Context, r *linkRequest, protection *tls.Config) (*linkReply, error) {
	if r.During <= 0 || r.During > time.Hour {
		return nil, fmt.Errorf("the link test duration must be greater than 0 and at most 1h, got %s", r.During)
	}
	var reply linkReply
	var err error
	each := r.During / 4
	if reply.TCPRoundTrips, err = rawRoundTrips(ctx, r.Raw, each); err != nil {
		return nil, fmt.Errorf("measuring TCP round trips to %s: %w", r.Raw.Addr, err)
	}
	client := rpc.NewClient(rpc.ClientConfig{MaxBlobBytes: maxBlobBytes, TLS: protection})
	defer client.Close()
	reply.GRPCRoundTrips, err = timed(each, func() error {
		_, err := client.Ping(ctx, r.Addr, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	if reply.TCPBytes, err = rawThroughput(ctx, r.Raw, each); err != nil {
		return nil, fmt.Errorf("measuring TCP throughput from %s: %w", r.Raw.Addr, err)
	}
	reply.GRPCBytes, err = fetchThroughput(ctx, client, r.Addr, reply.TCPBytes, each)
	return &reply, err
}

// warmTrips are the first calls, which are not counted.
const warmTrips = 20

// timed repeats f for a while and returns the time of each call.
func timed(during time.Duration, f func() error) (times []time.Duration, err error) {
	for range warmTrips {
		if err := f(); err != nil {
			return nil, err
		}
	}
	for start := time.Now(); len(times) < warmTrips || time.Since(start) < during && len(times) < 20000; {
		at := time.Now()
		if err := f(); err != nil {
			return nil, err
		}
		times = append(times, time.Since(at))
	}
	return times, nil
}

// dialFar connects to a far end until ctx ends, and sends the key and the first byte.
func dialFar(ctx context.Context, to farAddr, what byte) (c net.Conn, release func(), err error) {
	if c, err = (&net.Dialer{Timeout: setupTimeout}).DialContext(ctx, "tcp", to.Addr); err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	release = func() { stop(); c.Close() }
	if _, err := c.Write(append(bytes.Clone(to.Key), what)); err != nil {
		release()
		return nil, nil, err
	}
	return c, release, nil
}

func rawRoundTrips(ctx context.Context, addr farAddr, during time.Duration) ([]time.Duration, error) {
	c, release, err := dialFar(ctx, addr, echoes)
	if err != nil {
		return nil, err
	}
	defer release()
	b := make([]byte, echoBytes)
	return timed(during, func() error {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)+1)
		if _, err := c.Write(b); err != nil {
			return err
		}
		_, err := io.ReadFull(c, b)
		return err
	})
}

// rawThroughput returns the bytes per second from a far end. The first half of the time is not counted, since TCP needs it to find
// the link's rate.
func rawThroughput(ctx context.Context, addr farAddr, during time.Duration) (float64, error) {
	c, release, err := dialFar(ctx, addr, pours)
	if err != nil {
		return 0, err
	}
	defer release()
	if _, err := take(c, during/2); err != nil {
		return 0, err
	}
	return take(c, during/2)
}

// take reads for a while and returns the bytes per second.
func take(c net.Conn, during time.Duration) (perSecond float64, err error) {
	b := make([]byte, pieceBytes)
	start, bytes := time.Now(), 0
	for time.Since(start) < during {
		n, err := c.Read(b)
		if err != nil {
			return 0, err
		}
		bytes += n
	}
	return float64(bytes) / time.Since(start).Seconds(), nil
}

// fetchThroughput returns the bytes per second of copying blobs. The size of a blob is what TCP sends in a third of the time; the
// first one is not counted.
func fetchThroughput(ctx context.Context, client *rpc.Client, addr string, guess float64, during time.Duration) (float64, error) {
	size := uint64(min(max(guess*during.Seconds()/3, 1<<16), 64<<20))
	fetch := func() error {
		_, err := client.Fetch(ctx, addr, rpc.FetchRequest{Transition: size})
		return err
	}
	if err := fetch(); err != nil {
		return 0, err
	}
	start, bytes := time.Now(), uint64(0)
	for bytes == 0 || time.Since(start) < during/2 {
		if err := fetch(); err != nil {
			return 0, err
		}
		bytes += size
	}
	return float64(bytes) / time.Since(start).Seconds(), nil
}
