package nn

import "math"

// Up to numerics version 3, and with Spec.Keras, auc has the 200 evenly spaced thresholds of Keras.

// aucBuckets is the number of intervals between the thresholds of Keras' AUC, of which
// there are 200 by default.
const aucBuckets = 199

// kerasROC counts the outputs between each threshold i/199 and the next: first those with a
// positive label, then the others: sums [2, aucBuckets]. It is Keras' AUC: all outputs of a
// sample count, labels other than 0 are positive, and straight lines join the points of the
// thresholds. NaN lies above no threshold.
type kerasROC struct{ labels }

func (kerasROC) maxMarks(outputs int) int { return min(2*aucBuckets, outputs) }

func (c kerasROC) count(t *tally, p, y []float32) {
	for j := range c.pairs(p) {
		v, label := c.pair(p, y, j)
		at := aucBucket(v)
		if label == 0 {
			at += aucBuckets
		}
		t.add(at, 1)
	}
}

// aucBucket computes in float32, like Keras: rounding the product decides on which side of
// a threshold an output lies.
func aucBucket(v float32) int {
	switch {
	case !(v > 0):
		return 0
	case v >= 1:
		return aucBuckets - 1
	}
	return int(math.Ceil(float64(float32(v*aucBuckets)))) - 1
}

// value is the area under the curve of the true positive rate against the false positive rate, from the highest threshold down.
func (kerasROC) value(sums []float64, _ float64) float64 {
	var area, above, negatives float64
	for i := aucBuckets - 1; i >= 0; i-- {
		positive, negative := sums[i], sums[aucBuckets+i]
		area += float64(negative * (above + float64(positive/2)))
		above += positive
		negatives += negative
	}
	return quotient(area, float64(above*negatives))
}
