package bench

import (
	"bytes"
	"context"
	"crypto/subtle"
	"crypto/tls"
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
	f := &farEnd{l: l, key: randomBytes(keyBytes)}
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
	b := make([]byte, pieceBytes)
	_, err := io.ReadFull(c, b[:1])
	for what := b[0]; err == nil && (what == echoes || what == pours); {
		if what == echoes {
			b = b[:echoBytes]
			_, err = io.ReadFull(c, b)
		}
		if err == nil {
			_, err = c.Write(b)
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
func measureLink(ctx context.Context, r *linkRequest, protection *tls.Config) (*LinkResult, error) {
	if r.During <= 0 || r.During > time.Hour {
		return nil, fmt.Errorf("the link test duration must be greater than 0 and at most 1h, got %s", r.During)
	}
	var reply LinkResult
	var err error
	each := r.During / 4
	if reply.TCP, err = rawRoundTrips(ctx, r.Raw, each); err != nil {
		return nil, fmt.Errorf("measuring TCP round trips to %s: %w", r.Raw.Addr, err)
	}
	client := rpc.NewClient(rpc.ClientConfig{MaxBlobBytes: maxBlobBytes, TLS: protection})
	defer client.Close()
	reply.GRPC, err = timed(each, func() error {
		_, err := client.Ping(ctx, r.Addr, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	if reply.TCPBandwidth, err = rawThroughput(ctx, r.Raw, each); err != nil {
		return nil, fmt.Errorf("measuring TCP throughput from %s: %w", r.Raw.Addr, err)
	}
	reply.GRPCBandwidth, err = fetchThroughput(ctx, client, r.Addr, reply.TCPBandwidth, each)
	return &reply, err
}

// warmTrips are the first calls, which are not counted.
const warmTrips = 20

// timed repeats f for a while and returns the quantiles of its time.
func timed(during time.Duration, f func() error) (Quantiles, error) {
	var times []time.Duration
	for start := time.Now(); len(times) < 2*warmTrips || time.Since(start) < during && len(times) < warmTrips+20000; {
		at := time.Now()
		if err := f(); err != nil {
			return Quantiles{}, err
		}
		if times = append(times, time.Since(at)); len(times) == warmTrips {
			start = time.Now()
		}
	}
	return QuantilesOf(times[warmTrips:]), nil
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

func rawRoundTrips(ctx context.Context, addr farAddr, during time.Duration) (Quantiles, error) {
	c, release, err := dialFar(ctx, addr, echoes)
	if err != nil {
		return Quantiles{}, err
	}
	defer release()
	b := make([]byte, echoBytes)
	return timed(during, func() error {
		if _, err := c.Write(b); err != nil {
			return err
		}
		_, err := io.ReadFull(c, b)
		return err
	})
}

// throughput repeats receive, which returns a number of bytes, for a while and at least once. It returns the rate in GB/s.
func throughput(during time.Duration, receive func() (int, error)) (float64, error) {
	start, bytes := time.Now(), 0
	for bytes == 0 || time.Since(start) < during {
		n, err := receive()
		if err != nil {
			return 0, err
		}
		bytes += n
	}
	return AlgorithmBandwidth(int64(bytes), time.Since(start)), nil
}

// rawThroughput returns the rate from a far end. The first half of the time is not counted, since TCP needs it to find the link's rate.
func rawThroughput(ctx context.Context, addr farAddr, during time.Duration) (float64, error) {
	c, release, err := dialFar(ctx, addr, pours)
	if err != nil {
		return 0, err
	}
	defer release()
	b := make([]byte, pieceBytes)
	read := func() (int, error) { return c.Read(b) }
	if _, err := throughput(during/2, read); err != nil {
		return 0, err
	}
	return throughput(during/2, read)
}

// fetchThroughput returns the rate of copying blobs. The size of a blob is what TCP, at the rate tcp, sends in a third of the time; the
// first one is not counted.
func fetchThroughput(ctx context.Context, client *rpc.Client, addr string, tcp float64, during time.Duration) (float64, error) {
	size := int(min(max(tcp*1e9*during.Seconds()/3, 1<<16), 64<<20))
	fetch := func() (int, error) {
		_, err := client.Fetch(ctx, addr, rpc.FetchRequest{Transition: uint64(size)})
		return size, err
	}
	if _, err := fetch(); err != nil {
		return 0, err
	}
	return throughput(during/2, fetch)
}

// LinkResult has the measurements of the link from one worker to another.
type LinkResult struct {
	From string `json:"from"`
	To   string `json:"to"`

	// Round trips of a small message, in microseconds.
	TCP  Quantiles `json:"tcp_round_trip_us"`
	GRPC Quantiles `json:"grpc_round_trip_us"`

	// Throughput in GB/s.
	TCPBandwidth  float64 `json:"tcp_gb_s"`
	GRPCBandwidth float64 `json:"grpc_gb_s"` // of copying a state, as a joining node does
}

// LinkReport has the results for all links.
type LinkReport struct {
	When    time.Time    `json:"when"`
	Workers []Worker     `json:"workers"`
	Links   []LinkResult `json:"links"`
}

// fewWorkers is the greatest number of workers for which all pairs are measured.
const fewWorkers = 4

// Links measures the links between workers one at a time, in both directions: all pairs of a few workers, neighbors in a ring
// of many. Each takes about the time during.
func (c *Conductor) Links(ctx context.Context, during time.Duration, progress func(text string)) (*LinkReport, error) {
	r := &LinkReport{When: time.Now(), Workers: c.Workers}
	for _, p := range pairs(len(c.Workers)) {
		from, to := c.Workers[p[0]], c.Workers[p[1]]
		progress(from.Name + " to " + to.Name)
		link, err := ask[LinkResult](ctx, c, p[1], request{Link: &linkRequest{Addr: from.Addr, Raw: from.link, During: during}})
		if err != nil {
			return r, err
		}
		link.From, link.To = from.Name, to.Name
		r.Links = append(r.Links, link)
	}
	return r, nil
}

// pairs lists the links to measure, as sender and receiver.
func pairs(n int) (all [][2]int) {
	for i := range n {
		for j := i + 1; j < n; j++ {
			if n <= fewWorkers || j == i+1 || i == 0 && j == n-1 {
				all = append(all, [2]int{i, j}, [2]int{j, i})
			}
		}
	}
	return all
}

// Table returns a header and the results, formatted.
func (r *LinkReport) Table() [][]any {
	t := [][]any{{"from", "to", "TCP round trip", "p10–p90", "gRPC round trip", "p10–p90", "TCP", "gRPC", "of TCP"}}
	for _, l := range r.Links {
		t = append(t, []any{
			l.From, l.To, fixed(l.TCP.Median, 0) + " µs", fixed(l.TCP.P10, 0) + "–" + fixed(l.TCP.P90, 0), fixed(l.GRPC.Median, 0) + " µs", fixed(l.GRPC.P10, 0) + "–" + fixed(l.GRPC.P90, 0),
			fixed(8*l.TCPBandwidth, 2) + " Gbit/s", fixed(8*l.GRPCBandwidth, 2) + " Gbit/s", share(ratio(l.GRPCBandwidth, l.TCPBandwidth)),
		})
	}
	return t
}
