package bench

import (
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"
)

// Quantiles of a list of times, in microseconds.
type Quantiles struct {
	Median float64 `json:"median"`
	P10    float64 `json:"p10"`
	P90    float64 `json:"p90"`
}

// QuantilesOf returns the quantiles by nearest rank, 0 without times. It sorts times.
func QuantilesOf(times []time.Duration) Quantiles {
	if len(times) == 0 {
		return Quantiles{}
	}
	slices.Sort(times)
	sorted := make([]float64, len(times))
	for i, t := range times {
		sorted[i] = micros(t)
	}
	at := func(p float64) float64 { return stat.Quantile(p, stat.Empirical, sorted, nil) }
	return Quantiles{Median: at(0.5), P10: at(0.1), P90: at(0.9)}
}

// Mean returns the mean, 0 without times.
func Mean(times []time.Duration) (sum time.Duration) {
	for _, t := range times {
		sum += t
	}
	return sum / time.Duration(max(1, len(times)))
}

// AlgorithmBandwidth returns the size of the vector by the time of an all-reduce, in GB/s.
func AlgorithmBandwidth(bytes int64, took time.Duration) float64 {
	return ratio(float64(bytes)/1e9, took.Seconds())
}

// BusBandwidth returns the rate at which each rank of a ring must at least send and receive, in GB/s: 2(n−1)/n of the vector by the
// time. It can be compared with a link's rate for any number of ranks.
func BusBandwidth(bytes int64, took time.Duration, world int) float64 {
	return AlgorithmBandwidth(bytes, took) * 2 * float64(world-1) / float64(world)
}

// ratio returns a/b, 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}
