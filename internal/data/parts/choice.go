package parts

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
)

// This file chooses the row groups of the sample. The rows of the table are cut into equal strata, and one row group
// stands for each. Further row groups are added for what the statistics show, and the chosen ones lack.

// These sizes determine the preprocessing, so they are part of the numerics.
const (
	sampleRows   = 200_000
	usualStrata  = 16
	fewestStrata = 4   // if the row groups are large
	readPerUsed  = 8   // their row groups then have about so many times the rows of the sample
	sampleShare  = 32  // within that limit, at least one of so many row groups is read
	mostAdded    = 16  // row groups, for the features
	mostClasses  = 20  // bounds of the target for which row groups are added
	leastShare   = 200 // an added row group gives at least one of so many rows of the sample
)

// A pick is a row group of the sample, and the most rows that it gives.
type pick struct {
	group
	quota int
}

// A choice holds the rows of the table that each row group stands for. That is 0 unless it is chosen.
type choice struct {
	groups  []group
	weights []int64
	stratum int64 // rows
	least   int64 // the smallest weight of an added row group
}

// choose returns the row groups of the sample, in their order.
func (t *Table) choose() []pick {
	c := &choice{groups: t.selectableGroups()}
	c.stratify(t.sampleSize())
	c.coverTarget(t.statistics.of(t.options.Target))
	c.cover(func(g *group) bool { return g == &c.groups[0] }) // the ends of a sorted table have its range
	c.cover(func(g *group) bool { return g == &c.groups[len(c.groups)-1] })
	added := 0
	for _, name := range t.sampledColumns() {
		if added < mostAdded {
			added += c.coverColumn(t.statistics.of(name))
		}
	}
	return c.picks(t.sampleSize())
}

// stratify chooses the row group at a pseudorandom row of each stratum. Even distances could meet the same hour of
// every day.
func (c *choice) stratify(size int) {
	ends, total := make([]int64, len(c.groups)), int64(0)
	for i, g := range c.groups {
		total += int64(g.rows)
		ends[i] = total
	}
	each := int(total / int64(len(ends)))
	strata := max(fewestStrata, (size+each-1)/each, min(max(usualStrata, len(ends)/sampleShare), readPerUsed*size/each))
	c.weights, c.stratum, c.least = make([]int64, len(ends)), total/int64(strata), max(1, total/leastShare)
	if strata >= len(ends) {
		for i, g := range c.groups {
			c.weights[i] = int64(g.rows)
		}
		return
	}
	for k := range int64(strata) {
		offset := int64(uint64(record.Key(total).With(record.Key(k))) % uint64(c.stratum))
		i, _ := slices.BinarySearch(ends, k*total/int64(strata)+offset+1)
		c.weights[i] += c.stratum
	}
}

// cover adds the largest of the row groups with some property, unless a chosen one has it. It returns the number added.
func (c *choice) cover(has func(*group) bool) int {
	largest, rows := -1, int64(0)
	for i := range c.groups {
		g := &c.groups[i]
		if !has(g) {
			continue
		}
		if c.weights[i] > 0 {
			return 0
		}
		if rows += int64(g.rows); largest < 0 || g.rows > c.groups[largest].rows {
			largest = i
		}
	}
	if largest < 0 {
		return 0
	}
	c.weights[largest] = max(c.least, min(rows, c.stratum))
	return 1
}

// coverTarget adds a row group for each class that the statistics show. If there are many bounds, the target may be a
// quantity, and only those count that fill a row group.
func (c *choice) coverTarget(target *columnStatistics) {
	isClass := map[valueID]bool{}
	for i := range c.groups {
		if s := target.in(&c.groups[i]); len(target.values) <= mostClasses || s.low == s.high {
			isClass[s.low], isClass[s.high] = true, true
		}
	}
	delete(isClass, unlisted)
	for _, class := range slices.Sorted(maps.Keys(isClass)) {
		c.cover(func(g *group) bool { return target.in(g).low == class || target.in(g).high == class })
	}
}

// coverColumn makes the sample show that a column has values, gaps and text, and is not constant, as far as that is
// so. It returns the number of row groups added.
func (c *choice) coverColumn(column *columnStatistics) (added int) {
	added += c.cover(func(g *group) bool { return column.in(g).hasValues })
	added += c.cover(func(g *group) bool { return column.in(g).hasGaps })
	added += c.cover(func(g *group) bool { return column.isText(column.in(g).high) })
	seen := unlisted
	for i := range c.groups {
		if c.weights[i] > 0 {
			seen = cmp.Or(seen, column.in(&c.groups[i]).low)
		}
	}
	return added + c.cover(func(g *group) bool {
		s := column.in(g)
		return s.hasValues && (s.low != seen || s.high != seen)
	})
}

// picks divides the rows of a sample among the chosen row groups, by their weights.
func (c *choice) picks(size int) (picks []pick) {
	var total, sum int64
	for _, w := range c.weights {
		total += w
	}
	given := 0
	for i, w := range c.weights {
		if w > 0 {
			sum += w
			quota := max(1, int(sum*int64(size)/total)-given)
			picks, given = append(picks, pick{c.groups[i], quota}), given+quota
		}
	}
	return picks
}
