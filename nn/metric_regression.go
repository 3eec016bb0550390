package nn

import (
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// TargetScale describes one numeric target for the regression metrics.
type TargetScale struct {
	// A label y is y·Scale + Center in the units of the target. Scale must not be 0.
	Center, Scale float64
	// Typical and Spread are rough estimates of the labels' mean and standard deviation, or 0. They keep the sums of r2_score
	// accurate for labels that are not standardized.
	Typical, Spread float64
	// Log is set if y·Scale + Center is the natural logarithm of the target.
	Log bool
}

// linear converts a label or a prediction to a value that is linear in the target, with the scale of linearScale.
func (s TargetScale) linear(y float32) float64 {
	const largest = 30 // exponent; the squared error of a wild prediction must stay finite in float32
	if !s.Log {
		return float64(y)
	}
	return fmath.Exp(min(float64(float64(y)*s.Scale), largest))
}

// linearScale describes the results of linear. The unit of a logarithmic target is its geometric mean.
func (s TargetScale) linearScale() TargetScale {
	if !s.Log {
		return s
	}
	return TargetScale{Scale: fmath.Exp(s.Center), Typical: 1}
}

// regression is a metric that is computed for each target and then averaged, as in scikit-learn: sums [targets, width].
type regression struct {
	width int
	terms func(s TargetScale, p, y float64) [3]float64 // of one sample; the first width are summed
	score func(s TargetScale, sums []float64, samples float64) float64

	scales []TargetScale // of the units, which are the targets
	steps  float64       // of a sample; each counts as a sample
}

// wantTargets checks that each unit predicts one target.
func wantTargets(h *head) error {
	if err := wantEqualLengths(h); err != nil {
		return err
	}
	for j, s := range h.scales {
		if first := h.scales[j%h.units]; s.Center != first.Center || s.Scale != first.Scale || s.Log != first.Log {
			return errors.New("requires outputs with one axis for targets with different scales: add a flatten layer")
		}
	}
	if h.scales != nil && h.mask >= 0 {
		return errors.New("does not support masked timesteps with normalized targets or with " + r2Score)
	}
	return nil
}

// wantUnmaskedTargets is wantTargets for a metric that cannot leave out timesteps.
func wantUnmaskedTargets(h *head) error {
	if h.mask >= 0 && !h.target.Sequence {
		return errors.New("does not support masked timesteps: use " + meanSquared + " or " + meanAbsolute)
	}
	return wantTargets(h)
}

// on returns the metric of a head.
func (r regression) on(h *head) Metric {
	if r.scales = h.scales; r.scales == nil {
		r.scales = slices.Repeat([]TargetScale{{Scale: 1}}, h.units)
	}
	r.scales, r.steps = r.scales[:h.units], float64(h.steps)
	m := counted(r.width*h.units, &r)
	m.Unbounded = true
	return m
}

// orMean is like on, but returns the mean of a loss if the labels have no scales. That needs only one sum, even for an image.
func (r regression) orMean(h *head, l loss) Metric {
	if h.scales != nil && !h.sampleMeans {
		return r.on(h)
	}
	return mean(func(p, y []float32) float64 { return l.value(0, p, y) })
}

func (r *regression) maxMarks(outputs int) int { return r.width * outputs }

func (r *regression) count(t *tally, p, y []float32) {
	for j, s := range r.scales {
		terms := r.terms(s.linearScale(), s.linear(p[j]), s.linear(y[j]))
		for k, term := range terms[:r.width] {
			t.add(j*r.width+k, term)
		}
	}
}

func (r *regression) perUnit(sums []float64, samples float64) (scores []float64) {
	for j, s := range r.scales {
		scores = append(scores, r.score(s.linearScale(), sums[j*r.width:], samples*r.steps))
	}
	return scores
}

func (r *regression) value(sums []float64, samples float64) (total float64) {
	for _, score := range r.perUnit(sums, samples) {
		total += score
	}
	return total / float64(len(r.scales))
}

var (
	absoluteErrors = regression{width: 1, terms: absoluteTerms, score: absoluteScore}
	squaredErrors  = regression{width: 1, terms: squaredTerms, score: squaredScore}
	rootOfSquared  = regression{width: 1, terms: squaredTerms, score: rootScore}
	relativeErrors = regression{width: 2, terms: relativeTerms, score: relativeScore}
	determination  = regression{width: 3, terms: r2Terms, score: r2Of}
)

func absoluteTerms(_ TargetScale, p, y float64) [3]float64 { return [3]float64{math.Abs(p - y)} }
func squaredTerms(_ TargetScale, p, y float64) [3]float64  { return [3]float64{(p - y) * (p - y)} }

func absoluteScore(s TargetScale, sums []float64, n float64) float64 {
	return float64(sums[0] / n * math.Abs(s.Scale))
}

func squaredScore(s TargetScale, sums []float64, n float64) float64 {
	return float64(sums[0] / n * s.Scale * s.Scale)
}

func rootScore(s TargetScale, sums []float64, n float64) float64 {
	return math.Sqrt(squaredScore(s, sums, n))
}

// relativeTerms returns the error relative to the target, or counts a target of 0, which has none. A normalized 0 is restored only
// up to the rounding of float32.
func relativeTerms(s TargetScale, p, y float64) [3]float64 {
	target := math.Abs(float64(y*s.Scale) + s.Center)
	if target <= 0x1p-23*math.Abs(s.Center) {
		return [3]float64{0, 1}
	}
	return [3]float64{math.Abs((p-y)*s.Scale) / target}
}

func relativeScore(_ TargetScale, sums []float64, n float64) float64 {
	if sums[1] > 0 {
		return math.NaN()
	}
	return sums[0] / n
}

// r2Terms returns the squared error, the deviation from a typical label, and its square. The variance would cancel in the sums of
// labels with a large mean.
func r2Terms(s TargetScale, p, y float64) [3]float64 {
	residual, deviation := p-y, y-s.Typical
	if s.Spread > 0 {
		residual, deviation = residual/s.Spread, deviation/s.Spread
	}
	return [3]float64{residual * residual, deviation, deviation * deviation}
}

// r2Of is undefined if the labels are constant, up to the rounding of the sums.
func r2Of(_ TargetScale, sums []float64, n float64) float64 {
	variation := sums[2] - float64(sums[1]*sums[1])/n
	if variation <= 0x1p-22*sums[2] {
		return math.NaN()
	}
	return 1 - sums[0]/variation
}
