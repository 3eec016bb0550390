package guess

import "slices"

// This file has what differs for a table that is learned in periods. Such a table grows, and all of its scores are of
// later rows, so no column has to split it.

// roomToGrow is the factor by which the table of IDs is larger than the IDs so far need.
const roomToGrow = 2

// embedAll makes ID features of some columns and of all categorical ones, so that a later category is learned too.
// Those in quantities also stay numeric.
func (l *evidence) embedAll(ids, quantities []int) {
	l.HasManyIDs = len(ids)+len(l.IDLists) > 0
	if !l.HasManyIDs {
		quantities = nil
	}
	isTime := func(i int) bool { return slices.Contains(l.periods, l.Header[i]) }
	isCategorical := func(i int) bool { return l.hasCategories(i) && l.repeats(i, 1, someRepeats) }
	ids = slices.Concat(ids, quantities, l.unused(isCategorical))
	if ids = slices.DeleteFunc(ids, isTime); len(ids) > 0 {
		l.embed(ids, quantities)
	}
}

// dropTimeOfPeriods leaves only the short cycles of the columns that give the periods. The model follows the trend and
// the seasons by learning in their order, and the value of each new period is unseen.
func (l *evidence) dropTimeOfPeriods() {
	isLong := func(cycle string) bool { return cycle != "hour" && cycle != "weekday" }
	for _, name := range l.periods {
		isTime := func(other string) bool { return other == name }
		l.Trends, l.Log1p = slices.DeleteFunc(l.Trends, isTime), slices.DeleteFunc(l.Log1p, isTime)
		if cycles := slices.DeleteFunc(l.Cycles[name], isLong); len(cycles) > 0 {
			l.Cycles[name] = cycles
			continue
		}
		delete(l.Cycles, name)
		if len(l.Cycles) == 0 {
			l.Cycles = nil
		}
		if !slices.Contains(l.Targets, name) && !slices.Contains(l.Ignore, name) {
			l.Ignore = append(l.Ignore, name)
		}
	}
	if len(l.Trends) == 0 {
		l.Trends = nil
	}
}
