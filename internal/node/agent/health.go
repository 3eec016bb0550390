package agent

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
)

// StuckLimit is how long the event loop may stall before the node is no longer live. The loop runs twenty times a second; its longest
// iteration, an update of a large model on a busy machine, takes seconds.
const StuckLimit = 30 * time.Second

// Health reports a node's liveness and readiness to a supervisor such as Kubernetes. It also works while the node loads its data, and
// across all its incarnations. It is safe for concurrent use.
type Health struct {
	server *rpc.HealthServer
	addr   string
	began  time.Time
	turned atomic.Int64 // time of the last loop iteration, as a time.Duration since began; 0 while there is no loop
	member atomic.Bool  // see replica.Node.IsReady
	whole  atomic.Bool  // the node needs no other node for its data
}

// Services of grpc.health.v1. The empty name, which stands for the whole program, means ready.
const (
	serviceLive  = "live"
	serviceReady = "ready"
)

// NewHealth returns a Health for Config.Health.
func NewHealth() *Health { return &Health{began: time.Now()} }

// ServeHealth serves grpc.health.v1 at addr (host:port) until Close. Its services are "live" and "ready".
func ServeHealth(addr string, log *slog.Logger) (*Health, error) {
	at, err := anyAddr(cluster.Bracket(addr))
	if err != nil {
		return nil, &run.ConfigError{Err: fmt.Errorf("invalid address for health checks %q: expected host:port", addr)}
	}
	l, err := listenOn(at)
	if err != nil {
		return nil, fmt.Errorf("cannot serve health checks on %s: %w", at, err)
	}
	h := NewHealth()
	h.addr = l.Addr().String()
	h.server = rpc.ServeHealth(l, map[string]func() bool{serviceLive: h.Live, serviceReady: h.Ready, "": h.Ready}, log)
	return h, nil
}

// Addr returns the address at which health checks are served, or "" if h was created by NewHealth.
func (h *Health) Addr() string { return h.addr }

// Close stops the server that ServeHealth started.
func (h *Health) Close() {
	if h.server != nil {
		h.server.Close()
	}
}

// Live reports whether the node's event loop is running or has not started yet: loading data can take long.
func (h *Health) Live() bool { return h.blockedFor() < StuckLimit }

// blockedFor returns the time since the last iteration of the event loop, or 0 while there is no loop.
func (h *Health) blockedFor() time.Duration {
	if turned := h.turned.Load(); turned != 0 {
		return time.Since(h.began) - time.Duration(turned)
	}
	return 0
}

// Ready reports whether the node has completed its copies, and trains with the others, is on standby, or has the final state.
func (h *Health) Ready() bool { return h.member.Load() && h.Live() }

// Independent reports whether the node is ready, and could continue the run alone.
func (h *Health) Independent() bool { return h.Ready() && h.whole.Load() }

// turn is called by the loop after each event.
func (h *Health) turn(n *replica.Node, hasData bool) {
	h.turned.Store(int64(time.Since(h.began)))
	h.whole.Store(n.Ended() || hasData)
	h.member.Store(n.IsReady())
}

// loopEnded is called when the loop has ended; it keeps running while a node stays up after the run. The node remains ready during the
// shutdown, since saving the state can take long.
func (h *Health) loopEnded() { h.turned.Store(0) }

// gone is called when the node has stopped. It may start again.
func (h *Health) gone() { h.member.Store(false) }
