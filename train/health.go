package train

import (
	"cmp"
	"log/slog"

	"github.com/dlnode/dlnode/internal/node/agent"
)

// Health reports a node's liveness and readiness to a supervisor such as Kubernetes. Set it as [Config.Health]. It also works while the
// node loads its data, and is safe for concurrent use.
type Health struct {
	node *agent.Health
	zero agent.Health // stands in for node in the zero value
}

func (h *Health) get() *agent.Health { return cmp.Or(h.node, &h.zero) }

// NewHealth returns a Health without a server, for a program that answers health checks itself.
func NewHealth() *Health { return &Health{node: agent.NewHealth()} }

// ServeHealth returns a Health that serves the gRPC health checking protocol (grpc.health.v1) at addr (host:port), with the services
// "live" and "ready". Close it after [Run].
func ServeHealth(addr string, log *slog.Logger) (*Health, error) {
	h, err := agent.ServeHealth(addr, log)
	if err != nil {
		return nil, publicError(err)
	}
	return &Health{node: h}, nil
}

// Live reports whether the node's event loop has run within the last 30 seconds, or has not started yet.
func (h *Health) Live() bool { return h.get().Live() }

// Ready reports whether the node is live and is training, on standby, or serving the final state.
func (h *Health) Ready() bool { return h.get().Ready() }

// Addr returns the address at which health checks are served, or "" without a server.
func (h *Health) Addr() string { return h.get().Addr() }

// Close stops the server, if there is one.
func (h *Health) Close() { h.get().Close() }
