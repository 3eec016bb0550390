package guess

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
)

// This file tells integer IDs from quantities. Neighboring values of a quantity, such as an area of 80 and of 81, have
// nearly the same effect on the target, and are about equally frequent. Those of an ID are unrelated.

// integerIDs returns those of some columns whose repeated integers look like IDs. sure lists the columns with many
// values that each have an effect of their own. likely lists these and the columns with weaker evidence, such as uneven
// frequencies, which rounded quantities have too.
func (l *evidence) integerIDs(ctx context.Context, target int, columns []int) (sure, likely []int, err error) {
	columns = slices.DeleteFunc(columns, func(i int) bool {
		s := &l.surveys[i]
		return s.Kind() != column.Number || !s.AllIntegers() || !l.repeats(i, wideOneHot, manyRepeats)
	})
	effects, err := l.effects(ctx, target, columns)
	if err != nil {
		return nil, nil, err
	}
	for k, i := range columns {
		hasEffects := isRough(effects[k], targetContrast)
		if hasEffects && l.surveys[i].Distinct() >= manyValues {
			sure = append(sure, i)
		}
		if hasEffects || isRough(effects[k], frequencyContrast) {
			likely = append(likely, i)
		}
	}
	return sure, likely, nil
}

// effects returns the effect of each value of some integer columns in the sample, in the order of the values.
func (l *evidence) effects(ctx context.Context, target int, columns []int) ([][]effect, error) {
	const maxFields = 1 << 21 // of the sample, which bounds the memory for a wide table
	if len(columns) == 0 {
		return nil, nil
	}
	rows := l.sample[:min(len(l.sample), maxFields/len(columns))]
	ranks, err := l.ranks(ctx, rows, target)
	if err != nil {
		return nil, err
	}
	effects := make([]map[float64]effect, len(columns))
	for k := range effects {
		effects[k] = map[float64]effect{}
	}
	err = l.EachOf(ctx, rows, append([]int{target}, columns...), func(_ int, fields [][]byte) error {
		rank := ranks[string(column.Trim(fields[target]))]
		for k, i := range columns {
			if n, ok := column.Parse(column.Trim(fields[i])); ok {
				value := n.Value(false)
				effects[k][value] = effects[k][value].with(rank)
			}
		}
		return nil
	})
	sorted := make([][]effect, len(columns))
	for k, byValue := range effects {
		for _, value := range slices.Sorted(maps.Keys(byValue)) {
			sorted[k] = append(sorted[k], byValue[value])
		}
	}
	return sorted, err
}

// ranks returns the mean rank of each value of a column among some rows. Numbers are ordered by size, and other values
// as texts. Ranks give classes and numbers one scale, on which outliers don't dominate.
func (l *evidence) ranks(ctx context.Context, rows []int, at int) (map[string]float64, error) {
	counts, numbers := map[string]int{}, map[string]float64{}
	err := l.EachOf(ctx, rows, []int{at}, func(_ int, fields [][]byte) error {
		value := column.Trim(fields[at])
		counts[string(value)]++
		if n, ok := column.Parse(value); ok {
			numbers[string(value)] = n.Value(false)
		}
		return nil
	})
	bySize := func(a, b string) int { return cmp.Or(cmp.Compare(numbers[a], numbers[b]), cmp.Compare(a, b)) }
	ranks, before := map[string]float64{}, 0
	for _, value := range slices.SortedFunc(maps.Keys(counts), bySize) {
		ranks[value] = float64(before + counts[value]/2)
		before += counts[value]
	}
	return ranks, err
}

// An effect summarizes the targets of the rows that have one value in a column.
type effect struct{ rows, sum, squares float64 }

func (e effect) with(target float64) effect {
	return effect{e.rows + 1, e.sum + target, e.squares + float64(target*target)}
}

// A contrast is the difference between two values of a column in standard errors. If only chance tells the values
// apart, it has mean 0 and variance 1. ok is false if they cannot be compared.
type contrast func(a, b effect) (t float64, ok bool)

func frequencyContrast(a, b effect) (t float64, ok bool) {
	return (b.rows - a.rows) / math.Sqrt(a.rows+b.rows), true
}

// targetContrast compares the mean targets. Its standard error is that of a permutation test, so it holds for any
// distribution of the targets.
func targetContrast(a, b effect) (t float64, ok bool) {
	rows, sum := a.rows+b.rows, a.sum+b.sum
	spread := float64(rows*(a.squares+b.squares)) - float64(sum*sum)
	if spread <= 0 {
		return 0, false
	}
	variance := spread / rows / (rows - 1)
	return (b.sum/b.rows - a.sum/a.rows) / math.Sqrt(variance*rows/(a.rows*b.rows)), true
}

// isRough reports whether neighboring values differ more than by chance. It subtracts successive contrasts, which
// cancels the slope of a smooth curve.
func isRough(effects []effect, compare contrast) bool {
	const (
		outlier     = 10 // the most that four values contribute, such as those around a jump
		significant = 4  // standard deviations
	)
	var contrasts []float64
	for k := 1; k < len(effects); k += 2 {
		if t, ok := compare(effects[k-1], effects[k]); ok {
			contrasts = append(contrasts, t)
		}
	}
	n, excess := len(contrasts)/2, 0.0
	for k := range n {
		d := contrasts[2*k+1] - contrasts[2*k]
		excess += min(float64(d*d)/2, outlier) - 1 // about chi-squared with one degree of freedom, less its mean
	}
	return excess > significant*math.Sqrt(float64(2*n))
}
