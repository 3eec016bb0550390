package task

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/recipe"
)

// A place locates a sample. The zero value means no sample.
type place struct {
	in    dataset.Dataset
	index int
}

// Forecasts returns the trivial forecasts for some samples of one of the task's splits: the label of the previous row in time,
// and the label of the previous row in the same series. It returns nil unless the data is split by time.
func (t *Task) Forecasts(ctx context.Context, d dataset.Dataset, samples []int) ([]recipe.Forecast, error) {
	if !dataset.Describe(t.Job.Data).ByTime {
		return nil, nil
	}
	wanted := make(map[uint64]int, len(samples))
	for k, i := range samples {
		wanted[d.ID(i)] = k
	}
	byRow, bySeries := newTimeline(len(samples)), newTimeline(len(samples))
	points, err := t.chronology(ctx)
	if err != nil {
		return nil, err
	}
	for p := range points {
		k, isWanted := wanted[p.in.ID(p.index)]
		if !isWanted {
			k = -1
		}
		byRow.add(0, p.place, k)
		if p.series != 0 {
			bySeries.add(p.series, p.place, k)
		}
	}
	last, err := byRow.forecast(ctx, "last value")
	if err != nil || len(bySeries.latest) == 0 {
		return []recipe.Forecast{last}, err
	}
	own, err := bySeries.forecast(ctx, "last value of the same series")
	return []recipe.Forecast{last, own}, err
}

// A point is a sample with its time and its series, each of which is 0 if it is unknown.
type point struct {
	place
	time, series record.Key
}

// chronology returns the samples of all splits, sorted by time. Samples of the same time keep their order. It holds them in memory only
// if they are out of order.
func (t *Task) chronology(ctx context.Context) (_ iter.Seq[point], err error) {
	parts := slices.DeleteFunc([]dataset.Dataset{t.AllData, t.Test}, func(d dataset.Dataset) bool { return d == nil })
	records := make([]record.List, len(parts))
	for k, part := range parts {
		if records[k], err = dataset.KeysOf(ctx, part); err != nil {
			return nil, err
		}
	}
	points := func(yield func(point) bool) {
		for k, part := range parts {
			for i := range part.Len() {
				if !yield(point{place{part, i}, keyAt(records[k].Times, i), keyAt(records[k].Series, i)}) {
					return
				}
			}
		}
	}
	var latest record.Key
	for p := range points {
		if p.time < latest {
			return slices.Values(slices.SortedStableFunc(points, func(a, b point) int { return cmp.Compare(a.time, b.time) })), ctx.Err()
		}
		latest = p.time
	}
	return points, ctx.Err()
}

// keyAt returns keys[i], or 0 if there are no keys.
func keyAt(keys []record.Key, i int) record.Key {
	if keys == nil {
		return 0
	}
	return keys[i]
}

// A timeline finds the predecessor of each wanted sample, while all samples are added in chronological order.
type timeline struct {
	previous []place              // the predecessor of each wanted sample
	latest   map[record.Key]place // the latest sample of each series
	first    map[record.Key]int   // the wanted samples that begin a series and have no successor yet
}

func newTimeline(wanted int) *timeline {
	return &timeline{make([]place, wanted), map[record.Key]place{}, map[record.Key]int{}}
}

// add adds the next sample, which is wanted sample k unless k is -1. The first sample of a series has no predecessor,
// so it gets its successor, which is equally near. With a constant instead, a few such samples would dominate a squared
// error.
func (l *timeline) add(series record.Key, at place, k int) {
	if first, waits := l.first[series]; waits {
		l.previous[first] = at
		delete(l.first, series)
	}
	if k >= 0 {
		l.previous[k] = l.latest[series]
		if l.previous[k].in == nil {
			l.first[series] = k
		}
	}
	l.latest[series] = at
}

func (l *timeline) forecast(ctx context.Context, rule string) (recipe.Forecast, error) {
	f := recipe.Forecast{Rule: rule, Labels: make([][]float32, len(l.previous))}
	var x []float32
	for k, at := range l.previous {
		if at.in == nil {
			continue
		}
		if x == nil {
			x = make([]float32, at.in.Info().InputLen())
		}
		f.Labels[k] = make([]float32, at.in.Info().Target)
		if _, err := dataset.ReadContext(ctx, at.in, at.index, x, f.Labels[k]); err != nil {
			return f, fmt.Errorf("sample %d: %w", at.index, err)
		}
	}
	return f, nil
}
