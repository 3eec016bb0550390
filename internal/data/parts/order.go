package parts

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/supply"
)

// This file tells from the footers whether a table is sorted by its target.

// A span is the least and the greatest value of the target in a row group.
type span struct {
	low, high string
	known     bool
}

func (t *Table) noteBounds(p *Part, f *footer) {
	spans, at := make([]span, len(p.Rows)), match.Column(f.Columns(), t.options.Target)
	for number := range spans {
		if s := &spans[number]; at >= 0 {
			s.low, s.high, s.known = f.Bounds(number, at)
		} else if value, ok := p.Partition[t.options.Target]; ok {
			*s = span{value, value, true}
		}
	}
	t.bounds[p.Name] = spans
}

// Order returns the order of [Options.Target] in the training rows.
func (t *Table) Order() supply.Order {
	if t.Periods != nil { // the model follows a target that changes with time
		return supply.Mixed
	}
	var lows, highs []string
	for _, g := range t.trainingGroups() {
		if s := t.bounds[g.part.Name][g.number]; s.known {
			lows, highs = append(lows, s.low), append(highs, s.high)
		}
	}
	if lows == nil {
		return supply.Unknown
	}
	lowest, highest := slices.MinFunc(lows, compareValues), slices.MaxFunc(highs, compareValues)
	constant := 0
	for i := range lows {
		if lows[i] == highs[i] && lowest != highest {
			constant++
		}
	}
	areApart := compareValues(slices.MinFunc(highs, compareValues), slices.MaxFunc(lows, compareValues)) < 0
	if areApart || 2*constant > len(lows) { // a rare class that is sorted to the end need not fill a row group
		return supply.Sorted
	}
	return supply.Mixed
}

// compareValues compares two fields, as numbers if they are.
func compareValues(a, b string) int {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	if errA != nil || errB != nil {
		return cmp.Compare(a, b)
	}
	return cmp.Compare(x, y)
}
