package column

import (
	"maps"
	"slices"
)

// Spellings returns the words for which [IsMissing] is true, and those that [ParseTruth] reads as yes and as no. Each
// list is sorted and in lower case.
func Spellings() (missingValue, yes, no []string) {
	return slices.Sorted(maps.Keys(missing)), slices.Sorted(maps.Keys(trueWords)), slices.Sorted(maps.Keys(falseWords))
}
