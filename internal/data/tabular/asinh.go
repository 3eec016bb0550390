package tabular

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// Asinh is the normalization that takes the inverse hyperbolic sine of the robust one. That is linear near the median
// and logarithmic far from it, so a long tail neither dominates the usual values nor is erased. It also sets Limits.
const Asinh = "asinh"

// asinh returns the inverse hyperbolic sine, with the same bits on every processor.
func asinh(v float64) float64 {
	return math.Copysign(fmath.Log(math.Abs(v)+math.Sqrt(float64(v*v)+1)), v)
}

// sinh is the inverse of asinh.
func sinh(v float64) float64 { return (fmath.Exp(v) - fmath.Exp(-v)) / 2 }

// limitsOf returns the limits of a feature, given some of its values, which it reorders. They enclose the training
// range without its isolated outliers: a few rows that lie many times as far from the median as all others.
func (c *Column) limitsOf(values frequencies) *[2]float64 {
	const (
		mostOutliers, rowsPerOutlier = 10, 100 // at each end
		isolation                    = 100     // the ratio of those distances
		margin                       = 0.25    // share of the range, over which a network still extrapolates well
	)
	last, median := values.rows()-1, values.quantile(0.5)
	few := min(1+last/rowsPerOutlier, mostOutliers, last/2)
	low, high := values.at(few), values.at(last-few)
	extremes := []float64{c.Seen.Low, c.Seen.High} // a sample may lack them
	for _, f := range values {
		if f.value < low || f.value > high {
			extremes = append(extremes, f.value)
		}
	}
	distance := func(v float64) float64 { return math.Abs(v - median) }
	slices.SortFunc(extremes, func(a, b float64) int { return cmp.Compare(distance(a), distance(b)) })
	for _, v := range extremes {
		if low < high && distance(v) > isolation*max(distance(low), distance(high)) {
			break
		}
		low, high = min(low, v), max(high, v)
	}
	room := float64(margin * (high - low))
	return &[2]float64{low - room + 0, high + room + 0} // the sign of a zero would depend on the order of the values
}

// widenLimits leaves room for the values of later rows. Some limit must remain, or a single absurd value would harm the
// model and the scores of its period.
func (c *Column) widenLimits() {
	const widths = 3 // at each end
	if c.Limits != nil {
		room := float64(widths * cmp.Or(c.Limits[1]-c.Limits[0], 1)) // a constant feature may begin to vary
		c.Limits = &[2]float64{c.Limits[0] - room, c.Limits[1] + room}
	}
}

// limitScale keeps the Scale of a mostly constant feature near the usual distance of its other values. A repeated
// placeholder, such as 999999999, is not isolated, and would inflate the standard deviation.
func (c *Column) limitScale(values frequencies) {
	const mostDistances, smallest = 10, 1e-30
	var distances frequencies
	for _, f := range values {
		if d := math.Abs(f.value - c.Center); d > smallest {
			distances = append(distances, frequency{d, f.rows})
		}
	}
	if distances != nil {
		c.Scale = min(c.Scale, mostDistances*distances.quantile(0.5))
	}
}

// Bounds returns the range to which the value of a feature is clamped. ok is false if that is every finite number.
func Bounds(c *Column) (low, high float64, ok bool) {
	low, high = -math.MaxFloat64, math.MaxFloat64
	if c.Limits != nil {
		low, high = c.Limits[0], c.Limits[1]
	}
	if c.Clamp {
		low, high = max(low, c.Seen.Low), min(high, c.Seen.High)
	}
	return low, high, c.Clamp || c.Limits != nil
}
