package agent

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// StuckLimit is the time after which a node whose loop does not turn is no longer live. The loop turns twenty times a second; the
// longest it takes is an update of a large model on a busy machine, seconds.
const StuckLimit = 30 * time.Second

// Health says whether a node is live and ready, to a supervisor such as Kubernetes that restarts it otherwise. It answers while
// the node still loads its data, and through all its incarnations. A nil *Health learns nothing.
type Health struct {
	server *rpc.HealthServer
	addr   string
	began  time.Time
	turned atomic.Int64 // when the loop has turned last, as time.Duration since began; 0 while there is no loop
	member atomic.Bool  // the node trains with the others, is on standby, or has the final state
}

// Services of grpc.health.v1. The empty name, which asks for the program as a whole, means ready.
const (
	serviceLive  = "live"
	serviceReady = "ready"
)

// NewHealth returns a Health for a node whose Config gets it.
func NewHealth() *Health { return &Health{began: time.Now()} }

// ServeHealth answers grpc.health.v1 at addr, host:port, until Close. Its services are live and ready.
func ServeHealth(addr string, log *slog.Logger) (*Health, error) {
	at, err := anyAddr(cluster.Bracket(addr))
	if err != nil {
		return nil, &ConfigError{fmt.Errorf("address for health checks %q: want host:port", addr)}
	}
	l, err := listenOn(at)
	if err != nil {
		return nil, fmt.Errorf("health checks cannot be answered on %s: %w", at, err)
	}
	h := NewHealth()
	h.addr = l.Addr().String()
	h.server = rpc.ServeHealth(l, map[string]func() bool{serviceLive: h.Live, serviceReady: h.Ready, "": h.Ready}, log)
	return h, nil
}

// Addr returns the address at which health checks are answered. It is empty if NewHealth has made h.
func (h *Health) Addr() string { return h.addr }

// Close ends the answers of ServeHealth.
func (h *Health) Close() {
	if h.server != nil {
		h.server.Close()
	}
}

// Live reports whether the node's loop turns, or has not begun: loading data may take long.
func (h *Health) Live() bool {
	turned := h.turned.Load()
	return turned == 0 || time.Since(h.began)-time.Duration(turned) < StuckLimit
}

// Ready reports whether the node trains with the others, is on standby, or has the final state.
func (h *Health) Ready() bool { return h.member.Load() && h.Live() }

// turn is called by the loop after each event.
func (h *Health) turn(n *replica.Node) {
	if h == nil {
		return
	}
	h.turned.Store(int64(time.Since(h.began)))
	state := stateName(n)
	h.member.Store(state != "waiting" && state != "copying")
}

// loopEnded is called when the loop has ended, which is not so while a node stays after the end of the run. What follows, such as
// saving the state, may take long, and the node keeps ready meanwhile.
func (h *Health) loopEnded() {
	if h != nil {
		h.turned.Store(0)
	}
}

// gone is called when the node has stopped. It may start again.
func (h *Health) gone() {
	if h != nil {
		h.member.Store(false)
	}
}
