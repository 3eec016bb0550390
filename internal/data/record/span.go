package record

import (
	"cmp"
	"slices"
)

// A Span stands for the consecutive keys of the rows in a row group, which are too many to list.
type Span struct {
	First Key `json:"first"`
	Len   int `json:"len"`
	Held  int `json:"held,omitempty"` // so many of them, from the first on, were not trained on
}

// TrainedIn returns a test for whether a key was trained on according to any of some spans.
func TrainedIn(lists ...[]Span) func(Key) bool {
	spans := Merge(lists...)
	return func(k Key) bool {
		i, found := slices.BinarySearchFunc(spans, k, func(s Span, k Key) int { return cmp.Compare(s.First, k) })
		if !found {
			i--
		}
		return i >= 0 && k-spans[i].First >= Key(spans[i].Held) && k-spans[i].First < Key(spans[i].Len)
	}
}

// Merge returns one span for each row group in some lists, sorted by their keys. A row was trained on if any list says
// so.
func Merge(lists ...[]Span) []Span {
	spans := slices.Concat(lists...)
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Or(cmp.Compare(a.First, b.First), a.Held-b.Held) })
	return slices.CompactFunc(spans, func(a, b Span) bool { return a.First == b.First })
}

// Rows returns the number of distinct rows in some lists.
func Rows(lists ...[]Span) (n int) {
	for _, s := range Merge(lists...) {
		n += s.Len
	}
	return n
}
