package tabular

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file orders the rows of a table by time, and finds the columns that tell its time series apart, such as a store and an item.
// Neither affects the samples.

// timeSample holds the digests of the fields of the latest rows.
type timeSample struct {
	columns [][]record.Key
	times   []record.Key
	widest  int // the largest number of rows that have the same time
}

// FindSeries sets the Times of the records, and their Series if one or two columns tell apart the rows that have the same time.
func (r *Fitted) FindSeries(ctx context.Context) error {
	name := cmp.Or(r.Grouping.Time, r.Given.Time)
	at := match.Column(r.Header, name)
	if name == "" || at < 0 {
		return nil
	}
	if err := r.rankTimes(ctx, at); err != nil {
		return err
	}
	places, err := r.SeriesColumns(ctx, at, r.TargetNames())
	if places == nil {
		return err
	}
	var names []string
	for _, i := range places {
		names = append(names, ShownName(r.Header[i]))
	}
	r.log.Detail("the rows of one time differ in %s, so the baseline follows several series", diag.List(names))
	r.Series = make([]record.Key, len(r.Keys))
	rows := source.InFileOrder(slices.Concat(r.Train, r.Test))
	return r.EachOf(ctx, rows, places, func(row int, fields [][]byte) error {
		key := &r.Series[r.ID(row)]
		for _, i := range places {
			*key = key.With(record.OfBytes(column.Trim(fields[i])))
		}
		return nil
	})
}

// rankTimes sets the Times of all rows from a column. They are needed because test rows and evaluated tables keep the order of their files.
func (r *Fitted) rankTimes(ctx context.Context, at int) error {
	read, err := r.timeReading(ctx, at)
	if err != nil { // a table that is only evaluated needs no valid times
		r.log.Note("the baseline follows the order of the rows: %v", err)
		return ctx.Err()
	}
	times, previous := make([]float64, len(r.Keys)), math.Inf(-1)
	rows := source.InFileOrder(slices.Concat(r.Train, r.Test))
	err = r.EachOf(ctx, rows, []int{at}, func(row int, fields [][]byte) error {
		if v, _, err := read.Number(fields[at]); err == nil { // a row without a time stays after its predecessor
			previous = v
		}
		times[r.ID(row)] = previous
		return nil
	})
	sorted := slices.Compact(slices.Sorted(slices.Values(times)))
	r.Times = make([]record.Key, len(times))
	for id, v := range times {
		rank, _ := slices.BinarySearch(sorted, v)
		r.Times[id] = record.Key(rank + 1)
	}
	return err
}

// SeriesColumns returns one or two columns, other than the targets, that tell apart the rows with the same value in the column time. It
// returns nil if there are none.
func (g Table) SeriesColumns(ctx context.Context, time int, targets []string) ([]int, error) {
	s, err := g.sampleTimes(ctx, time)
	if err != nil || s.widest < 2 {
		return nil, err
	}
	var candidates []int
	for i, name := range g.Header {
		if n := len(tallyOf(s.columns[i])); i != time && !slices.Contains(targets, name) && n > 1 && n <= 2*s.widest {
			candidates = append(candidates, i)
		}
	}
	return s.seriesColumns(candidates), nil
}

func (g Table) sampleTimes(ctx context.Context, at int) (*timeSample, error) {
	const maxRows, maxFields = 1 << 14, 1 << 20
	n := min(len(g.Train), maxRows, 1+maxFields/len(g.Header))
	s := &timeSample{columns: make([][]record.Key, len(g.Header))}
	err := g.Each(ctx, g.Train[len(g.Train)-n:], func(_ int, fields [][]byte) error {
		for i := range s.columns {
			s.columns[i] = append(s.columns[i], record.OfBytes(column.Trim(fields[i])))
		}
		return nil
	})
	s.times = s.columns[at]
	for _, rows := range tallyOf(s.times) {
		s.widest = max(s.widest, rows)
	}
	return s, err
}

func tallyOf(keys []record.Key) map[record.Key]int {
	counts := map[record.Key]int{}
	for _, k := range keys {
		counts[k]++
	}
	return counts
}

// seriesColumns returns the first candidate that tells the series apart, or else the first such pair, or else nil.
func (s *timeSample) seriesColumns(candidates []int) []int {
	for _, i := range candidates {
		if s.isSeries(i) {
			return []int{i}
		}
	}
	const maxPaired = 16
	candidates = candidates[:min(len(candidates), maxPaired)]
	for k, i := range candidates {
		for _, j := range candidates[k+1:] {
			if s.isSeries(i, j) {
				return []int{i, j}
			}
		}
	}
	return nil
}

// isSeries reports whether the columns at places identify time series: their values recur over time, and at most 1 % of
// the rows repeat them at the same time.
func (s *timeSample) isSeries(places ...int) bool {
	series, points := map[record.Key]bool{}, map[record.Key]bool{}
	for row, time := range s.times {
		var key record.Key
		for _, i := range places {
			key = key.With(s.columns[i][row])
		}
		series[key], points[key.With(time)] = true, true
		if repeats := row + 1 - len(points); 100*repeats > len(s.times) || len(series) > 2*s.widest {
			return false
		}
	}
	return 2*len(series) <= len(s.times)
}
