package metrics

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dlnode/dlnode/train"
)

// statusTimeout is less than the ten seconds that Prometheus waits for an answer.
const statusTimeout = 5 * time.Second

// collector implements prometheus.Collector.
type collector struct{ cfg Config }

// Describe implements prometheus.Collector.
func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, n := range numbers {
		to <- n.desc
	}
	for _, d := range []*prometheus.Desc{live, ready, state, scalar, stepDuration, savedAt, gpuUsed, gpuTotal} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
	defer cancel()
	s, err := c.cfg.Status(ctx)
	if err != nil {
		to <- prometheus.NewInvalidMetric(state, err)
	}
	r := newReport(s, to)
	r.health(live, c.cfg.Live)
	r.health(ready, c.cfg.Ready)
	if s != nil {
		r.status(s)
	}
}

// report sends the metrics of one scrape.
type report struct {
	to        chan<- prometheus.Metric
	run, node string // labels of all metrics; "" if they aren't known yet
}

func newReport(s *train.Status, to chan<- prometheus.Metric) report {
	r := report{to: to}
	if s != nil {
		r.run, r.node = label(runName(s)), label(s.Progress.Node)
	}
	return r
}

// label makes a text valid UTF-8. Prometheus rejects a whole scrape if a label is not.
func label(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// runName returns the job name followed by a prefix of the run fingerprint, since several runs can have the same job.
func runName(s *train.Status) string {
	if s.Trajectory == "" { // the node has no data yet
		return s.Job
	}
	return s.Job + "-" + s.Trajectory[:min(8, len(s.Trajectory))]
}

func (r report) send(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
	r.to <- prometheus.MustNewConstMetric(d, kind, value, append([]string{r.run, r.node}, labels...)...)
}

func (r report) health(d *prometheus.Desc, well func() bool) {
	if well != nil {
		r.send(d, prometheus.GaugeValue, truth(well()))
	}
}

func (r report) status(s *train.Status) {
	for _, name := range states {
		r.send(state, prometheus.GaugeValue, truth(s.State == name), name)
	}
	if s.State == "starting" { // nothing else is known
		return
	}
	for _, n := range numbers {
		r.send(n.desc, n.kind, n.of(s))
	}
	for _, v := range s.Progress.Values {
		r.send(scalar, prometheus.GaugeValue, float64(v.Value), label(v.Name))
	}
	if !s.SavedAt.IsZero() {
		r.send(savedAt, prometheus.GaugeValue, float64(s.SavedAt.UnixMilli())/1000)
	}
	if d := s.Device; d != nil && d.TotalBytes > 0 {
		r.send(gpuUsed, prometheus.GaugeValue, float64(d.UsedBytes), label(d.Name))
		r.send(gpuTotal, prometheus.GaugeValue, float64(d.TotalBytes), label(d.Name))
	}
	t := s.Totals
	r.phase(t, "data", t.Data)
	r.phase(t, "compute", t.Compute-t.Data)
	r.phase(t, "reduce", t.Reduce)
	r.phase(t, "update", t.Update)
}

// phase reports the total time of one phase of all steps.
func (r report) phase(t train.PhaseTotals, name string, millis float64) {
	r.to <- prometheus.MustNewConstSummary(stepDuration, t.Steps, millis/1000, nil, r.run, r.node, name)
}

func truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
