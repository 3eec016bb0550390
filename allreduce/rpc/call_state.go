package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// pieceHead is the length of the header that precedes a piece's bytes: eight little-endian uint64.
const pieceHead = 8 * 8

func encodePieceHead(p wire.Piece) (b []byte) {
	took := uint64(p.Took) << 1
	if p.Packed {
		took |= 1
	}
	for _, v := range [...]uint64{p.Newest, p.First, p.Transition, p.Elements, p.Attempt, p.Lo, p.Hi, took} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func parsePiece(b []byte) wire.Piece {
	var v [pieceHead / 8]uint64
	for i := range v {
		v[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return wire.Piece{
		Newest: v[0], First: v[1], Transition: v[2], Elements: v[3], Attempt: v[4], Lo: v[5], Hi: v[6],
		Packed: v[7]&1 != 0, Took: time.Duration(v[7] >> 1), Bytes: b[pieceHead:],
	}
}

// Follow requests a piece of a state or log entry from the node at addr. The caller must verify it. The call fails with
// wire.Timeout if no data arrives for the duration silence. Follow requests packed elements if the recent throughput of the
// connection makes that worthwhile.
func (c *Client) Follow(ctx context.Context, addr string, r wire.FollowRequest, silence time.Duration) (wire.Piece, error) {
	var conn *pooledConn
	blob, took, err := c.copyBlob(ctx, blobCall{
		op: "follow", addr: addr, silence: silence, maxBytes: c.cfg.MaxBlobBytes, minRate: c.cfg.SlowestBlob,
		open: func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error) {
			conn = p
			return nodepb.NewNodeClient(p.cc).Follow(ctx, &nodepb.FollowRequest{
				Trajectory: r.Trajectory[:], From: r.From, At: r.At, Begin: r.Begin, State: r.State,
				Transition: r.Transition, Lo: r.Lo, Hi: r.Hi,
				Packed: p.packing.shouldPack(p.isSameHost() && (c.cfg.TLS == nil || c.cfg.TrustUser)), // as Group.shouldPack for frames
			})
		},
	})
	if err != nil {
		return wire.Piece{}, err
	}
	if len(blob) < pieceHead {
		return wire.Piece{}, &wire.Error{Op: "follow", Addr: addr, Kind: wire.Rejected, Message: fmt.Sprintf("truncated piece: got %d bytes, expected at least %d", len(blob), pieceHead)}
	}
	piece := parsePiece(blob)
	if r.Hi > r.Lo && len(piece.Bytes) > 0 {
		conn.packing.learn(piece, 4*(r.Hi-r.Lo), took)
	}
	return piece, nil
}

// piecePacking measures whether packing pieces is worthwhile on a connection.
type piecePacking struct {
	mu     sync.Mutex
	packer packer
	link   float64 // moving average in bytes per second; 0 if unknown
}

// shouldPack decides whether to request the next piece packed.
func (t *piecePacking) shouldPack(local bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.packer.frames++
	return !local && t.packer.pays(t.link)
}

// learn records the transfer time of a piece whose unpacked size is raw bytes.
func (t *piecePacking) learn(p wire.Piece, raw uint64, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	average(&t.link, float64(len(p.Bytes))/max(took.Seconds(), 1e-9))
	if p.Packed {
		t.packer.learn(float64(raw), float64(len(p.Bytes)), p.Took)
	}
}

// Follow implements nodepb.NodeServer.
func (s *service) Follow(m *nodepb.FollowRequest, stream grpc.ServerStreamingServer[nodepb.Raw]) error {
	r := wire.FollowRequest{
		From: m.GetFrom(), At: m.GetAt(), Begin: m.GetBegin(), State: m.GetState(),
		Transition: m.GetTransition(), Lo: m.GetLo(), Hi: m.GetHi(), Packed: m.GetPacked(),
	}
	if len(m.GetTrajectory()) != len(r.Trajectory) || r.Hi < r.Lo {
		return s.reject(stream.Context(), errors.New("malformed request"))
	}
	copy(r.Trajectory[:], m.GetTrajectory())
	if s.server.cfg.Handlers.Follow == nil {
		return s.reject(stream.Context(), errNoHandler)
	}
	p, err := s.server.cfg.Handlers.Follow(stream.Context(), r)
	if err != nil {
		return s.reject(stream.Context(), err)
	}
	return sendBlob(stream, nil, encodePieceHead(p), p.Bytes)
}
