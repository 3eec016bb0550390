package tensorboard

import (
	"math"

	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

// buckets is the number of intervals of equal width in a histogram, as in those of Keras.
const buckets = 30

// histogram is the distribution of v, without values that are not finite.
func histogram(tag string, v []float32) *eventpb.Value {
	lo, hi := math.Inf(1), math.Inf(-1)
	var n, sum, squares float64
	for _, x := range v {
		if x := float64(x); !math.IsNaN(x) && !math.IsInf(x, 0) {
			lo, hi = min(lo, x), max(hi, x)
			n, sum, squares = n+1, sum+x, squares+x*x
		}
	}
	if n == 0 {
		lo, hi = 0, 0
	}
	var counts, limits [buckets]float64
	scale := buckets / (hi - lo)
	if hi == lo {
		scale = 0
	}
	for _, x := range v {
		if i := (float64(x) - lo) * scale; i >= 0 && i <= buckets {
			counts[min(int(i), buckets-1)]++
		}
	}
	for i := range limits {
		limits[i] = lo + (hi-lo)*float64(i+1)/buckets
	}
	h := &eventpb.Histogram{
		Min: lo, Max: hi, Num: n, Sum: sum, SumSquares: squares,
		BucketLimit: limits[:], Bucket: counts[:],
	}
	return &eventpb.Value{Tag: []byte(tag), Histo: h}
}
