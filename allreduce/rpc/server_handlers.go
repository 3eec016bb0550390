package rpc

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/wire"
)

// service implements the generated interface for a Server. Every rejection carries this node's generation.
type service struct {
	nodepb.UnimplementedNodeServer
	server *Server
}

var errNoHandler = errors.New("this node has no handler for this call")

func (s *service) Deliver(ctx context.Context, m *nodepb.Envelope) (*nodepb.Answer, error) {
	e := wire.Envelope{From: m.GetFrom(), Payload: m.GetPayload()}
	if len(m.GetTrajectory()) != len(e.Trajectory) || len(m.GetView()) != len(e.View) {
		return nil, s.reject(ctx, errors.New("malformed envelope"))
	}
	copy(e.Trajectory[:], m.GetTrajectory())
	copy(e.View[:], m.GetView())
	if s.server.cfg.Handlers.Deliver == nil {
		return nil, s.reject(ctx, errNoHandler)
	}
	receipt, err := s.server.cfg.Handlers.Deliver(ctx, e)
	return &nodepb.Answer{Payload: receipt}, s.reject(ctx, err)
}

func (s *service) Ping(ctx context.Context, m *nodepb.PingRequest) (*nodepb.Answer, error) {
	if s.server.cfg.Handlers.Ping == nil {
		return nil, s.reject(ctx, errNoHandler)
	}
	payload, err := s.server.cfg.Handlers.Ping(ctx, m.GetIncarnation())
	return &nodepb.Answer{Payload: payload}, s.reject(ctx, err)
}

func (s *service) Describe(ctx context.Context, _ *nodepb.Empty) (*nodepb.Answer, error) {
	if s.server.cfg.Handlers.Describe == nil {
		return nil, s.reject(ctx, errNoHandler)
	}
	payload, err := s.server.cfg.Handlers.Describe(ctx)
	return &nodepb.Answer{Payload: payload}, s.reject(ctx, err)
}

func (s *service) Status(ctx context.Context, _ *nodepb.Empty) (*nodepb.Answer, error) {
	if s.server.cfg.Handlers.Status == nil {
		return nil, s.reject(ctx, errNoHandler)
	}
	page, err := s.server.cfg.Handlers.Status(ctx)
	return &nodepb.Answer{Payload: page}, s.reject(ctx, err)
}

func (s *service) Fetch(m *nodepb.FetchRequest, stream grpc.ServerStreamingServer[nodepb.Raw]) error {
	r := FetchRequest{Transition: m.GetTransition()}
	if len(m.GetView()) != len(r.View) {
		return s.reject(stream.Context(), errors.New("malformed request"))
	}
	copy(r.View[:], m.GetView())
	if s.server.cfg.Handlers.Fetch == nil {
		return s.reject(stream.Context(), errNoHandler)
	}
	blob, err := s.server.cfg.Handlers.Fetch(stream.Context(), r)
	if err != nil {
		return s.reject(stream.Context(), err)
	}
	return sendBlob(stream, nil, blob)
}

// Ring serves a link that another member has opened, until the group ends. If the group is not started here yet, it waits,
// since members learn of a view one after another.
func (s *service) Ring(stream grpc.BidiStreamingServer[nodepb.Raw, nodepb.Raw]) error {
	fence, from, err := caller(stream.Context())
	if err != nil {
		return s.reject(stream.Context(), err)
	}
	g, note := s.server.groups.wait(stream.Context(), fence, s.server.cfg.Stretch(s.server.cfg.GroupWait))
	if note != nil {
		return sendNote(stream, fence, *note)
	}
	if g == nil {
		return s.reject(stream.Context(), fmt.Errorf("this node has no all-reduce group for view %v", fence))
	}
	if err := g.serve(from, stream); err != nil {
		return s.reject(stream.Context(), err)
	}
	return nil
}

// caller returns the sender and the view of a link's stream.
func caller(ctx context.Context) (fence allreduce.Fence, from string, err error) {
	md, _ := metadata.FromIncomingContext(ctx)
	f, id := md.Get(fenceKey), md.Get(fromKey)
	if len(f) != 1 || len(f[0]) != len(fence) || len(id) != 1 {
		return fence, "", errors.New("the stream metadata is missing the view or the sender")
	}
	return allreduce.Fence([]byte(f[0])), id[0], nil
}

// sendNote sends a closing note to the node that has opened a stream.
func sendNote(stream grpc.ServerStream, fence allreduce.Fence, note allreduce.ClosingNote) error {
	return stream.SendMsg(newMessage(closingMessage(fence, note)))
}

// closingMessage returns the last message of a link.
func closingMessage(fence allreduce.Fence, note allreduce.ClosingNote) []byte {
	return allreduce.Frame{Fence: fence, Kind: allreduce.Closing, Payload: note.Append(nil)}.Append(make([]byte, messagePad))
}

// reject converts a handler's error to the final status of a call or stream; nil stays nil. The status is FailedPrecondition with the
// error's text, or that of a cancelled or late call.
func (s *service) reject(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	var generation uint64
	if s.server.cfg.Generation != nil {
		generation = s.server.cfg.Generation()
	}
	_ = grpc.SetTrailer(ctx, metadata.Pairs(generationKey, strconv.FormatUint(generation, 10))) // fails only if the call has ended
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.FailedPrecondition, err.Error())
}
