package rig

import (
	"fmt"
	"slices"
	"time"
)

// Number is a measured value, such as a time.Duration.
type Number interface{ ~int | ~int64 | ~float64 }

// Median returns the middle value or the mean of the middle two, and 0 if there are no values.
func Median[T Number](values []T) T {
	n := len(values)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// Quantile returns the q-th quantile by the nearest rank, and 0 if there are no values.
func Quantile[T Number](values []T, q float64) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := int(q*float64(len(sorted))+0.5) - 1
	return sorted[min(max(rank, 0), len(sorted)-1)]
}

// Summary formats the quantiles and the number of times.
func Summary(times []time.Duration) string {
	if len(times) == 0 {
		return "none"
	}
	return fmt.Sprintf("p50 %.0f ms, p99 %.0f ms, max %.0f ms (n = %d)",
		Millis(Quantile(times, 0.5)), Millis(Quantile(times, 0.99)), Millis(slices.Max(times)), len(times))
}

// Millis converts to milliseconds.
func Millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
