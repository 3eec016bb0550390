// Package confidence computes two-sided 95 % confidence intervals. Held-out sets often have only a few dozen records, so none of
// the methods for means relies on a large sample. Other statistics are bootstrapped.
package confidence

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat/distuv"
)

// tail is the probability with which an interval may miss on each side.
const tail = 0.025

// An Interval is an estimate with its bounds.
type Interval struct{ Value, Low, High float64 }

// Proportion returns the exact interval for k successes in n trials (Clopper and Pearson 1934).
func Proportion(k, n int) Interval {
	return Interval{float64(k) / float64(n), lowerBound(k, n), 1 - lowerBound(n-k, n)}
}

// Average returns the mean of independent estimates. On each side, their margins add up like standard deviations.
func Average(all []Interval) Interval {
	var sum, below, above float64
	for _, p := range all {
		sum += p.Value
		below += float64((p.Value - p.Low) * (p.Value - p.Low))
		above += float64((p.High - p.Value) * (p.High - p.Value))
	}
	count := float64(len(all))
	return Interval{sum / count, (sum - math.Sqrt(below)) / count, (sum + math.Sqrt(above)) / count}
}

// lowerBound returns the probability of success at which k or more successes in n trials have the probability tail.
func lowerBound(k, n int) float64 {
	if k == 0 {
		return 0
	}
	return rounded(distuv.Beta{Alpha: float64(k), Beta: float64(n - k + 1)}.Quantile(tail))
}

// rounded keeps the first 32 bits of a quantile. Its last bits depend on the processor's exponential and logarithm.
func rounded(quantile float64) float64 {
	const bits = 32
	fraction, exponent := math.Frexp(quantile)
	return math.Ldexp(math.Round(math.Ldexp(fraction, bits)), exponent-bits)
}

// PairedProportions returns the difference of two proportions in n pairs, of which wins have a success only on the first side, and losses
// only on the second. The difference is the share of these pairs times the lead among them, and the interval is the product of their exact
// intervals. So it excludes 0 if and only if McNemar's exact test rejects.
func PairedProportions(wins, losses, n int) Interval {
	unequal := Proportion(wins+losses, n)
	least := func(k int) float64 {
		lead := float64(2*lowerBound(k, wins+losses)) - 1
		return min(lead*unequal.Low, lead*unequal.High)
	}
	return Interval{float64(wins-losses) / float64(n), least(wins), -least(losses)}
}

// Weights has a non-negative weight for each value of a list. If it is nil, each weight is 1.
type Weights []float64

// At returns the weight of value i.
func (w Weights) At(i int) float64 {
	if w == nil {
		return 1
	}
	return w[i]
}

// sums returns the sum of the weights of n values, and that of their squares.
func (w Weights) sums(n int) (total, squares float64) {
	for i := range n {
		total += w.At(i)
		squares += float64(w.At(i) * w.At(i))
	}
	return total, squares
}

// Size returns the effective sample size of n values (Kish 1965). It is n if their weights are equal.
func (w Weights) Size(n int) float64 {
	total, squares := w.sums(n)
	return total * total / squares
}

// Mean returns Student's interval, with the linearized variance of a weighted mean. The scale of the weights does not
// matter. The bounds are NaN if fewer than two values have a weight.
func (w Weights) Mean(values []float64) Interval {
	var sum, squares float64
	for i, v := range values {
		sum += float64(w.At(i) * v)
	}
	total, squaredWeights := w.sums(len(values))
	mean, size := sum/total, w.Size(len(values))
	if !(size > 1) {
		return Interval{mean, math.NaN(), math.NaN()}
	}
	for i, v := range values {
		deviation := w.At(i) * (v - mean)
		squares += float64(deviation * deviation)
	}
	margin := float64(student(max(1, int(math.Round(size))-1)) * math.Sqrt(squares/(size-1)/squaredWeights))
	return Interval{mean, mean - margin, mean + margin}
}

// CautiousMean is like Mean, but computes the lower bound as if least had also been observed, and the upper one
// likewise with most. A few values that happen to agree then give a wide interval, as they do with Proportion.
func (w Weights) CautiousMean(values []float64, least, most float64) Interval {
	more := w
	if w != nil {
		more = append(slices.Clip(w), w.typical(len(values)))
	}
	values = slices.Clip(values)
	return Interval{w.Mean(values).Value, more.Mean(append(values, least)).Low, more.Mean(append(values, most)).High}
}

// typical returns the weight of the further value of CautiousMean. It adds 1 to the Size of n values.
func (w Weights) typical(n int) float64 {
	total, squares := w.sums(n)
	return squares / total
}

// Largest returns the bound for CautiousMean if the values have none. A further value of that magnitude moves the mean
// as much as the most influential one does.
func (w Weights) Largest(values []float64) (largest float64) {
	for i, v := range values {
		largest = max(largest, w.At(i)*math.Abs(v))
	}
	return largest / w.typical(len(values))
}

// AUC returns the interval of an area under the ROC curve, or of the difference of two, from the placements of the
// records of each class (DeLong et al. 1988). The area is the mean of either list, and both must have some weight. On
// each side, the margins of both lists add up like standard deviations. The smaller list has those of CautiousMean.
func AUC(a, b []float64, ofA, ofB Weights, least, most float64) Interval {
	if ofA.Size(len(a)) > ofB.Size(len(b)) {
		a, b, ofA, ofB = b, a, ofB, ofA
	}
	rare, common := ofA.CautiousMean(a, least, most), ofB.Mean(b)
	if math.IsNaN(common.High) {
		return Interval{rare.Value, least, most}
	}
	other := common.High - common.Value
	combined := func(margin float64) float64 { return math.Sqrt(float64(margin*margin) + float64(other*other)) }
	below, above := combined(rare.Value-rare.Low), combined(rare.High-rare.Value)
	return Interval{rare.Value, rare.Value - below, rare.Value + above}.Within(least, most)
}

// Within returns the part of the interval that is possible.
func (i Interval) Within(least, most float64) Interval {
	return Interval{i.Value, max(i.Low, least), min(i.High, most)}
}

// student returns the quantile 1 - tail of Student's t distribution.
func student(degrees int) float64 {
	return rounded(distuv.StudentsT{Sigma: 1, Nu: float64(degrees)}.Quantile(1 - tail))
}
