package metrics

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/dlnode/dlnode/train"
)

// Config configures the metrics of a node.
type Config struct {
	// Status returns the node's status, or nil while it loads its data. It is called at each scrape.
	Status func(context.Context) (*train.Status, error)

	Live, Ready func() bool // results of the health checks; nil omits the metric

	Version string // of the program
	Kernels string // the compute kernels in use

	Log *slog.Logger // receives the errors of Status; optional
}

// NewHandler returns the handler of /metrics.
func NewHandler(cfg Config) http.Handler {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	r := prometheus.NewRegistry()
	r.MustRegister(
		&collector{cfg}, buildInfo(cfg),
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, // process metrics are useful even if the node doesn't answer
		ErrorLog:      slog.NewLogLogger(cfg.Log.Handler(), slog.LevelWarn),
	})
}

// buildInfo is 1, with facts about the program as labels.
func buildInfo(cfg Config) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "dlnode_build_info", Help: "Version of the program, and the compute kernels in use.",
		ConstLabels: prometheus.Labels{"version": cfg.Version, "kernels": cfg.Kernels},
	}, func() float64 { return 1 })
}
