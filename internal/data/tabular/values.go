package tabular

import (
	"cmp"
	"context"
	"math"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file collects the numbers of a column, for the statistics that a survey does not have.

// A frequency is a number, and how many rows have it.
type frequency struct {
	value float64
	rows  int
}

// frequencies holds the numbers of a column in no particular order. A number may be listed several times.
type frequencies []frequency

// numbers returns the number in each value of a column, or NaN if it is missing or invalid. It reuses dst.
func (p *featurePlan) numbers(dst []float64, c *columnar.Column) []float64 {
	dst = dst[:0]
	if c.Numbers != nil && keepsNumbers(&p.read) {
		dst = append(dst, c.Numbers...)
		markersOf(p.read.NA).blank(dst)
		return dst
	}
	for _, value := range c.Values() {
		v, missing, err := p.read.Number(value)
		if missing || err != nil {
			v = math.NaN()
		}
		dst = append(dst, v)
	}
	return dst
}

func placesOf(plans []featurePlan) (places []int) {
	for _, p := range plans {
		places = append(places, p.at)
	}
	return places
}

// collect returns a list for each of the numeric features. It calls add concurrently, with the numbers in the values of
// each batch, and concatenates the results in file order.
func collect[List ~[]E, E any](
	ctx context.Context, g Table, rows []int, plans []featurePlan, add func(List, *columnar.Column, []float64) List,
) ([]List, error) {
	all := make([]List, len(plans))
	if len(plans) == 0 {
		return all, nil
	}
	chunk := source.RowsPerTask(len(plans))
	return all, parallel.Chunks(ctx, source.InFileOrder(rows), chunk, func(rows []int) ([]List, error) {
		some := make([]List, len(plans))
		var numbers []float64
		return some, g.EachBatch(ctx, rows, placesOf(plans), func(b *source.Batch) error {
			for k := range plans {
				numbers = plans[k].numbers(numbers, &b.Columns[k])
				some[k] = add(some[k], &b.Columns[k], numbers)
			}
			return nil
		})
	}, func(some []List) error {
		for k := range all {
			all[k] = append(all[k], some[k]...)
		}
		return nil
	})
}

// values returns the non-missing values of each of the numeric features, in file order.
func (g Table) values(ctx context.Context, rows []int, plans ...featurePlan) ([][]float64, error) {
	return collect(ctx, g, rows, plans, func(list []float64, c *columnar.Column, numbers []float64) []float64 {
		list = slices.Grow(list, len(c.Index))
		for _, k := range c.Index {
			if !math.IsNaN(numbers[k]) {
				list = append(list, numbers[k])
			}
		}
		return list
	})
}

// frequencies is like values, but counts equal values.
func (g Table) frequencies(ctx context.Context, rows []int, plans ...featurePlan) ([]frequencies, error) {
	return collect(ctx, g, rows, plans, func(list frequencies, c *columnar.Column, numbers []float64) frequencies {
		list = slices.Grow(list, len(numbers))
		for k, o := range c.Occurrences(nil) {
			if o.Count > 0 && !math.IsNaN(numbers[k]) {
				list = append(list, frequency{numbers[k], int(o.Count)})
			}
		}
		return list
	})
}

// median returns the median of a feature in some rows, given its frequencies in them, which it reorders. There must be
// at least one.
func (g Table) median(ctx context.Context, rows []int, p featurePlan, all frequencies) (float64, error) {
	n, negativeZero := 0, false
	for _, f := range all {
		n, negativeZero = n+f.rows, negativeZero || f.value == 0 && math.Signbit(f.value)
	}
	low, high := all.at((n-1)/2), all.at(n/2)
	if negativeZero && low == 0 && high == 0 { // the sign of the result depends on how the rows are sorted
		values, err := g.values(ctx, rows, p)
		if err != nil {
			return 0, err
		}
		slices.Sort(values[0])
		low, high = values[0][(n-1)/2], values[0][n/2]
	}
	return float64(low/2) + float64(high/2), nil
}

// at returns the value of row i, if the numbers are sorted and each is repeated as often as it occurs. It reorders
// them as quickselect does, and sorts what remains after a bounded number of rounds.
func (all frequencies) at(i int) float64 {
	for rounds := 2 * bits.Len(uint(len(all))); rounds > 0 && len(all) > 1; rounds-- {
		low, high := all.partition()
		if n := low.rows(); i < n {
			all = low
		} else {
			i, all = i-n, high
		}
	}
	slices.SortFunc(all, func(a, b frequency) int { return cmp.Compare(a.value, b.value) })
	for i >= all[0].rows {
		i, all = i-all[0].rows, all[1:]
	}
	return all[0].value
}

// partition divides at least two numbers into two parts that are not empty. No number of low exceeds one of high.
func (all frequencies) partition() (low, high frequencies) {
	pivot := all[(len(all)-1)/2].value
	for i, j := 0, len(all)-1; ; i, j = i+1, j-1 {
		for all[i].value < pivot {
			i++
		}
		for all[j].value > pivot {
			j--
		}
		if i >= j {
			return all[:j+1], all[j+1:]
		}
		all[i], all[j] = all[j], all[i]
	}
}

func (all frequencies) rows() (n int) {
	for _, f := range all {
		n += f.rows
	}
	return n
}
