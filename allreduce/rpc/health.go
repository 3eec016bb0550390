package rpc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/internal/net/gate"
)

// HealthServer serves grpc.health.v1 on a separate port, so that a supervisor such as Kubernetes can probe it without a secret.
// It reports only whether each service is serving.
type HealthServer struct {
	healthpb.UnimplementedHealthServer
	serving map[string]func() bool
	grpc    *grpc.Server
	done    chan struct{} // closed when accepting has ended
}

const (
	healthConns    = 32               // a newer connection closes the oldest one
	healthIdle     = 30 * time.Second // after which an unused connection is closed
	healthInterval = time.Second      // how often Watch checks for a change
)

// ServeHealth starts serving on l, which the server closes. serving maps each service name to a function that reports whether
// it is serving; these functions must be safe for concurrent use and must not block.
func ServeHealth(l net.Listener, serving map[string]func() bool, log *slog.Logger) *HealthServer {
	s := &HealthServer{serving: serving, done: make(chan struct{}), grpc: grpc.NewServer(
		grpc.ConnectionTimeout(5*time.Second),
		grpc.MaxConcurrentStreams(4), grpc.MaxRecvMsgSize(1<<10), grpc.MaxHeaderListSize(8<<10),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: healthIdle, Time: healthIdle, Timeout: healthIdle / 3}),
		grpc.WaitForHandlers(true),
	)}
	healthpb.RegisterHealthServer(s.grpc, s)
	go func() {
		defer close(s.done)
		if err := s.grpc.Serve(gate.LimitListener(l, healthConns)); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			log.Error("no longer answering health checks", "addr", l.Addr(), "err", err)
		}
	}()
	return s
}

// Close closes the listener and all connections, and returns when every goroutine of the server has ended.
func (s *HealthServer) Close() {
	s.grpc.Stop()
	<-s.done
}

// Check implements grpc.health.v1.Health.
func (s *HealthServer) Check(_ context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	is := s.status(r.Service)
	if is == healthpb.HealthCheckResponse_SERVICE_UNKNOWN {
		return nil, status.Error(codes.NotFound, "unknown service")
	}
	return &healthpb.HealthCheckResponse{Status: is}, nil
}

// Watch implements grpc.health.v1.Health.
func (s *HealthServer) Watch(r *healthpb.HealthCheckRequest, stream grpc.ServerStreamingServer[healthpb.HealthCheckResponse]) error {
	look := time.NewTicker(healthInterval)
	defer look.Stop()
	for last := healthpb.HealthCheckResponse_UNKNOWN; ; {
		if is := s.status(r.Service); is != last {
			last = is
			if err := stream.Send(&healthpb.HealthCheckResponse{Status: is}); err != nil {
				return err
			}
		}
		select {
		case <-look.C:
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		}
	}
}

func (s *HealthServer) status(service string) healthpb.HealthCheckResponse_ServingStatus {
	serving, ok := s.serving[service]
	switch {
	case !ok:
		return healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	case serving():
		return healthpb.HealthCheckResponse_SERVING
	}
	return healthpb.HealthCheckResponse_NOT_SERVING
}
