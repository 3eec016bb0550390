package nn

import (
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// kerasMetrics replace entries of metrics with [Spec.Keras]. They accept any loss. See also scoring.keras.
var kerasMetrics = map[string]metricKind{
	auc:             {make: (*head).auc},
	f1Score:         {fits: wantOneUnit, make: metrics[f1Micro].make},
	f1Macro:         {make: metrics[f1Macro].make},
	f1Micro:         {make: metrics[f1Micro].make},
	f1Weighted:      {make: metrics[f1Weighted].make},
	meanPercentage:  {fits: wantTargets, make: kerasPercentage},
	prAUC:           {make: kerasPRAUC},
	precision:       {make: metrics[precision].make},
	r2Score:         {fits: wantTargets, make: regression{width: 3, terms: r2Terms, score: kerasR2}.on},
	recall:          {make: metrics[recall].make},
	rootMeanSquared: {fits: wantTargets, make: kerasRootMeanSquared},
}

// kindOfMetric returns the definition of a metric that applies to the head.
func (h *head) kindOfMetric(metric string) metricKind {
	if kind, differs := kerasMetrics[MetricKind(metric)]; differs && h.followsKeras {
		return kind
	}
	return metrics[MetricKind(metric)]
}

func wantOneUnit(h *head) error {
	if h.units == 1 {
		return nil
	}
	return fmt.Errorf("has a value for each of the %d units in Keras: use %s, %s or %s",
		h.units, f1Macro, f1Micro, f1Weighted)
}

// kerasPercentage is the mean absolute error in percent of the target.
func kerasPercentage(h *head) Metric {
	terms := func(s TargetScale, p, y float64) [3]float64 {
		target := math.Abs(float64(y*s.Scale) + s.Center)
		return [3]float64{100 * math.Abs((p-y)*s.Scale) / max(target, kerasEpsilon)}
	}
	if h.scales != nil {
		score := func(_ TargetScale, sums []float64, n float64) float64 { return sums[0] / n }
		return regression{width: 1, terms: terms, score: score}.on(h)
	}
	return mean(func(p, y []float32) (sum float64) {
		for j, v := range y {
			sum += terms(TargetScale{Scale: 1}, float64(p[j]), float64(v))[0]
		}
		return sum / float64(len(y))
	})
}

// kerasR2 is 0 for constant labels, unless they are predicted exactly.
func kerasR2(s TargetScale, sums []float64, n float64) float64 {
	score := r2Of(s, sums, n)
	if math.IsNaN(score) && sums[0] > 0 {
		return 0
	}
	return score
}

// kerasRootMeanSquared is the root of the mean squared error of all targets.
func kerasRootMeanSquared(h *head) Metric {
	m := squaredErrors.on(h)
	m.counter = rootOf{m.counter}
	return m
}

// rootOf is the square root of another metric.
type rootOf struct{ counter }

func (r rootOf) value(sums []float64, samples float64) float64 {
	return math.Sqrt(r.counter.value(sums, samples))
}

func kerasPRAUC(h *head) Metric {
	l := h.positives()
	return l.pooled(2*aucBuckets, kerasPR{kerasROC{l}})
}

// kerasPR is the area under the precision-recall curve, from the counts of kerasROC. Between two thresholds, the true
// positives are linear in the predicted positives (Davis and Goadrich 2006).
type kerasPR struct{ kerasROC }

func (kerasPR) value(sums []float64, _ float64) float64 {
	var area, hits, predicted float64 // above the current bucket
	for i := aucBuckets - 1; i >= 0; i-- {
		positive, all := sums[i], sums[i]+sums[aucBuckets+i]
		slope := quotient(positive, all)
		integral := positive // of the precision over the predicted positives
		if predicted > 0 && positive > 0 {
			integral += float64((hits - float64(slope*predicted)) * fmath.Log(1+all/predicted))
		}
		area += float64(slope * integral)
		hits += positive
		predicted += all
	}
	return quotient(area, hits)
}
