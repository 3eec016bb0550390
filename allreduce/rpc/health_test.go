package rpc

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// serveHealth answers for the service "live", which is serving while the result is true.
func serveHealth(t *testing.T) (addr string, live *atomic.Bool) {
	l := listen(t)
	live = new(atomic.Bool)
	s := ServeHealth(l, map[string]func() bool{"live": live.Load}, slog.New(slog.DiscardHandler))
	t.Cleanup(s.Close)
	return l.addr(), live
}

func healthClient(t *testing.T, addr string) healthpb.HealthClient {
	c, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return healthpb.NewHealthClient(c)
}

func TestHealthIsWhatTheFunctionsSay(t *testing.T) {
	t.Parallel()
	addr, live := serveHealth(t)
	c := healthClient(t, addr)
	for _, want := range []healthpb.HealthCheckResponse_ServingStatus{healthpb.HealthCheckResponse_NOT_SERVING, healthpb.HealthCheckResponse_SERVING} {
		live.Store(want == healthpb.HealthCheckResponse_SERVING)
		if r, err := c.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "live"}); err != nil || r.Status != want {
			t.Errorf("%v, %v; want %v", r, err, want)
		}
	}
	if _, err := c.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "other"}); status.Code(err) != codes.NotFound {
		t.Errorf("an unknown service: %v", err)
	}
}

func TestHealthIsWatched(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	addr, live := serveHealth(t)
	stream, err := healthClient(t, addr).Watch(t.Context(), &healthpb.HealthCheckRequest{Service: "live"})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []healthpb.HealthCheckResponse_ServingStatus{healthpb.HealthCheckResponse_NOT_SERVING, healthpb.HealthCheckResponse_SERVING} {
		if r, err := stream.Recv(); err != nil || r.Status != want {
			t.Fatalf("%v, %v; want %v", r, err, want)
		}
		live.Store(true)
	}
}

func TestSilentConnectionsDoNotKeepHealthChecksOut(t *testing.T) {
	t.Parallel()
	addr, live := serveHealth(t)
	live.Store(true)
	for range healthConns {
		silent, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second) // before the server closes the silent ones for their silence
	defer cancel()
	if r, err := healthClient(t, addr).Check(ctx, &healthpb.HealthCheckRequest{Service: "live"}); err != nil || r.Status != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("%v, %v", r, err)
	}
}
