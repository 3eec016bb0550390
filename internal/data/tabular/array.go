package tabular

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
)

// Array is the fitted preprocessing of samples that are arrays of numbers: what the training samples were like, and how
// they are normalized. Its values are in the units that the model's input has before normalization.
//
// Array is stored in checkpoints, and is public as dataset.Array.
type Array struct {
	// Features has one entry for each position on the last axis if the samples are normalized, and otherwise a single
	// entry for all values.
	Features []Feature `json:"features"`
	// LeastPeak is the smallest peak of a training sample that is not all zeros. A peak is the largest absolute value.
	LeastPeak float64 `json:"least_peak"`
	// Float64 says that a feature is too far from 0 for float32, so values are not rounded before they are normalized.
	Float64 bool `json:"float64,omitempty"`

	Classes int      `json:"classes,omitempty"` // 0 for regression
	Targets []Column `json:"targets,omitempty"` // regression targets, if they are normalized
}

// Feature describes the values at one position of the last axis. The model reads (value − Center) / Scale.
type Feature struct {
	Center float64 `json:"center"`
	Scale  float64 `json:"scale"`
	Low    float64 `json:"low"` // the range of the values in the training samples
	High   float64 `json:"high"`
}

// Normalizes reports whether Encode changes the values. a may be nil.
func (a *Array) Normalizes() bool {
	return a != nil && slices.ContainsFunc(a.Features, func(f Feature) bool { return f.Center != 0 || f.Scale != 1 })
}

// Encode normalizes a sample in place. It calls warn, unless that is nil, once if the sample is unlike the training
// samples. It does nothing if a is nil.
func (a *Array) Encode(x []float32, warn func(column.Warning)) error {
	if a == nil {
		return nil
	}
	return encodeArray(a, x, x, warn)
}

// Encode64 is like Encode, but fills dst from a sample that has not been rounded to float32. a may be nil.
func (a *Array) Encode64(dst []float32, x []float64, warn func(column.Warning)) error {
	if a != nil && a.Float64 {
		return encodeArray(a, dst, x, warn)
	}
	for i, v := range x {
		dst[i] = float32(v)
	}
	return a.Encode(dst, warn)
}

type float interface{ float32 | float64 }

// encodeArray fills dst with the normalized values of x, unless a does not normalize.
func encodeArray[T float](a *Array, dst []float32, x []T, warn func(column.Warning)) error {
	if len(x)%len(a.Features) != 0 {
		return fmt.Errorf("the sample has %d values, but the model normalizes %d features", len(x), len(a.Features))
	}
	if warn != nil {
		if doubt := checkArray(a, x); doubt != nil {
			warn(*doubt)
		}
	}
	if !a.Normalizes() {
		return nil
	}
	for i, v := range x {
		f := &a.Features[i%len(a.Features)]
		dst[i] = float32((float64(v) - f.Center) / f.Scale)
		if math.IsInf(float64(dst[i]), 0) {
			return fmt.Errorf("value %d is %v, which is out of range for float32 after normalization", i, v)
		}
	}
	return nil
}

// checkArray returns a warning if a value is far outside the range of its feature, as a table's encoder does. Values
// that were scaled down twice stay inside a range that includes 0, so it also applies that rule in reverse: it warns if
// every training sample is far outside the range that the peak of x spans.
func checkArray[T float](a *Array, x []T) *column.Warning {
	for k, f := range a.Features {
		seen := column.Range{Low: f.Low, High: f.High}
		for i := k; i < len(x); i += len(a.Features) {
			if seen.Far(float64(x[i])) {
				const text = "value %d is %.*g, far outside the range of the training samples, %.*g to %.*g"
				digits := 6
				if a.Float64 {
					digits = 15
				}
				return warning(column.OutOfRange, text, i, digits, x[i], digits, f.Low, digits, f.High)
			}
		}
	}
	peak := peakOf(x)
	if own := (column.Range{Low: -peak, High: peak}); peak > 0 && own.Far(a.LeastPeak) {
		const text = "the values are much smaller than in training: they reach %.3g, " +
			"but those of every training sample reach %.3g"
		return warning(column.OutOfRange, text, peak, a.LeastPeak)
	}
	return nil
}

// peakOf returns the largest absolute value.
func peakOf[T float](x []T) float64 {
	low, high := rangeOf(x)
	return max(-low, high)
}

// rangeOf returns the minimum and the maximum of finite values.
func rangeOf[T float](x []T) (float64, float64) {
	low, high := x[0], x[0]
	for _, v := range x {
		if v < low { // min and max are slower
			low = v
		} else if v > high {
			high = v
		}
	}
	return float64(low), float64(high)
}

// EncodeTargets fills dst with the regression targets y of a sample, if they are normalized. a may be nil.
func EncodeTargets(a *Array, dst []float32, y []float64) {
	if a == nil {
		return
	}
	for i, c := range a.Targets {
		dst[i] = float32((y[i] - c.Center) / c.Scale)
	}
}

