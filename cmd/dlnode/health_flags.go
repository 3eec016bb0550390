package main

import (
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/train"
)

// healthFlags say where a node answers health checks.
type healthFlags struct{ addr string }

func (f *healthFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.addr, "health", "", "`host:port` for health checks (grpc.health.v1), which need no secret: \"live\" if the node works, \"ready\" if it trains with the others")
}

// serve starts serving health checks, if --health is set. The caller must call stop.
func (f *healthFlags) serve(log *slog.Logger) (h *train.Health, stop func(), err error) {
	if f.addr == "" {
		return nil, func() {}, nil
	}
	h, err = train.ServeHealth(f.addr, log)
	if errors.As(err, new(*train.ConfigError)) {
		return nil, nil, usage("--health: %w", err)
	}
	if err != nil {
		return nil, nil, err
	}
	log.Info("answering health checks", "addr", h.Addr())
	return h, h.Close, nil
}
