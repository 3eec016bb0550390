package main

import (
	"context"
	"net/http"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/observe/metrics"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/train"
)

// newMetrics returns the handler of /metrics of a node.
func newMetrics(n *web.Node, cfg *train.Config) http.Handler {
	return metrics.NewHandler(metrics.Config{
		Status: func(context.Context) (*train.Status, error) { return n.Status(), nil },
		Live:   cfg.Health.Live, Ready: cfg.Health.Ready, Version: release(), Kernels: kernel.Name(), Log: cfg.Log,
	})
}
