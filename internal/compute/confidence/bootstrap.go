package confidence

import (
	"math"
	"slices"

	"gonum.org/v1/gonum/stat"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// resamples is chosen so that the bounds of an interval are the 25th smallest and the 25th largest value.
const resamples = 999

// Replicates holds the value of a statistic on some records, and then its values on their resamples.
type Replicates []float64

// Bootstrap computes statistics on n records and on resamples of them (Efron 1979). A statistic gets the number of times that each record
// occurs. The resamples depend only on n, so the result is reproducible, and the replicates of two statistics are paired.
func Bootstrap(n int, statistics ...func(counts []int) float64) []Replicates {
	all, counts := make([]Replicates, len(statistics)), slices.Repeat([]int{1}, n)
	for r := range uint64(1 + resamples) {
		for k, of := range statistics {
			all[k] = append(all[k], of(counts))
		}
		clear(counts)
		draws := rng.New(0, rng.Shuffle, r, 0, 0)
		for i := range uint64(n) {
			counts[draws.Uint64(i)%uint64(n)]++
		}
	}
	return all
}

// Minus returns the replicates of the difference of two statistics.
func (r Replicates) Minus(other Replicates) Replicates {
	d := make(Replicates, len(r))
	for i := range d {
		d[i] = r[i] - other[i]
	}
	return d
}

// Interval returns the percentile interval of the resamples on which the statistic is not NaN. If there are none, its bounds are NaN.
func (r Replicates) Interval() Interval {
	values := slices.DeleteFunc(slices.Clone(r[1:]), math.IsNaN)
	if len(values) == 0 {
		return Interval{r[0], math.NaN(), math.NaN()}
	}
	slices.Sort(values)
	low := stat.Quantile(tail, stat.Empirical, values, nil)
	high := stat.Quantile(1-tail, stat.Empirical, values, nil)
	return Interval{r[0], min(r[0], low), max(r[0], high)}
}
