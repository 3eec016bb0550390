package record

import (
	"cmp"
	"slices"
	"sort"
)

// Positions is the scheme of keys that are made from the footer of a row's part, and the row's position in the part.
// A row that is written to another part gets another key.
const Positions Scheme = "table: rows of parts"

// A Span stands for the consecutive keys of the rows in a row group, which are too many to list.
type Span struct {
	First Key `json:"first"`
	Len   int `json:"len"`
	Held  int `json:"held,omitempty"` // so many of them, from the first on, were not trained on

	Content Key    `json:"content,omitempty"` // distinguishes parts with equal footers; 0 is unknown, and matches all
	Where   string `json:"where,omitempty"`   // only rows that meet these conditions were trained on
}

// A Use says whether a model was trained on a row.
type Use int

// The uses. If several spans have a row, the greatest of their uses applies.
const (
	Unlisted Use = iota // no span has the row, so it is new or was copied from a span
	Untrained
	MaybeTrained // it depends on conditions that the row is not known to meet
	Trained
)

// Spans are sorted by their keys, and then by their content.
type Spans []Span

// Merge returns one span for each row group and each value of Where in some lists. A row was trained on if any list
// says so.
func Merge(lists ...[]Span) Spans {
	compare := func(a, b Span) int { return cmp.Or(compareGroups(a, b), cmp.Compare(a.Where, b.Where)) }
	spans := slices.Concat(lists...)
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Or(compare(a, b), a.Held-b.Held) })
	return slices.CompactFunc(spans, func(a, b Span) bool { return compare(a, b) == 0 })
}

func compareGroups(a, b Span) int {
	return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Content, b.Content))
}

// UseOf returns the use of record i of a list.
func (spans Spans) UseOf(l *List, i int) Use {
	if l.Scheme != Positions {
		return Unlisted
	}
	return spans.use(l.Keys[i], l.Contents[i], l.Where)
}

// use returns the use of a row that meets the conditions of where.
func (spans Spans) use(k, content Key, where string) (use Use) {
	end := sort.Search(len(spans), func(i int) bool { return spans[i].First > k })
	for i := end - 1; i >= 0 && k-spans[i].First < Key(spans[i].Len); i-- {
		switch s := &spans[i]; {
		case s.Content != content && s.Content != 0 && content != 0:
		case k-s.First < Key(s.Held):
			use = max(use, Untrained)
		case s.Where == "" || s.Where == where:
			return Trained
		default:
			use = MaybeTrained
		}
	}
	return use
}

// Compare returns how many rows of the spans are also in others, and how many are not.
func (spans Spans) Compare(others Spans) (shared, own int) {
	for _, s := range spans {
		if others.use(s.First, s.Content, s.Where) == Unlisted {
			own += s.Len
		} else {
			shared += s.Len
		}
	}
	return shared, own
}
