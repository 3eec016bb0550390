package record

import (
	"errors"
	"fmt"
	"slices"
	"sort"
)

// A List describes the records of a dataset. Its slices are indexed alike: by record ID as it is stored, and by sample after [Select].
type List struct {
	Scheme Scheme
	Keys   []Key
	Files  []string // the names of the files of a table
	Kin    Kin
	Series []Key // identifies the time series of each row; nil unless a table holds several
	Times  []Key // the rank of each row's time, from 1; nil unless a table is split by time

	// For the scheme Positions. They are not stored.
	Contents []Key  // the [Span.Content] of each row
	Where    string // as in [Span]
}

// A Layout gives the lengths of the parts that follow the keys in an encoded List.
type Layout struct {
	Forms  int `json:"forms,omitempty"`
	Series int `json:"series,omitempty"`
	Times  int `json:"times,omitempty"`
	Starts int `json:"starts,omitempty"`
}

// Encode returns the slices of keys of a list.
func Encode(l List) ([]byte, Layout) {
	content := AppendKeys(AppendKeys(AppendKeys(AppendKeys(nil, l.Keys), l.Kin.Forms), l.Series), l.Times)
	for _, s := range l.Kin.Starts {
		content = AppendKeys(content, []Key{Key(s.Record), s.Form})
	}
	return content, Layout{len(l.Kin.Forms), len(l.Series), len(l.Times), len(l.Kin.Starts)}
}

// Decode parses a list that Encode wrote. It fails if the length of content does not match layout.
func Decode(content []byte, layout Layout) (l List, err error) {
	all := DecodeKeys(content)
	n := len(all) - layout.Forms - layout.Series - layout.Times - 2*layout.Starts
	fits := func(length int) bool { return length == 0 || length == n }
	if n < 0 || layout.Starts < 0 || layout.Starts > len(all) || !fits(layout.Forms) || !fits(layout.Series) || !fits(layout.Times) {
		return l, errors.New("its length does not fit its description")
	}
	take := func(length int) (part []Key) {
		if length > 0 {
			part, all = all[:length:length], all[length:]
		}
		return part
	}
	l.Keys, l.Kin.Forms, l.Series, l.Times = take(n), take(layout.Forms), take(layout.Series), take(layout.Times)
	for pair := range slices.Chunk(all, 2) {
		l.Kin.Starts = append(l.Kin.Starts, Start{int(pair[0]), pair[1]})
	}
	return l, nil
}

// Select returns the list for n samples, given their IDs.
func Select(byID List, n int, sampleID func(i int) uint64) (List, error) {
	l, starts := List{Scheme: byID.Scheme, Files: byID.Files, Keys: make([]Key, n)}, byID.Kin.Starts
	if byID.Kin.Forms != nil {
		l.Kin.Forms = make([]Key, n)
	}
	if byID.Series != nil {
		l.Series = make([]Key, n)
	}
	if byID.Times != nil {
		l.Times = make([]Key, n)
	}
	for i := range n {
		id := int(IDOf(sampleID(i)))
		if id >= len(byID.Keys) {
			return List{}, fmt.Errorf("it has no key for the sample with ID %d", id)
		}
		l.Keys[i] = byID.Keys[id]
		if l.Kin.Forms != nil {
			l.Kin.Forms[i] = byID.Kin.Forms[id]
		}
		if l.Series != nil {
			l.Series[i] = byID.Series[id]
		}
		if l.Times != nil {
			l.Times[i] = byID.Times[id]
		}
		k := sort.Search(len(starts), func(k int) bool { return starts[k].Record >= id })
		for ; k < len(starts) && starts[k].Record == id; k++ {
			l.Kin.Starts = append(l.Kin.Starts, Start{i, starts[k].Form})
		}
	}
	return l, nil
}
