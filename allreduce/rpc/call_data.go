package rpc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
)

// PartRequest identifies a byte range of a dataset file: at most Length bytes, starting at Offset.
type PartRequest struct {
	Name   string
	Offset int64
	Length int // 0 means the whole file
}

// Limits for sending data. A node holds at most partCalls·MaxPart bytes for its callers, for at most partDeadline, and waits
// for a slow caller for at most partGrace if others are waiting. Whole files may be longer than MaxPart, since the node has
// them in memory anyway.
const (
	// MaxPart is the maximum length of a part, in bytes.
	MaxPart      = 8 << 20
	partCalls    = 16
	partDeadline = 5 * time.Minute
	partGrace    = 4 * time.Second // a chunk at 1 Mbit/s
	maxPartName  = 16 << 10        // a request for the values of a feed lists up to 256 ranges in its name
)

// Part implements nodepb.NodeServer.
func (s *service) Part(m *nodepb.PartRequest, stream grpc.ServerStreamingServer[nodepb.Raw]) error {
	answer := s.server.cfg.Handlers.Part
	if answer == nil {
		return s.reject(stream.Context(), errNoHandler)
	}
	r, err := partRequest(stream.Context(), m)
	if err != nil {
		return s.reject(stream.Context(), err)
	}
	if err := s.server.parts.enter(stream.Context()); err != nil {
		return status.FromContextError(err).Err()
	}
	defer s.server.parts.leave()
	blob, err := answer(stream.Context(), r)
	if errors.Is(err, fs.ErrNotExist) {
		return status.Error(codes.NotFound, err.Error())
	}
	if err != nil {
		return s.reject(stream.Context(), err)
	}
	caller, done := s.server.parts.track(infoOf(stream.Context()).conn)
	defer done()
	return sendBlob(stream, caller, blob)
}

// partRequest reads a request and checks its limits.
func partRequest(ctx context.Context, m *nodepb.PartRequest) (r PartRequest, err error) {
	until, bounded := ctx.Deadline()
	switch {
	case !bounded || time.Until(until) > partDeadline:
		return r, fmt.Errorf("a data request needs a deadline within %v", partDeadline)
	case len(m.GetName()) > maxPartName || m.GetOffset() > math.MaxInt64 || m.GetLength() > MaxPart:
		return r, errors.New("malformed data request")
	}
	return PartRequest{Name: m.GetName(), Offset: int64(m.GetOffset()), Length: int(m.GetLength())}, nil
}

// Part reads part of a dataset file, at most limit bytes, from the node at addr. The caller must verify it. The call fails with
// wire.Timeout if no data arrives for the duration silence, and with fs.ErrNotExist if the node does not have the data.
func (c *Client) Part(ctx context.Context, addr string, r PartRequest, limit int64, silence time.Duration) ([]byte, error) {
	ctx, stop := context.WithTimeout(ctx, partDeadline-time.Second)
	defer stop()
	blob, _, err := c.copyBlob(ctx, blobCall{
		op: "part", addr: addr, silence: silence, maxBytes: limit,
		open: func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error) {
			return nodepb.NewNodeClient(p.cc).Part(ctx, &nodepb.PartRequest{Name: r.Name, Offset: uint64(r.Offset), Length: uint64(r.Length)})
		},
	})
	return blob, err
}

// dataCalls limits the number of data requests that are served concurrently. If others are waiting, it closes the
// connections of callers that read too slowly, the slowest first. They may call again.
type dataCalls struct {
	permits   chan struct{} // holds a token for each call being served
	slowLimit time.Duration // for reading a chunk, while others wait

	mu      sync.Mutex
	callers map[*dataCaller]struct{}
}

// dataCaller is a caller that is being sent data.
type dataCaller struct {
	conn      net.Conn
	lastChunk atomic.Pointer[time.Time] // when it read the last chunk, or when the transfer started
}

func newDataCalls(permits int, grace time.Duration) *dataCalls {
	return &dataCalls{permits: make(chan struct{}, permits), slowLimit: grace, callers: map[*dataCaller]struct{}{}}
}

// enter waits for a permit; leave releases it.
func (q *dataCalls) enter(ctx context.Context) (err error) {
	select {
	case q.permits <- struct{}{}:
		return nil
	default:
	}
	look := time.NewTicker(q.slowLimit / 4)
	defer look.Stop()
	for {
		select {
		case q.permits <- struct{}{}:
			return nil
		case now := <-look.C:
			q.dropSlowest(now)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (q *dataCalls) leave() { <-q.permits }

// track registers a caller until done is called.
func (q *dataCalls) track(conn net.Conn) (t *dataCaller, done func()) {
	t = &dataCaller{conn: conn}
	t.tookChunk()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.callers[t] = struct{}{}
	return t, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.callers, t)
	}
}

// tookChunk records that the caller has read a chunk.
func (t *dataCaller) tookChunk() {
	now := time.Now()
	t.lastChunk.Store(&now)
}

// dropSlowest closes the connection of the caller that has spent the longest on its chunk, if that exceeds the limit.
func (q *dataCalls) dropSlowest(now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var worst *dataCaller
	longest := q.slowLimit
	for t := range q.callers {
		if at := now.Sub(*t.lastChunk.Load()); at > longest {
			worst, longest = t, at
		}
	}
	if worst != nil {
		delete(q.callers, worst)
		worst.conn.Close()
	}
}
