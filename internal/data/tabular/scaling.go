package tabular

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
)

// This file has the normalizations of numeric features that need more than their survey.

// Robust is the normalization by the median and the interquartile range, which outliers do not change.
const Robust = "robust"

// UsesQuantiles reports whether a normalization is Robust, or builds on it.
func UsesQuantiles(how string) bool { return how == Robust || how == Asinh }

// normalizeFrom sets Center and Scale from some values of a feature, if it has Log1p or how uses quantiles. It changes
// the values.
func (c *Column) normalizeFrom(how string, values frequencies) {
	if !c.Log1p && !UsesQuantiles(how) || c.Period != 0 {
		return
	}
	if len(values) == 0 { // the sample has missed the few rows that have a value
		values = frequencies{{c.Seen.Low, 1}, {c.Seen.High, 1}}
	}
	low, high := c.Seen.Low, c.Seen.High
	if how == Asinh {
		c.Asinh, c.Limits = true, c.limitsOf(values)
		low, high = c.bounded(low), c.bounded(high)
		for i := range values {
			values[i].value = c.bounded(values[i].value)
		}
	}
	if c.Log1p {
		low, high = log1p(low), log1p(high)
		for i := range values {
			values[i].value = log1p(values[i].value)
		}
	}
	var stats column.Stats
	for _, f := range values {
		stats.AddCopies(f.value, f.rows)
	}
	stats.Low, stats.High = low, high
	if UsesQuantiles(how) {
		c.normalizeRobustly(values, &stats)
	} else {
		c.normalize(how, &stats)
	}
}

// normalizeRobustly centers a feature on its median, and divides it by its interquartile range. If the middle half of
// the values are equal, it divides by the standard deviation.
func (c *Column) normalizeRobustly(values frequencies, stats *column.Stats) {
	const smallest = 1e-30 // share of the whole range; a smaller scale could take values beyond float32
	c.normalize("standard", stats)
	c.Center = values.quantile(0.5) + 0 // the sign of a zero would depend on the order of the values
	if spread := values.quantile(0.75) - values.quantile(0.25); spread > smallest*(stats.High-stats.Low) {
		c.Scale = spread
	} else if c.Asinh {
		c.limitScale(values)
	}
}

// quantile returns a quantile of at least one number, interpolated linearly as in NumPy. It reorders the numbers.
func (all frequencies) quantile(q float64) float64 {
	position := float64(q * float64(all.rows()-1))
	below := math.Floor(position)
	low, high := all.at(int(below)), all.at(int(math.Ceil(position)))
	return low + float64((position-below)*(high-low))
}

// Continuous returns the indices of the continuous features among those of Columns. The result is not nil.
func Continuous(t *Transform) []int {
	var elements []string
	for _, shape := range t.Nested {
		elements = append(elements, shape.Elements()...)
	}
	isElement := match.Set(elements)
	indices, at := []int{}, 0
	for _, c := range t.Columns {
		if c.isContinuous() && !isElement[c.Name] {
			indices = append(indices, at)
		}
		at += max(1, len(c.Names))
	}
	return slices.Clip(indices)
}

// isContinuous reports whether a feature is a quantity, and not a category, a cycle or a flag. The ends of a flag are 1
// apart, and its median is at one of them or halfway.
func (c *Column) isContinuous() bool {
	if len(c.Names) > 0 || c.Period != 0 || c.Seen == nil {
		return false
	}
	above, width := c.Seen.Median-c.Seen.Low, c.Seen.High-c.Seen.Low
	isFlag := width == 1 && (above == 0 || above == 0.5 || above == 1)
	return width > 0 && !isFlag
}
