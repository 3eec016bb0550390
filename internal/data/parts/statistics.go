package parts

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/split"
)

// statistics holds what the footers and the partitions say about each column, by its folded name.
type statistics map[string]*columnStatistics

type columnStatistics struct {
	values []string             // the bounds in the selected training parts, as far as there is room
	number map[string]valueID   // of each of them
	groups map[string][]summary // of each row group, by the name of the part
}

// A valueID is 1 + an index in [columnStatistics.values], or unlisted.
type valueID uint16

// unlisted stands for a bound that the footer lacks, or for which the list has no room.
const unlisted valueID = 0

const (
	mostValues = 1000
	valueBytes = 256 // of the longest value that is listed
)

// A summary describes a column in a row group.
type summary struct {
	low, high valueID
	hasValues bool
	hasGaps   bool
}

// absent is the summary of a column that a part lacks.
var absent = summary{hasGaps: true}

// add adds a part. The parts must come in their order, which decides the values that are listed.
func (all *statistics) add(p *Part, f *footer, isSelected bool) {
	lists := isSelected && p.Split == split.Train
	for _, key := range slices.Sorted(maps.Keys(p.Partition)) {
		c, s := all.insert(key), absent
		if value := p.Partition[key]; value != "" {
			s = summary{hasValues: true}
			if lists {
				s.low, s.high = c.list(value), c.list(value)
			}
		}
		c.groups[p.Name] = slices.Repeat([]summary{s}, len(p.Rows))
	}
	for i, name := range f.Columns() {
		c, groups := all.insert(name), make([]summary, len(p.Rows))
		for number, rows := range p.Rows {
			s, nulls := &groups[number], f.Nulls(number, i)
			s.hasValues, s.hasGaps = nulls < rows, nulls > 0
			if !lists || !s.hasValues {
				continue
			}
			if low, high, ok := f.Bounds(number, i); ok {
				s.low, s.high = c.list(low), c.list(high)
			}
		}
		c.groups[p.Name] = groups
	}
}

func (all *statistics) insert(name string) *columnStatistics {
	if *all == nil {
		*all = statistics{}
	}
	key := column.Fold(name)
	if (*all)[key] == nil {
		(*all)[key] = &columnStatistics{number: map[string]valueID{}, groups: map[string][]summary{}}
	}
	return (*all)[key]
}

// of returns the statistics of a column, which no part needs to have.
func (all statistics) of(name string) *columnStatistics {
	return cmp.Or(all[column.Fold(name)], &columnStatistics{})
}

// hasGaps reports whether a column is absent from a part, or has nulls there.
func (all statistics) hasGaps(part, name string) bool {
	groups, has := all.of(name).groups[part]
	return !has || slices.ContainsFunc(groups, func(s summary) bool { return s.hasGaps })
}

func (c *columnStatistics) list(value string) valueID {
	if c.number[value] == unlisted && len(c.values) < mostValues && len(value) <= valueBytes {
		c.values = append(c.values, value)
		c.number[value] = valueID(len(c.values))
	}
	return c.number[value]
}

func (c *columnStatistics) in(g *group) summary {
	if groups, has := c.groups[g.part.Name]; has {
		return groups[g.number]
	}
	return absent
}

// isText reports whether a value is listed, and is not a number.
func (c *columnStatistics) isText(id valueID) bool {
	if id == unlisted {
		return false
	}
	_, isNumber := column.Parse([]byte(c.values[id-1]))
	return !isNumber
}
