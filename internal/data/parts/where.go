package parts

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file finds what the partitions and the footers tell about the rows that Options.Filter selects.

// dropUnselected drops the parts in whose partitions the filter selects no row, and sets [Binding.Filtered].
func (t *Table) dropUnselected() error {
	all := Binding{Parts: slices.Clone(t.Parts)}
	t.Parts = slices.DeleteFunc(t.Parts, func(p Part) bool { return !t.maySelect(p.Partition) })
	for _, s := range []split.Split{split.Train, split.Validation, split.Test} {
		if t.Len(s) == 0 && all.Len(s) > 0 {
			first := &all.Parts[slices.IndexFunc(all.Parts, func(p Part) bool { return p.Split == s })]
			const text = "where selects no row of the split that has %s (change where, or name only the files to use)"
			return fmt.Errorf(text, t.pathOf(first))
		}
	}
	if len(t.Parts) < len(all.Parts) {
		t.Notes.Note("where selects the partitions of %d of %d parts", len(t.Parts), len(all.Parts))
	}
	t.Filtered = slices.ContainsFunc(t.options.Filter, func(c schema.Condition) bool { return !t.isPartition(c.Field) })
	return nil
}

// isPartition reports whether a column is a partition of every part.
func (t *Table) isPartition(column string) bool {
	return !slices.ContainsFunc(t.Parts, func(p Part) bool {
		return match.Column(slices.Collect(maps.Keys(p.Partition)), column) < 0
	})
}

// maySelect reports whether the filter may select a row that has the given values in some columns.
func (t *Table) maySelect(values map[string]string) bool {
	for column, value := range values {
		if t.options.Filter.Rejects(column, value) {
			return false
		}
	}
	return true
}

// A groupName identifies a row group while parts may still be dropped.
type groupName struct {
	part   string
	number int
}

// noteUnselected records the row groups of a part whose bounds exclude all values of some condition.
func (t *Table) noteUnselected(p *Part, f *footer) {
	for _, condition := range t.options.Filter {
		at := match.Column(f.Columns(), condition.Field)
		for number := 0; at >= 0 && number < len(p.Rows); number++ {
			if low, high, ok := f.Bounds(number, at); ok && !condition.MayAccept(low, high) {
				t.unselected[groupName{p.Name, number}] = true
			}
		}
	}
}

// selectableGroups returns the training row groups in which the sample looks for selected rows. A bound is not always
// spelled as its field is, so they are all of them if the bounds leave none.
func (t *Table) selectableGroups() []group {
	isUnselected := func(g group) bool { return t.unselected[groupName{g.part.Name, g.number}] }
	if some := slices.DeleteFunc(t.trainingGroups(), isUnselected); len(some) > 0 {
		return some
	}
	return t.trainingGroups()
}
