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

// PartRequest names a part of a file of a data set, with at most Length bytes.
type PartRequest struct {
	Name   string
	Offset int64
	Length int // 0 means the whole file
}

// Limits for sending data. A node holds at most partCalls·MaxPart bytes for its callers, for at most partDeadline, and waits
// for a slow caller for at most partGrace if others are waiting. Whole files may be longer than MaxPart, since the node has
// them in memory anyway.
const (
	// MaxPart is the greatest length of a part.
	MaxPart      = 8 << 20
	partCalls    = 16
	partDeadline = 5 * time.Minute
	partGrace    = blobChunk / minBlobRate * time.Second
	maxPartName  = 256
)

// Part implements nodepb.NodeServer.
func (s *service) Part(m *nodepb.PartRequest, stream grpc.ServerStreamingServer[nodepb.Raw]) error {
	answer := s.server.cfg.Handlers.Part
	if answer == nil {
		return s.rejectStream(stream, errNoHandler)
	}
	r, err := partRequest(stream.Context(), m)
	if err != nil {
		return s.rejectStream(stream, err)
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
		return s.rejectStream(stream, err)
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
		return r, fmt.Errorf("a call for data needs a deadline within %v", partDeadline)
	case len(m.GetName()) > maxPartName || m.GetOffset() > math.MaxInt64 || m.GetLength() > MaxPart:
		return r, errors.New("malformed request for data")
	}
	return PartRequest{Name: m.GetName(), Offset: int64(m.GetOffset()), Length: int(m.GetLength())}, nil
}

// Part copies a part of the data of the node at addr, of at most limit bytes. The caller verifies it. If nothing arrives
// for the duration silence, that is a [Timeout]. fs.ErrNotExist means that the node does not have the data.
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

// dataCalls limits the number of calls that are answered with data at a time. If others are waiting, it closes the
// connections of callers that read too slowly, the slowest first. They may call again.
type dataCalls struct {
	permits   chan struct{} // holds one for each call that is being answered
	slowLimit time.Duration // for reading a chunk, while others wait

	mu      sync.Mutex
	callers map[*dataCaller]struct{}
}

// dataCaller is a caller that is being sent data.
type dataCaller struct {
	conn      net.Conn
	lastChunk atomic.Pointer[time.Time] // when it had read the last chunk, or had start
}

func newDataCalls(permits int, grace time.Duration) *dataCalls {
	return &dataCalls{permits: make(chan struct{}, permits), slowLimit: grace, callers: map[*dataCaller]struct{}{}}
}

// enter waits for a place; leave frees it.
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

// dropSlowest closes the connection of the caller with the longest time for its chunk, if that is above the limit.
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