// ValidateArray checks a decoded Array for samples with some number of values.
func ValidateArray(a *Array, values int) error {
	if len(a.Features) == 0 || values%len(a.Features) != 0 {
		return fmt.Errorf("%d features do not fit samples of %d values", len(a.Features), values)
	}
	if slices.ContainsFunc(a.Features, func(f Feature) bool { return f.Scale == 0 }) {
		return errors.New("a feature has the scale 0")
	}
	return ValidateColumns(a.Targets)
}

// An ArraySurvey fits an [Array] to the training samples.
type ArraySurvey struct {
	// Normalize and NormalizeTarget are "standard", "minmax", or "" for none.
	Normalize, NormalizeTarget string
	// LastAxis is the length of the last axis of a sample.
	LastAxis int

	// Unrounded says that the added values may have more digits than float32.
	Unrounded bool

	features, targets []column.Stats
	leastPeak         float64

	inputRanges, targetRanges []valueRange // of each feature and each target, with Unrounded
}

// A valueRange describes the values of a feature or a target.
type valueRange struct {
	low, high float64
	isRounded bool // float32 lacks one of the values
}

// addRanges adds rows of some width to the ranges of their columns, which it allocates if they are nil.
func addRanges(ranges []valueRange, width int, rows []float64) []valueRange {
	if ranges == nil {
		ranges = slices.Repeat([]valueRange{{low: math.Inf(1), high: math.Inf(-1)}}, width)
	}
	for i, v := range rows {
		r := &ranges[i%width]
		r.low, r.high, r.isRounded = min(r.low, v), max(r.high, v), r.isRounded || float64(float32(v)) != v
	}
	return ranges
}

// isLost reports whether float32 has only a few values in the range, which was divided by scale. A constant with
// rounding errors does not count.
func (r valueRange) isLost(scale float64) bool {
	const leastPeak, noise, fewSteps = 1000, 1e-13, 1e-6
	peak := max(-r.low, r.high)
	share := (r.high - r.low) / peak
	return r.isRounded && peak*math.Abs(scale) > leastPeak && share > noise && share < fewSteps
}

// CheckPrecision returns an error if a feature or a target is not normalized, and is lost in float32. The added
// inputs were divided by scale.
func (s *ArraySurvey) CheckPrecision(scale float64) error {
	const text = "%s %d has values from %.15g to %.15g, which float32 cannot tell apart (set %s)"
	for i, r := range s.inputRanges {
		if s.Normalize == "" && r.isLost(scale) {
			return fmt.Errorf(text, "feature", i, r.low*scale, r.high*scale, "normalize: standard, and no scale")
		}
	}
	for i, r := range s.targetRanges {
		if s.NormalizeTarget == "" && r.isLost(1) {
			return fmt.Errorf(text, "target", i, r.low, r.high, "normalize_target: standard")
		}
	}
	return nil
}

// Add adds a sample.
func (s *ArraySurvey) Add(x, y []float64) {
	if s.Unrounded {
		s.inputRanges = addRanges(s.inputRanges, s.LastAxis, x)
		s.targetRanges = addRanges(s.targetRanges, len(y), y)
	}
	low, high := rangeOf(x)
	low, high = float64(float32(low)), float64(float32(high))
	if peak := max(-low, high); peak > 0 && (s.leastPeak == 0 || peak < s.leastPeak) {
		s.leastPeak = peak
	}
	if s.Normalize == "" { // only the range is needed
		s.features = addValues(s.features, 1, []float64{low, high})
	} else {
		s.features = addValues(s.features, s.LastAxis, x)
	}
	if s.NormalizeTarget != "" {
		s.targets = addValues(s.targets, len(y), y)
	}
}

// addValues adds rows of some width to the statistics of their columns, which it allocates if they are nil.
func addValues(stats []column.Stats, width int, rows []float64) []column.Stats {
	if stats == nil {
		stats = make([]column.Stats, width)
	}
	for i, v := range rows {
		stats[i%width].Add(v)
	}
	return stats
}

// Fit returns the preprocessing of the added samples, without their classes. The targets are named y, or y[0], y[1] and
// so on, whatever the name of their array is.
func (s *ArraySurvey) Fit() *Array {
	a := &Array{LeastPeak: s.leastPeak}
	for i := range s.features {
		stats, c := &s.features[i], Column{Scale: 1}
		c.normalize(s.Normalize, stats)
		a.Features = append(a.Features, Feature{Center: c.Center, Scale: c.Scale, Low: stats.Low, High: stats.High})
		a.Float64 = a.Float64 || s.Unrounded && NeedsFloat64(&c) && s.inputRanges[i].isRounded
	}
	for i := range s.targets {
		c := Column{Name: "y", Scale: 1}
		if len(s.targets) > 1 {
			c.Name = fmt.Sprintf("y[%d]", i)
		}
		c.normalize(s.NormalizeTarget, &s.targets[i])
		a.Targets = append(a.Targets, c)
	}
	return a
}
