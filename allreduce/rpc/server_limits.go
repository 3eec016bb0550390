package rpc

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
)

// The time and memory that a slow or silent caller costs a node are bounded, whichever call it makes:
//
//	connecting      ConnectTimeout, with the TLS and HTTP/2 handshakes
//	idle            PingIdle, and a third of it to answer an HTTP/2 ping
//	requesting      AnswerTimeout to send the request, and maxMessage for its size
//	answering       AnswerTimeout, whatever the caller's deadline is; more for data, see Part
//	reading         AnswerTimeout for the next 32 KiB, or the connection is closed
//	a group's link  ends with the group, within GroupConfig.Linger after Close
//
// Unary calls have one AnswerTimeout in all. maxStreams bounds the calls of a connection whose responses have not been read yet.
const maxStreams = 128

// limits returns the server options for these bounds.
func (s *service) limits() []grpc.ServerOption {
	c := &s.server.cfg
	return []grpc.ServerOption{
		grpc.ConnectionTimeout(c.ConnectTimeout),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: c.PingIdle, Timeout: c.PingIdle / 3}),
		grpc.InTapHandle(func(ctx context.Context, info *tap.Info) (context.Context, error) {
			if !isUnary(info.FullMethodName) { // a stream may take as long as there are messages
				return ctx, nil
			}
			ctx, cancel := context.WithTimeout(ctx, c.AnswerTimeout)
			context.AfterFunc(ctx, cancel) // gRPC cancels the parent context with the call
			return ctx, nil
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			limit := c.AnswerTimeout
			switch info.FullMethod {
			case nodepb.Node_Ring_FullMethodName:
				return handle(srv, stream)
			case nodepb.Node_Part_FullMethodName:
				limit = partDeadline
			}
			ctx, cancel := context.WithTimeout(stream.Context(), limit)
			defer cancel()
			infoOf(ctx).written.blobs.Store(true)
			return handle(srv, &limitedStream{stream, ctx, c.AnswerTimeout})
		}),
	}
}

// isUnary reports whether a method has one request and one response.
func isUnary(method string) bool {
	return slices.ContainsFunc(nodepb.Node_ServiceDesc.Methods, func(m grpc.MethodDesc) bool {
		return method == "/"+nodepb.Node_ServiceDesc.ServiceName+"/"+m.MethodName
	})
}

// limitedStream is a stream with the server's own deadlines: one for the handler, and one for each message.
type limitedStream struct {
	grpc.ServerStream
	ctx   context.Context
	limit time.Duration // for a message to be received, or for the caller to read more of one
}

func (b *limitedStream) Context() context.Context { return b.ctx }

// RecvMsg implements grpc.ServerStream.
func (b *limitedStream) RecvMsg(m any) error {
	defer time.AfterFunc(b.limit, b.disconnect).Stop()
	return b.ServerStream.RecvMsg(m)
}

// SendMsg implements grpc.ServerStream. It returns when gRPC has room for the next message, or for a tracked message when
// gRPC has released it.
func (b *limitedStream) SendMsg(m any) error {
	defer afterStall(&infoOf(b.ctx).written.bytes, b.limit, b.disconnect)()
	if err := b.ServerStream.SendMsg(m); err != nil {
		return err
	}
	if m, ok := m.(*message); ok && m.released != nil {
		select {
		case <-m.released:
		case <-b.ServerStream.Context().Done(): // gRPC may keep the message then
			return status.FromContextError(b.ServerStream.Context().Err()).Err()
		}
	}
	return nil
}

func (b *limitedStream) disconnect() { infoOf(b.ctx).conn.Close() }
