package nn

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// The metrics that may have an argument, as in recall(0.3).
var (
	metricsWithThreshold = []string{binaryAccuracy, f1Score, f1Macro, f1Micro, f1Weighted, precision, recall}
	metricsWithK         = []string{sparseTopK, topK}
)

// MetricKind returns the name of a metric without its argument: recall for recall(0.3).
func MetricKind(metric string) string {
	if _, registered := metrics[metric]; registered {
		return metric
	}
	kind, _, _ := strings.Cut(metric, "(")
	return kind
}

// metricArgument returns the argument of a metric, which is NaN if it is malformed.
func metricArgument(metric string) (value float64, given bool) {
	text, given := strings.CutPrefix(metric, MetricKind(metric)+"(")
	text, closed := strings.CutSuffix(text, ")")
	value, err := strconv.ParseFloat(text, 64)
	if err != nil || !closed {
		return math.NaN(), given
	}
	return value, given
}

// CheckMetricArgument checks the argument of a metric, if it has one. path names the field in the error.
func CheckMetricArgument(path, metric string) error {
	kind := MetricKind(metric)
	switch v, given := metricArgument(metric); {
	case !given:
		return nil
	case slices.Contains(metricsWithThreshold, kind):
		return field.Check(v >= 0 && v <= 1, path, metric, "a threshold from 0 to 1, as in %s(0.3)", kind)
	case slices.Contains(metricsWithK, kind):
		ok := v >= 1 && v <= maxUnits && v == math.Trunc(v)
		return field.Check(ok, path, metric, "a number of classes of at least 1, as in %s(3)", kind)
	}
	return field.Check(false, path, metric, "%s, which has no argument", kind)
}

// withArgumentOf returns a copy of the head that scores by the argument of a valid metric.
func (h head) withArgumentOf(metric string) *head {
	switch v, given := metricArgument(metric); {
	case !given:
	case slices.Contains(metricsWithK, MetricKind(metric)):
		h.topK = int(v)
	default:
		h.ownThreshold = true
		h.decision.Threshold = max(v, math.SmallestNonzeroFloat64) // 0 would mean the default, and this rounds to 0
	}
	return &h
}
