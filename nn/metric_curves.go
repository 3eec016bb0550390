package nn

import "math"

// The numbers of bins of a curve. Training has fewer, because it sums them in every step and keeps them in the state.
const (
	evaluationBins = 1 << 16
	trainingBins   = 1 << 11
)

// curve is the area under a curve that depends on the ranking of the probabilities. It counts the positive and the negative labels
// in each bin of probabilities: sums [bins, 2]. The area is exact if the probabilities within each bin are equal.
type curve struct {
	labels
	area func(sums []float64) float64
}

func (h *head) curve(area func(sums []float64) float64) Metric {
	l := h.positives()
	m := l.pooled(2*evaluationBins, curve{l, area})
	m.TrainWidth = 2 * trainingBins
	return m
}

func (h *head) auc() Metric {
	l := h.positives()
	if h.keras {
		return l.pooled(2*aucBuckets, kerasROC{l})
	}
	return h.curve(rocArea)
}

func (curve) maxMarks(outputs int) int { return outputs }

func (c curve) count(t *tally, p, y []float32) {
	bins := evaluationBins
	if t.train {
		bins = trainingBins
	}
	for j := range c.pairs(p) {
		v, label := c.pair(p, y, j)
		t.add(2*binOf(float64(v), bins)+int(hit(label == 0)), 1)
	}
}

func (c curve) value(sums []float64, _ float64) float64 { return c.area(sums) }

// binOf returns the bin of a probability. The bins are evenly spaced in the eighth root of the distance from 0 or 1, whichever is
// closer, so they also separate the small probabilities of a rare class. In evaluation, a bin is 0.02% of that distance at 0.5, and
// 0.13% at 1e-6. Square roots are correctly rounded on every processor. NaN is in the lowest bin.
func binOf(p float64, bins int) int {
	bin, half := 0, bins/2
	if distance := min(p, 1-p); distance > 0 {
		bin = min(int(math.Sqrt(math.Sqrt(math.Sqrt(2*distance)))*float64(half)), half-1)
	}
	if p > 0.5 {
		return bins - 1 - bin
	}
	return bin
}

// rocArea returns the probability that a positive ranks above a negative. A tie counts half.
func rocArea(sums []float64) float64 {
	var area, positives, negatives float64
	for i := len(sums) - 2; i >= 0; i -= 2 {
		area += float64(sums[i+1] * (positives + float64(sums[i]/2)))
		positives, negatives = positives+sums[i], negatives+sums[i+1]
	}
	return area / float64(positives*negatives)
}

// averagePrecision returns the mean, over all positives, of the precision at the highest threshold that includes the positive.
func averagePrecision(sums []float64) float64 {
	var area, positives, negatives float64
	for i := len(sums) - 2; i >= 0; i -= 2 {
		positives, negatives = positives+sums[i], negatives+sums[i+1]
		if sums[i] > 0 {
			area += float64(sums[i]*positives) / (positives + negatives)
		}
	}
	return area / positives
}
